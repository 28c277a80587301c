"""The steps of a run. Each selects tests, builds what they need and runs them."""

from dataclasses import dataclass
from pathlib import Path

import catalog
from building import build
from catalog import Test
from requirements import unmet
from results import Result, skipped
from running import run_filtered, run_whole

TITLES = {
    "lint": "Linters and static checks",
    "tidy": "clang-tidy on new and changed C++",
    "tests": "Build and tests",
    "tsan": "ThreadSanitizer",
    "asan": "AddressSanitizer and UndefinedBehaviorSanitizer",
}
STATIC = ("lint", "tidy")
SANITIZERS = ("tsan", "asan")


@dataclass(frozen=True)
class Request:
    root: Path
    jobs: int
    full: bool
    area: str | None
    pattern: str | None

    def selects(self, test: Test) -> bool:
        return self.area in (None, test.area, test.base_name)


def step_of(test: Test) -> str:
    return test.area if test.area in STATIC else "tests"


def configure(request: Request, preset: str) -> bool:
    return build(request.root, preset, ["build.ninja"], request.jobs)


def run_step(request: Request, step: str) -> list[Result]:
    root = request.root
    build_preset, test_preset = "dev", "full" if request.full else "dev"
    build_failure = Result(f"build for {step}", "failed", output="The errors are above. No test of this step ran.")
    if step in SANITIZERS:
        build_preset = test_preset = step
        if reason := unmet(root, "clang++"):
            return [skipped(step, reason)]
        if not configure(request, build_preset):
            return [build_failure]

    results, tests = _select(request, step, test_preset)
    targets = {target for test in tests for target in test.labels("builds")}
    if step == "tests" and request.area is None:
        targets |= {"all", "tools"} if request.full else {"all"}
    if targets and not build(root, build_preset, targets, request.jobs):
        return [*results, build_failure]

    if request.pattern:
        # Listed again, because CTest knows a test's command only once its program exists.
        _, tests = _select(request, step, test_preset)
        found = [run_filtered(root, test_preset, test, request.pattern) for test in tests if test.labels("filter")]
        results += [result for result in found if result]
        tests = [test for test in tests if not test.labels("filter")]
    if tests:
        results += run_whole(root, test_preset, tests, request.jobs, root / f"build/logs/{step}.log")
    if step in SANITIZERS:
        for result in results:
            result.name += f" ({step})"
    return results


def _select(request: Request, step: str, preset: str) -> tuple[list[Result], list[Test]]:
    """The skips for unmet requirements, and the tests that can run."""
    skips, tests = [], []
    for test in catalog.load(request.root, "--preset", preset):
        if not request.selects(test) or (step not in SANITIZERS and step_of(test) != step):
            continue
        if request.pattern and not test.labels("filter") and request.pattern not in test.name:
            continue
        if reasons := [reason for name in test.labels("requires") if (reason := unmet(request.root, name))]:
            skips.append(skipped(test.base_name, "; ".join(reasons)))
        else:
            tests.append(test)
    return skips, tests
