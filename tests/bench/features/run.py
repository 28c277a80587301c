#!/usr/bin/env python3
"""Times every feature through every interface, at a usual size and at ten times that. See README.md."""

import argparse
import importlib
import json
import random
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

# Benchmarks are run by hand, without the import path that CTest sets.
sys.path += [str(Path(__file__).resolve().parents[2] / each) for each in ("support", "languages")]

import gaps
import neighbors
import via_library
from features_of_tasks import PLAIN
from harness.paths import BIN
from harness.waiting import WaitTimeout
from interface import Absent, Failure, Interface
from kit.problem import Problem
from report import FACTOR, ITEMS, NEIGHBORS, SIZES, USUAL, Cell, Report
from server import Server, Usage
from trial import FEATURES, Feature, Site, Trial
from via_cli import Cli
from via_dashboard import Dashboard
from via_http import Http
from via_sqs import Sqs

for _module in ("workflows", "operators", "integrations", "one_interface"):
    importlib.import_module(f"features_of_{_module}")

ADAPTERS: dict[str, Callable[[Server], Interface]] = {"http": Http, "dashboard": Dashboard, "sqs": Sqs, "cli": Cli}
INTERFACES = (*ADAPTERS, "cpp", "python", "typescript", "go")

type Template = tuple[Path, neighbors.Neighbors]
type Setups = dict[str, tuple[Site, Interface]]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, default=BIN, help="directory of Penstock's programs (default: %(default)s)")
    parser.add_argument("--feature", default="", metavar="REGEX", help="run only the features whose name matches")
    parser.add_argument("--interface", nargs="+", choices=INTERFACES, default=INTERFACES, help="use only these")
    parser.add_argument("--scale", type=float, default=1, help="multiply all sizes by this factor (default: 1)")
    parser.add_argument("--rounds", type=int, default=1, help="keep the median of this many rounds (default: 1)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write all figures to this file")
    parser.add_argument("--list", action="store_true", help="list the features, and what is left out on purpose")
    arguments = parser.parse_args()
    if not any(re.search(arguments.feature, name) for name in FEATURES):
        parser.error(f"no feature matches {arguments.feature!r}; see --list")
    if arguments.scale <= 0 or arguments.rounds < 1:
        parser.error("--scale and --rounds must be positive")
    return arguments


def note(text: str) -> None:
    print(time.strftime("%T"), text, file=sys.stderr)


def build_template(programs: Path, directory: Path, size: float) -> Template:
    directory.mkdir()
    with closing(Server(programs, directory)) as server, closing(Http(server)) as http:
        return directory, neighbors.build(http, size)


@contextmanager
def start(interface: str, programs: Path, templates: dict[str, Template]) -> Iterator[Setups]:
    """Each size gets its own broker, on a new copy of its neighbors."""
    command = [] if interface in ADAPTERS else via_library.build(interface, programs)
    with ExitStack() as stack:
        setups = {}
        for size, (template, built) in templates.items():
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=template.parent)))
            shutil.copytree(template / "data", directory / "data")
            server = stack.enter_context(closing(Server(programs, directory)))
            site = stack.enter_context(closing(Site(server, built)))
            via = via_library.Library(server, command) if command else ADAPTERS[interface](server)
            setups[size] = site, stack.enter_context(closing(via))
        for site, _ in setups.values():
            site.server.settle(0.2)
        yield setups


def attempt(feature: Feature, site: Site, via: Interface, size: float, settles: bool = True) -> Usage:
    with closing(Trial(site, via, size, settles, feature.once)) as trial:
        feature.run(trial)
    assert trial.usage, f"{feature.name} has timed nothing"
    return trial.usage


def measure(feature: Feature, interface: str, setups: Setups, scale: float, rounds: int) -> Cell:
    cell = Cell(feature.name, interface, feature.scans)
    try:
        for size in (USUAL, NEIGHBORS) if feature.once else SIZES:
            if not feature.once:
                attempt(feature, *setups[size], 0, settles=False)  # Warms up the client and the broker.
            usages = [attempt(feature, *setups[size], scale * (FACTOR if size == ITEMS else 1)) for _ in range(rounds)]
            cell.usage[size] = sorted(usages, key=lambda usage: usage.broker_cpu)[(rounds - 1) // 2]
    except Absent as absent:
        return Cell(feature.name, interface, absent=str(absent))
    except (Failure, Problem, WaitTimeout) as failure:
        note(f"{feature.name} ({interface}) has failed: {failure}")
        return Cell(feature.name, interface, failure=str(failure))
    return cell


def main() -> int:
    arguments = parse_arguments()
    excuses = "Not timed\n\n" + "\n".join(f"{name}: {reason}" for name, reason in gaps.EXCUSED.items())
    if arguments.list:
        print(*FEATURES, "", excuses, sep="\n")
        return 0
    programs, scale = arguments.bin.resolve(), arguments.scale
    # Operations on the whole store come last, because they change the files of the neighbors.
    features = sorted((f for f in FEATURES.values() if re.search(arguments.feature, f.name)), key=lambda f: f.once)
    cells: list[Cell] = []
    plain: dict[str, Usage] = {}
    used: dict[str, set[str]] = {}
    random.seed(0)
    with tempfile.TemporaryDirectory(prefix="penstock_bench_") as directory:
        note("storing the neighbors")
        usual = build_template(programs, Path(directory, "usual"), scale)
        templates = {
            USUAL: usual,
            ITEMS: usual,
            NEIGHBORS: build_template(programs, Path(directory, "many"), scale * FACTOR),
        }
        for interface in arguments.interface:
            note(interface)
            with start(interface, programs, templates) as setups:
                site, via = setups[USUAL]
                # The dashboard has no worker. Its calls are those of HTTP.
                plain_via = site.admin if interface == "dashboard" else via
                usages = [attempt(FEATURES[PLAIN], site, plain_via, scale) for _ in range(5)]
                plain[interface] = sorted(usages, key=lambda usage: usage.broker_cpu)[2]
                cells += [measure(feature, interface, setups, scale, arguments.rounds) for feature in features]
                used[interface] = {name for _, via in setups.values() for name in via.used}

    report = Report(cells, plain)
    is_complete = not arguments.feature and {"http", "sqs", "cli"} <= set(arguments.interface)
    untimed = gaps.untimed(programs, used) if is_complete else []
    print(report.text(), excuses, sep="\n\n")
    if untimed:
        print("\nIn the product, but neither timed nor excused in gaps.py\n", *untimed, sep="\n")
    if arguments.json:
        baselines = {interface: usage._asdict() for interface, usage in plain.items()}
        results = {"scale": scale, "plain": baselines, "cells": report.json(), "untimed": untimed}
        arguments.json.write_text(json.dumps(results, indent=1) + "\n")
    return 1 if untimed or any(cell.failure for cell in cells) else 0


if __name__ == "__main__":
    sys.exit(main())
