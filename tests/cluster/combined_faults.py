#!/usr/bin/python3
"""Corruption, etcd rollbacks, wrong operator commands and machine faults on a real cluster: see combined/README.md."""

import argparse
import fnmatch
import itertools
import random
import shutil
import sys
import tempfile
import textwrap
import time
from collections import Counter
from pathlib import Path

import cluster_paths  # noqa: F401 (sets the import path)

from combined.round import Round
from combined.scenarios import SCENARIOS
from harness.paths import BIN
from machines import enter_own_network

EPISODES_PER_ROUND = 15


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"Kinds: {', '.join(SCENARIOS)}")
    add = parser.add_argument
    add("--kinds", nargs="+", default=["*"], metavar="PATTERN", help="run only these kinds, such as 'etcd:*'")
    add("--minutes", type=float, default=0, help="after each kind has run once, continue until this time has passed")
    add("--seed", type=int, default=1)
    add("--first", type=int, default=1, metavar="N", help="start at episode N, to repeat a failure")
    add("--programs", type=Path, default=BIN, metavar="DIR", help="test the penstock-broker and penstock in DIR")
    add("--keep-going", action="store_true", help="continue with a new cluster after a failure")
    add("--patience", type=float, default=120, metavar="SECONDS", help="report a hang after this time")
    settings = parser.parse_args()
    settings.programs = settings.programs.resolve()
    for program in ("penstock-broker", "penstock"):
        if not (settings.programs / program).is_file():
            parser.error(f"--programs: {settings.programs} does not contain {program}")
    for pattern in settings.kinds:
        if not fnmatch.filter(SCENARIOS, pattern):
            parser.error(f"--kinds: no kind matches '{pattern}'; --help lists them")
    settings.kinds = [kind for kind in SCENARIOS if any(fnmatch.fnmatch(kind, one) for one in settings.kinds)]
    return settings


def make_plan(settings):
    draw, missing, ends = random.Random(settings.seed), set(settings.kinds), time.monotonic() + 60 * settings.minutes
    kinds = (kind for _ in itertools.count() for kind in draw.sample(settings.kinds, len(settings.kinds)))
    for number, kind in enumerate(kinds, 1):
        if not missing and time.monotonic() > ends:
            return
        if number >= settings.first:
            missing.discard(kind)
            yield number, kind


def print_hits(hits):
    for group, kinds in itertools.groupby(sorted(hits), lambda kind: kind.partition(":")[0]):
        counts = " ".join(f"{kind.partition(':')[2]}={hits[kind]}" for kind in kinds)
        print(textwrap.fill(counts, 120, initial_indent=f"{group:12}", subsequent_indent=" " * 12))


def main():
    settings = parse_arguments()
    enter_own_network()
    plan, hits, totals, kept = make_plan(settings), Counter(), Counter(), []
    for first in plan:
        folder = Path(tempfile.mkdtemp(prefix="penstock_combined_"))
        print(f"seed {settings.seed}; logs, kept after a failure: {folder}", flush=True)
        current = Round(folder, settings)
        failures = current.run(itertools.chain([first], itertools.islice(plan, EPISODES_PER_ROUND - 1)))
        hits.update(current.hits)
        totals.update(current.totals)
        if not failures:
            shutil.rmtree(folder)
            continue
        kept.append(str(folder))
        if not settings.keep_going:
            break
    print_hits(hits)
    print(" ".join(f"{name}={count}" for name, count in totals.items()), flush=True)
    if kept:
        return f"failed; see steps.log and verdict.txt in {', '.join(kept)}"
    if missed := [kind for kind in settings.kinds if not hits[kind]]:
        return f"never injected: {', '.join(missed)}"
    return 0


if __name__ == "__main__":
    sys.exit(main())
