"""The test runner. deploy/test checks the arguments and starts it."""

import argparse
import io
import os
import sys
import textwrap
import time
from pathlib import Path

import catalog
from catalog import Test
from results import Result
from running import IGNORED_VARIABLES
from steps import SANITIZERS, STATIC, TITLES, Request, configure, run_step, step_of
from summary import print_summary, read_allowed_skips

ROOT = Path(__file__).resolve().parents[2]
EXIT_USAGE = 64


class UsageError(Exception):
    pass


def print_areas(tests: list[Test]) -> None:
    default = {test.base_name for test in tests if "default" in test.labels("tier")}
    for area in sorted({test.area for test in tests}):
        names = sorted({test.base_name for test in tests if test.area == area})
        text = " ".join(name if name in default else f"{name}*" for name in names)
        print(textwrap.fill(text, 120, initial_indent=f"{area:13}", subsequent_indent=" " * 13))
    print("\n* only with --full")


def choose_steps(request: Request, only: str | None, tests: list[Test]) -> list[str]:
    selected = [test for test in tests if request.selects(test)]
    if not selected:
        areas = ", ".join(sorted({test.area for test in tests}))
        raise UsageError(f'no area or test is named "{request.area}". Areas: {areas}. See deploy/test --list.')
    if not request.full and not any("default" in test.labels("tier") for test in selected):
        raise UsageError(f"{request.area} is not in the default tier. Run: deploy/test --full {request.area}")
    if only and only not in SANITIZERS and only not in map(step_of, selected):
        raise UsageError(f"{request.area} belongs to the step {step_of(selected[0])}, not {only}.")
    if only:
        return [only]
    if request.area:
        return [step_of(selected[0])]
    return [step for step in TITLES if request.full or step not in SANITIZERS]


def run_steps(request: Request, steps: list[str]) -> list[Result]:
    results: list[Result] = []
    for number, step in enumerate(steps, 1):
        print(f"==> [{number}/{len(steps)}] {TITLES[step]}")
        began = time.monotonic()
        results += run_step(request, step)
        print("    took {} min {:02} s".format(*divmod(round(time.monotonic() - began), 60)))
        if step in STATIC and steps[number:] and any(result.status == "failed" for result in results):
            print(f"    stopping; steps not run: {', '.join(steps[number:])}")
            break
    if request.pattern and not results:
        raise UsageError(f'no test case of {request.area} has "{request.pattern}" in its name.')
    return results


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("--jobs", type=int, required=True)
    parser.add_argument("--full", action="store_true")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--only", choices=TITLES)
    parser.add_argument("area", nargs="?")
    parser.add_argument("pattern", nargs="?")
    arguments = parser.parse_args()
    request = Request(ROOT, arguments.jobs, arguments.full, arguments.area, arguments.pattern)
    allowed_skips = read_allowed_skips(ROOT / "tests/allowed_skips.txt")

    for name, value in sorted(os.environ.items()):
        if name.startswith(IGNORED_VARIABLES):
            print(f"deploy/test: ignoring {name}; run a test program directly to use it")
        elif name.startswith(("PENSTOCK_SEED", "PENSTOCK_POWER_", "PENSTOCK_FUZZ_")):
            print(f"deploy/test: {name}={value} is set, and changes the depth of random tests")

    if configure(request, "dev"):
        tests = catalog.load(ROOT, "--test-dir", "build/dev")
        if arguments.list:
            print_areas(tests)
            return 0
        results = run_steps(request, choose_steps(request, arguments.only, tests))
    else:
        results = [Result("configure", "failed", output="The errors are above.")]
    strict = os.environ.get("CI", "").lower() not in ("", "0", "false")
    return 0 if print_summary(results, allowed_skips, strict) else 1


if __name__ == "__main__":
    # Keeps this output in order with that of child processes.
    assert isinstance(sys.stdout, io.TextIOWrapper)
    sys.stdout.reconfigure(line_buffering=True)
    try:
        sys.exit(main())
    except (UsageError, catalog.CatalogError) as error:
        print(f"deploy/test: {error}", file=sys.stderr)
        sys.exit(EXIT_USAGE if isinstance(error, UsageError) else 1)
    except KeyboardInterrupt:
        sys.exit(130)
