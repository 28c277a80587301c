"""Checks an interpreter with random programs. Start it through `run`."""

import argparse
import json
import sys
import tempfile
from contextlib import closing
from pathlib import Path

import loop_cost
from batch import BatchRunner
from campaign import TRIALS, Campaign
from deployment import Broker, Interpreter
from generator import Concurrency, generate
from harness.waiting import LIMIT


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="run [LANGUAGE]", description="Check a library with random programs.")
    parser.add_argument("--seed", type=int, help="start at this seed (default: 1)")
    parser.add_argument("--seeds", type=int, help="run this many programs (default: 22, or 1 with --seed)")
    parser.add_argument("--concurrency", type=Concurrency, choices=list(Concurrency), default=Concurrency.NONE)
    parser.add_argument("--program", type=Path, help="read the program from this file; its last step must be `end`")
    parser.add_argument("--every-point", action="store_true", help="apply all interruptions instead of four")
    parser.add_argument("--only", metavar="KIND[:NUMBER]", help="apply only these interruptions")
    parser.add_argument("--loop-cost", action="store_true", help="measure the CPU time of a long loop instead")
    parser.add_argument("--patience", type=float, default=min(LIMIT, 60), help="report a hang after these seconds")
    parser.add_argument("-v", "--verbose", action="store_true", help="print all messages and the interpreter's log")
    parser.add_argument("command", nargs="+", help="the interpreter")
    return parser.parse_args()


def four_kinds(seed: int) -> list[str]:
    """An edit, and three kinds in rotation. Releases need more processes, so they are left to --every-point."""
    others = [kind for kind in TRIALS if kind not in ("edit", "release")]
    return ["edit", *(others[(3 * seed + offset) % len(others)] for offset in range(3))]


def main() -> int:
    options = parse_arguments()
    first = 1 if options.seed is None else options.seed
    count = options.seeds or (22 if options.seed is None and not options.program else 1)
    given = options.program and json.loads(options.program.read_text())
    programs = {seed: given or generate(seed, options.concurrency) for seed in range(first, first + count)}
    with (
        tempfile.TemporaryDirectory() as directory,
        closing(Broker(Path(directory))) as broker,
        closing(Interpreter(Path(directory), options.command, broker.endpoint, options.verbose)) as interpreter,
    ):
        if options.loop_cost:
            return loop_cost.measure(broker, interpreter)
        campaign = Campaign(BatchRunner(broker, interpreter, options.patience))
        if options.only:
            kind, _, number = options.only.partition(":")
            trials = campaign.explore(programs, lambda _: TRIALS.keys() & {kind}, sample=None)
            trials = [trial for trial in trials if number in ("", str(trial.interruption.number))]
        elif options.every_point or count == 1:
            trials = campaign.explore(programs, lambda _: TRIALS, sample=None)
        else:
            trials = campaign.explore(programs, four_kinds, sample=1)
        campaign.run(trials)
        print(campaign.report())
    return 1 if campaign.violations else 0


if __name__ == "__main__":
    sys.exit(main())
