"""Judges what a test printed and how it ended. A test that did not run never counts as passed."""

import re
from dataclasses import dataclass, field
from typing import Literal

Status = Literal["passed", "failed", "skipped"]
SKIP_EXIT_CODE = 77

_SKIP_LINE = re.compile(r"^SKIPPED: (\S+): (.+)$", re.M)
_GTEST_SKIP = re.compile(r"^\[  SKIPPED \] ([^\s,]+).* \(\d+ ms\)$", re.M)
_GTEST_DISABLED = re.compile(r"YOU HAVE (\d+) DISABLED TEST")
_UNITTEST_SKIP = re.compile(r"^(?:OK|FAILED) \(.*\bskipped=(\d+)", re.M)
_CLOSING_LINE = re.compile(r"^\[  PASSED  \] \d+ test|^Ran \d+ test", re.M)
_ALL_SKIPPED = re.compile(r"^\[  PASSED  \] 0 tests|^Ran (\d+) test.*\n\nOK \(skipped=\1\)", re.M)
_NO_CASES = re.compile(r"^\[=+\] 0 tests from 0 test suites ran|^Ran 0 tests in ", re.M)


@dataclass
class Result:
    name: str
    status: Status
    seconds: float = 0
    output: str = ""
    skips: dict[str, str] = field(default_factory=dict)  # the reason for each TEST or TEST/CASE


def skipped(name: str, reason: str) -> Result:
    return Result(name, "skipped", skips={name: reason})


def ran_no_cases(output: str) -> bool:
    return _NO_CASES.search(output) is not None


def judge(name: str, status: Status, seconds: float, output: str, style: list[str]) -> Result:
    """`style` is the test's FILTER option, which names its framework."""
    if status == "skipped":
        return skipped(name, output.strip().rpartition("\n")[2] or "no reason given")
    silent = {"gtest", "unittest"} & set(style) and not _CLOSING_LINE.search(output)
    if status == "passed" and (silent or ran_no_cases(output)):
        return Result(name, "failed", seconds, f"{output}\nno test case ran")
    skips = {f"{name}/{case}": reason for case, reason in _skipped_cases(output).items()}
    if status == "passed" and skips and _ALL_SKIPPED.search(output):
        status = "skipped"
    return Result(name, status, seconds, output, skips)


def _skipped_cases(output: str) -> dict[str, str]:
    cases = dict(_SKIP_LINE.findall(output))
    for match in _GTEST_SKIP.finditer(output):
        reasons = re.findall(r": Skipped\n(.*)", output[: match.start()])
        cases[match[1]] = reasons[-1] if reasons and reasons[-1] else "no reason given"
    for count in _GTEST_DISABLED.findall(output):
        cases["DISABLED"] = f"disabled cases: {count}"
    for count in _UNITTEST_SKIP.findall(output):
        named = re.findall(r"^\w+ \((?:__main__\.)?(\S+)\)(?:\n.*)? \.\.\. skipped ['\"](.*)['\"]$", output, re.M)
        cases.update(named)
        if len(named) < int(count):
            cases["unittest"] = f"skipped cases: {count}; run it with -v for their names"
    return cases
