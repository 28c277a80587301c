"""The events of one run, which its producer and its worker append to a file."""

import json
import time
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

# The prefix of a sentinel's task ID.
SENTINEL = "sentinel-"


@dataclass(frozen=True)
class Journal:
    path: Path

    def record(self, kind, **fields):
        with self.path.open("ab", buffering=0) as file:
            file.write(json.dumps({"kind": kind, "time": time.time(), **fields}).encode() + b"\n")

    def read(self):
        *lines, _ = self.path.read_text().split("\n")  # the last line may be incomplete
        return Events(SimpleNamespace(**json.loads(line)) for line in lines)


class Events(list):
    def of(self, kind):
        """Omits the sentinels, whose number depends on timing."""
        return [event for event in self if event.kind == kind and not getattr(event, "id", "").startswith(SENTINEL)]

    def ended(self):
        return {key_of(event) for event in self if event.kind == "ended"}


def key_of(event):
    """Identifies a message."""
    return event.id, event.retries
