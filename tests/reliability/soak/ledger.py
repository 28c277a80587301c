"""Compares what the cluster acknowledged with what came back. It uses no code or counter of the product."""

import contextlib
import hashlib
import itertools
import json
import threading
import traceback
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import Any, TextIO


def _abbreviate(value: Any) -> str:
    text = json.dumps(value, sort_keys=True)
    return text if len(text) <= 200 else f"{text[:60]}... sha256:{hashlib.sha256(text.encode()).hexdigest()[:16]}"


class Ledger:
    """Any thread may call it. Every call also writes a line to the journal."""

    def __init__(self, journal: TextIO, clock: Callable[[], float]) -> None:
        self.clock = clock
        self.errors: list[str] = []
        self.pending: dict[tuple[str, str], str] = {}
        self.confirmed = 0
        self._journal = journal
        self._lock = threading.RLock()
        self._progress: dict[str, list[float]] = defaultdict(list)

    def note(self, text: str) -> None:
        with self._lock:
            print(f"{self.clock():.2f} {text}", file=self._journal, flush=True)

    def expect(self, workload: str, key: str, value: Any) -> None:
        """Records acknowledged work, and the value that it must produce."""
        with self._lock:
            if (workload, key) in self.pending:
                self.error(f"{workload}: {key} was acknowledged twice")
            self.pending[workload, key] = _abbreviate(value)
            self.note(f"expect {workload} {key} {self.pending[workload, key]}")

    def observe(self, workload: str, key: str, value: Any) -> None:
        with self._lock:
            expected = self.pending.pop((workload, key), None)
            if expected is None:
                self.error(f"{workload}: {key} is repeated or was never acknowledged")
            elif expected != _abbreviate(value):
                self.error(f"{workload}: {key} is wrong: expected {expected}, got {json.dumps(value)}")
            else:
                self.confirmed += 1
                self._progress[workload].append(self.clock())
                self.note(f"confirm {workload} {key}")

    def error(self, text: str) -> None:
        with self._lock:
            self.errors.append(f"at {self.clock():.0f} s, {text}")
            self.note(f"ERROR {text}")

    @contextlib.contextmanager
    def recording_errors(self, activity: str) -> Iterator[None]:
        """An exception fails the verdict, but does not end the run."""
        try:
            yield
        except Exception as error:
            self.error(f"{activity}: {type(error).__name__}: {error}")
            self.note(traceback.format_exc())

    def progress(self, workload: str, end: float) -> tuple[int, float]:
        """Returns the number of confirmations, and the longest time without one before `end`."""
        with self._lock:
            times = [0, *(min(time, end) for time in self._progress[workload]), end]
        return len(times) - 2, max(later - earlier for earlier, later in itertools.pairwise(times))

    def problems(self, workloads: Iterable[str], end: float, stall_limit: float) -> list[str]:
        with self._lock:
            lost = [f"{workload}: {key} was acknowledged but never confirmed" for workload, key in self.pending]
        stalled = []
        for workload in workloads:
            count, gap = self.progress(workload, end)
            if count == 0 or gap > stall_limit:
                stalled.append(f"{workload}: no progress for {gap:.0f} s")
        return self.errors + stalled + lost
