"""Runs tests: whole ones in parallel with CTest, or filtered cases directly."""

import os
import re
import subprocess
import time
import xml.etree.ElementTree as ElementTree
from pathlib import Path

from catalog import Test, preset_environment
from results import SKIP_EXIT_CODE, Result, Status, judge, ran_no_cases

# Most tests wait more than they compute.
SLOTS_PER_CORE = 2
# CTest truncates output beyond this, which would hide skips.
OUTPUT_BYTES_MAX = 2**30
UNITTEST_NO_TESTS_EXIT_CODE = 5
# Left in the caller's shell, these would drop cases, or overwrite expected output instead of comparing it.
IGNORED_VARIABLES = ("GTEST_", "PENSTOCK_REWRITE_GOLDEN")


def run_whole(root: Path, preset: str, tests: list[Test], jobs: int, log: Path) -> list[Result]:
    report = log.with_suffix(".xml")
    report.unlink(missing_ok=True)
    command = [
        *_without_address_randomization(preset),
        *("ctest", "--preset", preset, "--parallel", str(SLOTS_PER_CORE * jobs), "--output-junit", str(report)),
        *("--test-output-size-passed", str(OUTPUT_BYTES_MAX), "--test-output-size-failed", str(OUTPUT_BYTES_MAX)),
        *("--tests-regex", f"^({'|'.join(re.escape(test.name) for test in tests)})$"),
    ]
    with _start(command, root, {"PENSTOCK_JOBS": str(jobs)}) as ctest, log.open("w", buffering=1) as copy:
        assert ctest.stdout is not None
        for line in ctest.stdout:
            copy.write(line)
            if re.match(r" *\d+/\d+ Test ", line):
                print("    " + re.sub(r"(?<= sec).*| Test +#\d+:", "", line), end="")
    styles = {test.name: test.labels("filter") for test in tests}
    cases = ElementTree.parse(report).findall("testcase") if report.exists() else []
    results = [_from_junit(case, styles.get(case.attrib["name"], [])) for case in cases]
    lost = {test.base_name for test in tests} - {result.name for result in results}
    return results + [Result(name, "failed", output=f"CTest reported no result; see {log}") for name in sorted(lost)]


def run_filtered(root: Path, preset: str, test: Test, pattern: str) -> Result | None:
    """Runs the cases whose names contain the pattern. None if there is no such case."""
    environment = preset_environment(root, preset) | dict(item.split("=", 1) for item in test.properties["ENVIRONMENT"])
    arguments = {
        # The filters of presets only exclude.
        "gtest": [f"--gtest_filter=*{pattern}*{environment.get('GTEST_FILTER', '')}"],
        "unittest": ["-k", f"*{pattern}*"],
        "argument": [pattern],
    }[test.labels("filter")[0]]
    command = [*_without_address_randomization(preset), *test.command, *arguments]
    began = time.monotonic()
    limit = ["timeout", "--foreground", "--verbose", "--signal=KILL", str(test.properties["TIMEOUT"])]
    with _start([*limit, *command], Path(test.properties["WORKING_DIRECTORY"]), environment) as process:
        output, _ = process.communicate()
    if process.returncode in (0, UNITTEST_NO_TESTS_EXIT_CODE) and ran_no_cases(output):
        return None
    print(output, end="")
    statuses: dict[int, Status] = {0: "passed", SKIP_EXIT_CODE: "skipped"}
    status = statuses.get(process.returncode, "failed")
    return judge(test.base_name, status, time.monotonic() - began, output, test.labels("filter"))


def _start(command: list[str], directory: Path, environment: dict[str, str]) -> subprocess.Popen[str]:
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(IGNORED_VARIABLES)}
    return subprocess.Popen(
        command,
        cwd=directory,
        env=inherited | environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        errors="replace",
    )


def _from_junit(case: ElementTree.Element, style: list[str]) -> Result:
    status: Status = "passed" if case.get("status") == "run" else "failed"
    # CTest also says "skipped" for a missing program or a failed fixture; those are failures.
    if case.find(f"skipped[@message='SKIP_RETURN_CODE={SKIP_EXIT_CODE}']") is not None:
        status = "skipped"
    name = case.attrib["name"].removesuffix(".full")
    return judge(name, status, float(case.attrib["time"]), case.findtext("system-out", ""), style)


def _without_address_randomization(preset: str) -> list[str]:
    """Older sanitizer runtimes cannot place their shadow memory under the randomization of newer kernels."""
    prefix = ["setarch", os.uname().machine, "--addr-no-randomize"]
    works = preset in ("asan", "tsan") and subprocess.run([*prefix, "true"], capture_output=True).returncode == 0
    return prefix if works else []
