"""The end of a run: failures, slow tests, skips and the counts."""

import re
import textwrap
from pathlib import Path

from results import Result

SLOWEST = 10
EXCERPT_LINES = 60


def read_allowed_skips(path: Path) -> set[str]:
    allowed = set()
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if line.strip() and not line.startswith("#"):
            name, _, reason = line.partition(": ")
            if not reason.strip():
                raise SystemExit(f'{path}:{number}: expected "NAME: reason"')
            allowed.add(name)
    return allowed


def print_summary(results: list[Result], allowed_skips: set[str], strict: bool) -> bool:
    """Whether the run passed. If strict, each skip that is not allowed also counts as a failure."""
    if len(results) > SLOWEST:
        print("\nSlowest tests:")
        for result in sorted(results, key=lambda result: -result.seconds)[:SLOWEST]:
            print(f"{result.seconds:7.0f} s  {result.name}")
    failed = [result for result in results if result.status == "failed"]
    for result in failed:
        print(f"\n{result.name} failed:\n{textwrap.indent(_excerpt(result.output), '    ')}")
    print()
    failures = [result.name for result in failed]
    skips = [skip for result in results for skip in result.skips.items()]
    for name, reason in skips:
        print(f"skipped  {name}: {reason}")
        if strict and name not in allowed_skips:
            failures.append(f"{name}: CI allows only the skips in tests/allowed_skips.txt")
    passed = sum(result.status == "passed" for result in results)
    if not passed and not failures:
        failures.append("no test ran")
    for failure in failures:
        print(f"FAILED   {failure}")
    print(f"{passed} passed, {len(failures)} failed, {len(skips)} skipped")
    return not failures


def _excerpt(output: str) -> str:
    """GoogleTest's failed assertions, which logs may bury, or else the end of the output."""
    assertions = "".join(re.findall(r"^.*: Failure\n(?:(?!\[).*\n){0,12}|^\[  FAILED  \] .* ms\)\n", output, re.M))
    return "\n".join(assertions.splitlines()[:EXCERPT_LINES] or output.splitlines()[-EXCERPT_LINES:])
