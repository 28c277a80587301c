"""The actions of a run, and their results. Each action returns whether the run can continue."""

import threading

import catalog
from building import build
from catalog import Test
from passes import Passes
from processes import Processes, say
from requirements import unmet
from results import Result, skipped
from running import run_filtered, run_whole
from steps import INSTRUMENTED, Request, build_preset


class Execution:
    def __init__(self, request: Request, processes: Processes, passes: Passes) -> None:
        self.request, self.passes, self.processes = request, passes, processes
        self.results: dict[tuple[str, str], Result] = {}  # by step and name
        self.unfinished: set[tuple[str, str]] = set()
        self._expected = 0
        self._lock = threading.Lock()

    def expect(self, step: str, tests: list[Test]) -> None:
        """Announces the tests that will run, and discards their earlier results."""
        (self.request.root / f"build/logs/{step}.log").write_text("")
        self._expected += len(tests)
        for test in tests:
            self.unfinished.add((step, test.name))
            self.passes.forget(self.request.test_preset(step), test.name)

    def install(self, packages: list[str]) -> bool:
        say("==> Test packages")
        command = [str(self.request.root / "tests/runner/install_packages"), *packages]
        # Stopping dpkg would leave packages half installed.
        if self.processes.run("packages", command, stoppable=False) != 0:
            say("deploy/test: continuing; tests that need these packages will be reported as skipped.")
        return True

    def build(self, step: str, phase: str, targets: set[str]) -> bool:
        if phase != "configure":
            names = " ".join(sorted(targets)) if len(targets) < 4 else f"{len(targets)} targets"
            say(f"==> {phase.capitalize()}: {names}")
        if build(self.processes, self.request, phase, build_preset(step), targets):
            return True
        with self._lock:
            self.results[step, phase] = Result(f"build for {step}", "failed", output="The errors are above.")
        return False

    def nothing_failed(self) -> bool:
        with self._lock:
            return all(result.status != "failed" for result in self.results.values())

    def test(self, step: str, test: Test, setups: list[Test]) -> bool:
        result = self._obstacle(step, test, setups) or self._run(step, test)
        with self._lock:
            self.unfinished.remove((step, test.name))
            if result:
                result.name += f" ({step})" if step in INSTRUMENTED else ""
                self.results[step, test.name] = result
                if not self.request.pattern:
                    self.passes.record(self.request.test_preset(step), test.name, result)
                self._log(step, result)
        return True

    def _obstacle(self, step: str, test: Test, setups: list[Test]) -> Result | None:
        if reasons := [reason for name in test.labels("requires") if (reason := unmet(self.request.root, name))]:
            return skipped(test.base_name, "; ".join(reasons))
        for setup in setups:
            status = self.results[step, setup.name].status
            if status == "failed":
                return Result(test.base_name, "failed", output=f"Not run, because its fixture {setup.name} failed.")
            if status == "skipped":
                return skipped(test.base_name, f"its fixture {setup.name} was skipped")
        return None

    def _run(self, step: str, test: Test) -> Result | None:
        if not self.request.pattern or not test.labels("filter") or test.values("FIXTURES_SETUP"):
            return run_whole(self.processes, self.request, step, test)
        # Listed again, because CTest knows a test's command only once its program exists.
        listed = catalog.load(self.request.root, "--preset", self.request.test_preset(step))
        return run_filtered(self.processes, self.request, step, next(one for one in listed if one.name == test.name))

    def _log(self, step: str, result: Result) -> None:
        status = "FAILED" if result.status == "failed" else result.status
        line = f"{result.name + ' ':.<48} {status:7}{result.seconds:7.1f} s"
        say(f"    {self._expected - len(self.unfinished):3}/{self._expected} {line}")
        with (self.request.root / f"build/logs/{step}.log").open("a") as log:
            log.write(f"{line}\n{result.output}\n" if result.status == "failed" else f"{line}\n")
