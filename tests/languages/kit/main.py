"""The command line: which cases, with which driver, and how it went."""

import argparse
import collections
import contextlib
import queue
import sys
import tempfile
import threading
import time
from pathlib import Path

from kit.access import Access
from kit.broker import Broker
from kit.cases import Case, read_cases
from kit.cluster import Cluster
from kit.driver import Driver
from kit.messages import Api
from kit.player import Player, names_of_case
from kit.problem import BadCase, Problem, short

_HERE = Path(__file__).parent.parent
_PROTO = _HERE.parent.parent / "proto"
_LAST_LINES = 8
"""Of the dialogue, for a failed case."""


class Talk:
    """What was said between the kit and a driver in a case."""

    def __init__(self, aloud: bool) -> None:
        self._aloud = aloud
        self._lines: collections.deque[str] = collections.deque(maxlen=_LAST_LINES)
        self._lock = threading.Lock()

    def note(self, who: str, line: str) -> None:
        """`who`: > the kit, < the driver, # the driver's log, ! the kit's remark, = a step."""
        text = f"    {who} {short(line, 1000 if self._aloud else 300)}"
        with self._lock:
            self._lines.append(text)
            if self._aloud:
                print(text, flush=True)

    def take(self) -> list[str]:
        """The last lines; the next case begins with none."""
        with self._lock:
            lines = list(self._lines)
            self._lines.clear()
            return [] if self._aloud else lines


class Lane:
    """Plays one case after the other, with brokers and a driver that stay as long as all goes well."""

    def __init__(self, api: Api, broker: Path, command: list[str], aloud: bool) -> None:
        self._api = api
        self._program = broker
        self._command = command
        self._talk = Talk(aloud)
        self._driver: Driver | None = None
        self._brokers: dict[tuple[str, ...], Broker] = {}
        self._cluster: Cluster | None = None

    def run(self, case: Case, number: int) -> list[str]:
        """What is wrong, first in one line, then the last of what was said; nothing: it passed."""
        try:
            self._play(case, number)
        except (Problem, BadCase) as problem:
            lines = [str(problem), *self._talk.take()]
            self._start_anew()
            return lines
        self._talk.take()
        return []

    def _play(self, case: Case, number: int) -> None:
        if self._driver is None:
            self._driver = Driver(self._command, self._talk.note)
        names = names_of_case(number)
        names.save("each", case.each)
        arguments: tuple[str, ...] = ()
        for name, value in case.broker.items():
            arguments += (f"--{name}",) if value is True else (f"--{name}", str(value))
        with contextlib.ExitStack() as own:
            broker: Broker | Cluster
            if case.cluster:
                broker = self._shared_cluster(case)
                if access := broker.access:
                    access.lend_to(names)
                for name, address in broker.heal().items():
                    names.save(name, address)
            elif case.access is None:
                access, broker = None, self._shared_broker(arguments)
            else:
                # A broker starts sooner than one that runs notices a new access file.
                access = Access(Path(own.enter_context(tempfile.TemporaryDirectory())), names)
                token = access.write(case.access)
                broker = Broker(self._program, self._api, [*arguments, "--access.file", str(access.file)])
                own.callback(broker.close)
                broker.use_token(token)
            player = Player(broker, self._driver, names, access, own)
            for step in case.steps:
                self._talk.note("=", str(step))
                player.play(step)
            player.close()

    def _shared_broker(self, arguments: tuple[str, ...]) -> Broker:
        if arguments not in self._brokers:
            self._brokers[arguments] = Broker(self._program, self._api, list(arguments))
        return self._brokers[arguments]

    def _shared_cluster(self, case: Case) -> Cluster:
        if self._cluster is None:
            self._cluster = Cluster(self._program.parent, self._api, case.partitions, case.access)
        return self._cluster

    def close_cluster(self) -> None:
        cluster, self._cluster = self._cluster, None
        if cluster is not None:
            cluster.close()

    def _start_anew(self) -> None:
        """After a failure nobody knows what is left of it."""
        if self._driver is not None:
            self._driver.kill()
            self._driver = None
        for broker in self._brokers.values():
            broker.close()
        self._brokers.clear()
        self.close_cluster()

    def close(self) -> None:
        """Problem: something does not end."""
        try:
            if self._driver is not None:
                self._driver.close()
        finally:
            self.close_cluster()
            for broker in self._brokers.values():
                broker.close()


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tests/languages/run",
        description="Plays the cases with the driver of a library. tests/languages/README.md describes both.",
    )
    parser.add_argument(
        "--bin", type=Path, default=Path("build/dev/bin"), help="folder of penstock-broker (build/dev/bin)"
    )
    parser.add_argument(
        "--case", action="append", default=[], metavar="WORD", help="only cases with this word in their name or file"
    )
    parser.add_argument("--slow", action="store_true", help="also the cases that take a minute")
    parser.add_argument("--list", action="store_true", help="print the names of the cases")
    parser.add_argument("--jobs", type=int, default=2, help="cases at a time (2)")
    parser.add_argument("-v", "--verbose", action="store_true", help="show all that is said; one case at a time")
    parser.add_argument("driver", nargs="*", metavar="DRIVER", help="the command that starts the driver, after --")
    return parser.parse_args()


def main() -> int:
    """0: all cases passed. 1: some failed. 2: it could not begin."""
    options = _arguments()
    try:
        cases = read_cases(_HERE / "cases")
    except BadCase as problem:
        print(f"tests/languages/run: {problem}", file=sys.stderr)
        return 2
    cases = [case for case in cases if options.slow or not case.slow]
    words = [word.lower() for word in options.case]
    cases = [case for case in cases if all(word in f"{case.file}: {case.name}".lower() for word in words)]
    if options.list:
        for case in cases:
            print(f"{case.file}: {case.name}")
        return 0
    broker = options.bin / "penstock-broker"
    for wrong, text in (
        (not cases, f"no case has {' and '.join(options.case)} in its name; --list prints them"),
        (not broker.exists(), f"there is no {broker}; build it, or name its folder with --bin"),
        (not options.driver, "name the driver's command after --"),
    ):
        if wrong:
            print(f"tests/languages/run: {text}", file=sys.stderr)
            return 2
    return _run(cases, Api(_PROTO), broker, options)


def _run(cases: list[Case], api: Api, broker: Path, options: argparse.Namespace) -> int:
    start = time.monotonic()
    # The cases of a cluster go to one lane, so that it is started once; and first, since they mostly wait.
    numbered = list(enumerate(cases, 1))
    waiting: queue.SimpleQueue[list[tuple[int, Case]]] = queue.SimpleQueue()
    for setup in dict.fromkeys(case.setup for case in cases if case.cluster):
        waiting.put([item for item in numbered if item[1].cluster and item[1].setup == setup])
    for item in numbered:
        if not item[1].cluster:
            waiting.put([item])
    printing = threading.Lock()
    failed: list[str] = []
    broken: list[BaseException] = []

    def report(name: str, lines: list[str]) -> None:
        with printing:
            failed.append(name)
            print("\n".join([f"FAILED {name}: {lines[0]}", *lines[1:]]), flush=True)

    def play(lane: Lane, number: int, case: Case) -> None:
        if options.verbose:
            print(f"{case.file}: {case.name}", flush=True)
        begin = time.monotonic()
        lines = lane.run(case, number)
        if options.verbose:
            print(f"    took {time.monotonic() - begin:.2f} s", flush=True)
        if lines:
            report(f"{case.file}: {case.name}", lines)

    def work() -> None:
        lane = Lane(api, broker, options.driver, options.verbose)
        try:
            while True:
                for number, case in waiting.get_nowait():
                    play(lane, number, case)
                lane.close_cluster()
        except queue.Empty:
            pass
        except BaseException as error:  # the main thread raises it
            broken.append(error)
        try:
            lane.close()
        except Problem as problem:
            report("the end", [str(problem)])

    count = 1 if options.verbose else max(1, min(options.jobs, len(cases)))
    lanes = [threading.Thread(target=work) for _ in range(count)]
    for lane in lanes:
        lane.start()
    for lane in lanes:
        lane.join()
    if broken:
        raise broken[0]
    print(f"{len(cases) - len(failed)} passed, {len(failed)} failed, in {time.monotonic() - start:.0f} s")
    return 1 if failed else 0
