"""Records events in the format of tests/reliability/checker/README.md, and runs the checker."""

import itertools
import json
import re
import subprocess
import time
from collections import Counter
from datetime import UTC, datetime

from harness.paths import BIN

SECOND = 1_000_000
BASE32 = "0123456789abcdefghjkmnpqrstvwxyz"


def task_number(text):
    return sum(BASE32.index(digit) << 5 * place for place, digit in enumerate(reversed(text)))


def task_id(number):
    return "".join(BASE32[number >> 5 * place & 31] for place in reversed(range(13)))


def to_timestamp(micros):
    return datetime.fromtimestamp(micros / SECOND, UTC).isoformat()


def to_micros(timestamp):
    return round(datetime.fromisoformat(timestamp).timestamp() * SECOND)


class History:
    def __init__(self, folder):
        self.folder = folder
        self.clock_offset = (time.time_ns() - time.clock_gettime_ns(time.CLOCK_BOOTTIME)) // 1000
        self.numbers = itertools.count(1)
        self.own_events = []

    def now(self):
        return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000 + self.clock_offset

    def write(self, op, **fields):
        self.own_events.append({"t": self.now(), "op": op, **fields})

    def ask(self, kind, **fields):
        call = next(self.numbers)
        self.write("ask", call=call, kind=kind, **fields)
        return call

    def events(self):
        lines = [line for path in self.folder.glob("*.events") for line in path.read_text().split("\n")[:-1]]
        return sorted([*self.own_events, *map(json.loads, lines)], key=lambda event: event["t"])

    def check(self):
        """The checker's totals, and the number of violations of each kind. The details go to verdict.txt."""
        path = self.folder / "history.jsonl"
        path.write_text("".join(json.dumps(event) + "\n" for event in self.events()))
        ran = subprocess.run([BIN / "penstock-histcheck", path], capture_output=True, text=True)
        (self.folder / "verdict.txt").write_text(ran.stdout)
        violations = Counter(re.sub(r"\d+", "N", line) for line in re.findall(r"^  (\w+: .*)", ran.stdout, re.M))
        assert ran.returncode == bool(violations), f"the checker failed: {ran.stderr}"
        return {name: int(count) for name, count in re.findall(r"(\w+)=(\d+)", ran.stdout.split("\n")[0])}, violations
