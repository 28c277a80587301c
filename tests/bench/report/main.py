"""Measure the release build, and generate the tables and the chart of docs/reference/performance.md."""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import machine
from chart import render_chart
from compare import MIN_FSYNC_MS, exit_on_signal, measure_fsync_ms
from figures import Results
from harness.paths import BIN, BUILD, ROOT
from page import render_parts, replace_parts
from sections import SECTIONS, commands

SECTION_TIMEOUT_SECONDS = 900
CLEANUP_SECONDS = 30


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/bench/report/run", description=__doc__)
    add = parser.add_argument
    add("sections", nargs="*", metavar="SECTION", help=f"measure only these: {', '.join(SECTIONS)}")
    add("--resume", action="store_true", help="skip the sections that are saved with the same scale and rounds")
    add("--page", type=Path, metavar="FILE", help="also update FILE's tables, and its ../images/performance.svg")
    add("--results", type=Path, default=BUILD / "bench/report", help="save results here (default: %(default)s)")
    add("--data-dir", type=Path, default=BUILD, help="store data below this directory (default: %(default)s)")
    add("--rounds", type=int, default=3, help="measure each system this many times (default: 3)")
    add("--scale", type=float, default=1, help="scale the workloads; use 0.02 for a trial (default: 1)")
    add("--allow-any-build", action="store_true", help="accept a $PENSTOCK_BUILD that is not a release build")
    add("--allow-busy", action="store_true", help="measure even if other processes use the processors")
    add("--setup-only", action="store_true", help="only build and install")
    add("--no-setup", action="store_true", help="use what an earlier run has built and installed")
    options = parser.parse_intermixed_args()
    if unknown := set(options.sections) - set(SECTIONS):
        parser.error(f"unknown section {min(unknown)}; choose from {', '.join(SECTIONS)}")
    if options.rounds < 1 or options.scale < 0.01:
        parser.error("--rounds must be at least 1, and --scale at least 0.01")
    if options.page and not options.page.is_file():
        parser.error(f"{options.page} is not a file")
    if options.data_dir != BUILD and not options.data_dir.is_dir():
        parser.error(f"{options.data_dir} is not a directory")
    return options


def run_benchmark(command: list[str], directory: Path, log: Path, timeout: float) -> None:
    # The user's connection settings must not apply.
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("PENSTOCK_", "CELERY_"))}
    environment |= {"PENSTOCK_BUILD": str(BUILD), "PENSTOCK_BIN": str(BIN), "TMPDIR": str(directory)}
    imports = [BUILD / "bench/libraries", ROOT / "tests/features/celery", os.environ["PYTHONPATH"]]
    environment["PYTHONPATH"] = os.pathsep.join(map(str, imports))
    with log.open("w") as file:
        process = subprocess.Popen(
            command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=file, stderr=file, process_group=0
        )
    try:
        if code := process.wait(timeout):
            raise subprocess.CalledProcessError(code, " ".join(command))
    finally:
        # SIGINT lets the benchmark stop the servers that have their own process groups.
        for how in (signal.SIGINT, signal.SIGKILL):
            with suppress(ProcessLookupError, subprocess.TimeoutExpired):
                os.killpg(process.pid, how)
                process.wait(CLEANUP_SECONDS)


def measure(name: str, options: argparse.Namespace, setup: dict[str, str]) -> bool:
    """Saves the section's result, and returns whether it succeeded."""
    os.sync()
    busy_cores = machine.busy_cores() if options.allow_busy else machine.await_idle()
    fsync_ms = measure_fsync_ms(options.data_dir)
    if fsync_ms < MIN_FSYNC_MS:
        sys.exit(f"Syncs in {options.data_dir} do not reach a disk. Choose another --data-dir.")
    print(f"{name}: ", end="", flush=True)
    log = options.results / f"{name}.log"
    start, ticks = time.monotonic(), machine.read_ticks()
    with tempfile.TemporaryDirectory(dir=options.data_dir.resolve()) as directory:
        output = Path(directory, "figures.json")
        command = commands(output, options.rounds, options.scale)[name]
        timeout = SECTION_TIMEOUT_SECONDS * max(1, options.scale) * max(1, options.rounds / 3)
        try:
            run_benchmark(command, output.parent, log, timeout)
        except subprocess.SubprocessError as error:
            print(f"{error}\nThe end of {log}:\n{log.read_text()[-2000:]}", flush=True)
            return False
        result = json.loads(output.read_text())
    steal = 100 * machine.shares(ticks, machine.read_ticks()).steal
    result |= {"setup": setup, "rounds": options.rounds, "scale": options.scale}
    result |= {"fsync_ms": fsync_ms, "steal_percent": steal, "busy_cores": busy_cores}
    partial = options.results / f"{name}.partial"
    partial.write_text(json.dumps(result, indent=2) + "\n")
    partial.replace(partial.with_suffix(".json"))
    print(f"{time.monotonic() - start:.0f} s, fdatasync {fsync_ms:.2f} ms, steal {steal:.1f} %", flush=True)
    return True


def load_results(options: argparse.Namespace) -> Results:
    files = (options.results / f"{name}.json" for name in SECTIONS)
    saved = {file.stem: json.loads(file.read_text()) for file in files if file.exists()}
    size = (options.rounds, options.scale)
    return {name: result for name, result in saved.items() if (result["rounds"], result["scale"]) == size}


def write_report(results: Results, directory: Path) -> None:
    tables = "".join(f"## {name}\n\n{text}\n\n" for name, text in render_parts(results).items())
    (directory / "report.md").write_text(f"{tables}![Chart](performance.svg)\n")
    (directory / "performance.svg").write_text(render_chart(results))
    print(f"\n{tables}Saved in {directory / 'report.md'}")


def update_page(results: Results, page: Path) -> None:
    if missing := [name for name in SECTIONS if name not in results]:
        sys.exit(f"Cannot update {page} without these sections: {', '.join(missing)}. Measure them with --resume.")
    page.write_text(replace_parts(page.read_text(), render_parts(results)))
    images = page.resolve().parent.parent / "images"
    images.mkdir(exist_ok=True)
    (images / "performance.svg").write_text(render_chart(results))


def main() -> None:
    options = parse_options()
    if options.setup_only:
        return
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, exit_on_signal)
    if (build := machine.build_type(BUILD)) != "Release" and not options.allow_any_build:
        sys.exit(f"The build type of {BUILD} is {build}, not Release. Unset PENSTOCK_BUILD, or pass --allow-any-build.")
    options.results.mkdir(parents=True, exist_ok=True)
    setup = machine.describe()
    saved = load_results(options) if options.resume else {}
    failed = [name for name in options.sections or SECTIONS if name not in saved and not measure(name, options, setup)]
    if results := load_results(options):
        write_report(results, options.results)
    if failed:
        sys.exit(f"These sections failed: {', '.join(failed)}")
    if options.page:
        update_page(results, options.page)


if __name__ == "__main__":
    main()
