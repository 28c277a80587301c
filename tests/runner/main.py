"""The test runner. deploy/test checks the arguments and starts it."""

import argparse
import io
import os
import signal
import sys
import textwrap
import time
from pathlib import Path

import catalog
import line_coverage
from building import build
from catalog import Test
from execution import Execution
from passes import DEPTH_VARIABLES, Passes
from plan import Plan
from processes import Processes
from requirements import unmet
from results import Result, skipped
from running import IGNORED_VARIABLES
from scheduler import CycleError, run_jobs
from steps import INSTRUMENTED, STATIC, STEP_REQUIRES, STEPS, Request, step_of
from summary import print_summary, read_allowed_skips
from timing import Span, print_times

ROOT = Path(__file__).resolve().parents[2]
EXIT_USAGE = 64


class UsageError(Exception):
    pass


def print_areas(tests: list[Test]) -> None:
    default = catalog.default_tier(tests)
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
    if only and only not in INSTRUMENTED and only not in map(step_of, selected):
        raise UsageError(f"{request.area} belongs to the step {step_of(selected[0])}, not {only}.")
    if only:
        return [only]
    if request.area:
        return [step_of(selected[0])]
    if request.full:
        return [*STATIC, "tests", "tsan", "asan"]
    return [*STATIC, "tests", *(["races"] if any("tsan" in test.values("LABELS") for test in tests) else [])]


def run_steps(execution: Execution, plan: Plan, steps: list[str]) -> list[Result]:
    request = execution.request
    for step in steps:
        if step in INSTRUMENTED:
            if reason := unmet(request.root, STEP_REQUIRES[step]):
                execution.results[step, "configure"] = skipped(step, reason)
                continue
            if not execution.build(step, "configure", {"build.ninja"}):
                return list(execution.results.values())
        plan.add_step(step)
    resumed = f"; resuming after {plan.resumed} that passed on this tree" if plan.resumed else ""
    print(f"==> Steps: {', '.join(steps)}; {len(execution.unfinished)} tests to run{resumed}")
    measuring = any(step == "coverage" for step, _ in execution.unfinished)
    if measuring:
        line_coverage.reset(request.root / "build/coverage")
    run_jobs(plan.finish(), plan.slots, execution.processes.stop)
    if execution.unfinished:
        print(f"    stopping; tests not run: {len(execution.unfinished)}")
    elif measuring:
        line_coverage.report(request.root, request.root / "build/coverage")
    if request.pattern and not execution.results:
        raise UsageError(f'no test case of {request.area} has "{request.pattern}" in its name.')
    return list(execution.results.values())


def span_since(start: float, phase: str) -> Span:
    """Its CPU time is all that this process and its children have used, including deploy/test before its exec."""
    return Span(start, time.monotonic(), sum(os.times()[:4]), phase)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser()
    parser.add_argument("--jobs", type=int, required=True)
    parser.add_argument("--full", action="store_true")
    parser.add_argument("--list", action="store_true")
    parser.add_argument("--only", choices=STEPS)
    parser.add_argument("--resume", action="store_true")
    parser.add_argument("--install", nargs=2, help="the arguments of install_packages")
    parser.add_argument("--elapsed", type=int, default=0, help="seconds that deploy/test has spent on packages")
    parser.add_argument("area", nargs="?")
    parser.add_argument("pattern", nargs="?")
    arguments = parser.parse_args()
    if arguments.resume and (arguments.pattern or arguments.only == "coverage"):
        raise UsageError("--resume cannot be combined with FILTER or --only coverage.")
    return arguments


def main() -> int:
    arguments = parse_arguments()
    start = time.monotonic() - arguments.elapsed
    processes = Processes()
    processes.spans.append(span_since(start, "packages"))
    request = Request(ROOT, arguments.jobs, arguments.full, arguments.area, arguments.pattern)
    allowed_skips = read_allowed_skips(ROOT / "tests/allowed_skips.txt")

    for name, value in sorted(os.environ.items()):
        if name.startswith(IGNORED_VARIABLES):
            print(f"deploy/test: ignoring {name}; run a test program directly to use it")
        elif name.startswith(DEPTH_VARIABLES):
            print(f"deploy/test: {name}={value} is set, and changes the depth of random tests")

    if build(processes, request, "configure", "dev", {"build.ninja"}):
        tests = catalog.load(ROOT, "--test-dir", "build/dev")
        if arguments.list:
            print_areas(tests)
            return 0
        steps = choose_steps(request, arguments.only, tests)
        execution = Execution(request, processes, Passes(ROOT, arguments.resume, allowed_skips))
        results = run_steps(execution, Plan(execution, catalog.default_tier(tests), arguments.install), steps)
    else:
        results = [Result("configure", "failed", output="The errors are above.")]
    print_times(processes.spans, span_since(start, "whole run"))
    strict = os.environ.get("CI", "").lower() not in ("", "0", "false")
    return 0 if print_summary(results, allowed_skips, strict) else 1


if __name__ == "__main__":
    # Keeps this output in order with that of child processes.
    assert isinstance(sys.stdout, io.TextIOWrapper)
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        sys.exit(main())
    except (UsageError, CycleError, catalog.CatalogError) as error:
        print(f"deploy/test: {error}", file=sys.stderr)
        sys.exit(EXIT_USAGE if isinstance(error, UsageError) else 1)
    except KeyboardInterrupt:
        sys.exit(130)
