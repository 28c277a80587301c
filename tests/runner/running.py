"""Runs one test: all of it with CTest, or filtered cases directly."""

import os
import re
import subprocess
import tempfile
import time
import xml.etree.ElementTree as ElementTree
from pathlib import Path

from catalog import Test, preset_environment
from processes import Processes, say
from results import SKIP_EXIT_CODE, Result, Status, judge, ran_no_cases
from steps import SANITIZERS, Request, build_preset

# CTest truncates output beyond this, which would hide skips.
OUTPUT_BYTES_MAX = 2**30
UNITTEST_NO_TESTS_EXIT_CODE = 5
# Left in the caller's shell, these would drop cases, or overwrite expected output instead of comparing it.
IGNORED_VARIABLES = ("GTEST_", "PENSTOCK_REWRITE_GOLDEN")


def run_whole(processes: Processes, request: Request, step: str, test: Test) -> Result:
    report = request.root / f"build/logs/{step}/{test.name}.xml"
    report.parent.mkdir(exist_ok=True)
    report.unlink(missing_ok=True)
    command = [
        *_without_address_randomization(step),
        *("ctest", "--tests-regex", f"^{re.escape(test.name)}$", "--fixture-exclude-any", ".*"),
        *("--test-output-size-passed", str(OUTPUT_BYTES_MAX), "--test-output-size-failed", str(OUTPUT_BYTES_MAX)),
        *("--output-junit", str(report)),
    ]
    lines: list[str] = []
    # CTest writes its state to the directory in which it starts, so each process gets its own.
    with tempfile.TemporaryDirectory(prefix="penstock-ctest-") as directory:
        Path(directory, "CTestTestfile.cmake").write_text(f"subdirs([=[{request.root}/build/{build_preset(step)}]=])\n")
        code = processes.run(step, command, lines.append, cwd=directory, env=_environment(request, step))
    case = ElementTree.parse(report).find("testcase") if code >= 0 and report.exists() else None
    if case is None:
        return Result(test.base_name, "failed", output=f"{''.join(lines)}CTest reported no result")
    result = _from_junit(case, test.labels("filter"))
    if result.status == "failed":
        # Only this line tells a timeout from a crash.
        result.output += "".join(f"\n{line}" for line in lines if line.startswith("1/1 Test"))
    return result


def run_filtered(processes: Processes, request: Request, step: str, test: Test) -> Result | None:
    """Runs the cases whose names contain the request's pattern. None if there is no such case."""
    pattern = request.pattern or ""
    environment = _environment(request, step) | dict(item.split("=", 1) for item in test.properties["ENVIRONMENT"])
    arguments = {
        # The filters of presets only exclude.
        "gtest": [f"--gtest_filter=*{pattern}*{environment.get('GTEST_FILTER', '')}"],
        "unittest": ["-k", f"*{pattern}*"],
        "argument": [pattern],
    }[test.labels("filter")[0]]
    command = [*_without_address_randomization(step), *test.command, *arguments]
    began = time.monotonic()
    limit = ["timeout", "--foreground", "--verbose", "--signal=KILL", str(test.properties["TIMEOUT"])]
    lines: list[str] = []
    directory = test.properties["WORKING_DIRECTORY"]
    code = processes.run(step, [*limit, *command], lines.append, cwd=directory, env=environment)
    output = "".join(lines)
    if code in (0, UNITTEST_NO_TESTS_EXIT_CODE) and ran_no_cases(output):
        return None
    say(output)
    statuses: dict[int, Status] = {0: "passed", SKIP_EXIT_CODE: "skipped"}
    status = statuses.get(code, "failed")
    return judge(test.base_name, status, time.monotonic() - began, output, test.labels("filter"))


def _environment(request: Request, step: str) -> dict[str, str]:
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(IGNORED_VARIABLES)}
    preset = preset_environment(request.root, request.test_preset(step))
    return inherited | preset | {"PENSTOCK_JOBS": str(request.jobs)}


def _from_junit(case: ElementTree.Element, style: list[str]) -> Result:
    status: Status = "passed" if case.get("status") == "run" else "failed"
    # CTest also says "skipped" for a missing program, which is a failure.
    if case.find(f"skipped[@message='SKIP_RETURN_CODE={SKIP_EXIT_CODE}']") is not None:
        status = "skipped"
    name = case.attrib["name"].removesuffix(".full")
    return judge(name, status, float(case.attrib["time"]), case.findtext("system-out", ""), style)


def _without_address_randomization(step: str) -> list[str]:
    """Older sanitizer runtimes cannot place their shadow memory under the randomization of newer kernels."""
    prefix = ["setarch", os.uname().machine, "--addr-no-randomize"]
    works = step in SANITIZERS and subprocess.run([*prefix, "true"], capture_output=True).returncode == 0
    return prefix if works else []
