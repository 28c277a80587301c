"""Runs selected cases of a unittest script with the command and environment that CTest has registered for it."""

import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "runner"))
import catalog
import requirements

# How long a case waits for an event, which a mutation may prevent.
WAIT_SECONDS = 60


class ScriptCases:
    def __init__(self, build: Path, selection: str) -> None:
        """`selection` is a test's name and a part of its cases' names. Raises ValueError if there is no such test."""
        name, _, self.pattern = selection.partition(" ")
        tests = {test.name: test for test in catalog.load(build)}
        test = tests.get(f"{name}.full") or tests.get(name)
        if test is None or test.labels("filter") != ["unittest"]:
            raise ValueError(f"this build has no test {name} that is registered with FILTER unittest")
        self.test = test
        self.targets = test.labels("builds")

    def unmet_requirements(self, root: Path) -> list[str]:
        return [reason for name in self.test.labels("requires") if (reason := requirements.unmet(root, name))]

    def failures(self, timeout: float) -> list[str] | None:
        """The names of the failed cases, or the reason why there is no result. None if all cases pass."""
        try:
            exit_code, output = self._run(timeout + WAIT_SECONDS)
        except subprocess.TimeoutExpired:
            return ["hangs"]
        if exit_code == 0:
            return None if re.search(r"^Ran [1-9].*\n\nOK$", output, re.M) else ["no test ran"]
        failed = sorted(set(re.findall(r"^(?:FAIL|ERROR): (\w+) \(", output, re.M)))
        return failed or [output.strip().rpartition("\n")[2] or "crash"]

    def _run(self, timeout: float) -> tuple[int, str]:
        registered = dict(item.split("=", 1) for item in self.test.properties["ENVIRONMENT"])
        with (
            tempfile.TemporaryFile("w+", errors="replace") as output,
            subprocess.Popen(
                [*self.test.command, "--failfast", "-k", f"*{self.pattern}*"],
                cwd=self.test.properties["WORKING_DIRECTORY"],
                env={**os.environ, **registered, "PENSTOCK_WAIT_SECONDS": str(WAIT_SECONDS)},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            ) as script,
        ):
            try:
                exit_code = script.wait(timeout)
            finally:
                # A script that hangs or crashes would leave its brokers running.
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(script.pid, signal.SIGKILL)
            output.seek(0)
            return exit_code, output.read()
