"""Counts a worker's attempts, and renders its metrics in the Prometheus text format."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import accumulate

from penstock._health import Health

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
_BOUNDS = (0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0, 1800.0)
_BUCKET_LABELS = (*(f"{bound:g}" for bound in _BOUNDS), "+Inf")
# The label for each kind of `Outcome`, and for a lost lease.
_OUTCOME_LABELS = {
    "done": "completed", "retry": "failed", "reject": "failed", "snooze": "snoozed", "release": "released",
    "cancelled": "cancelled", "lost": "lost",
}  # fmt: skip


@dataclass(slots=True)
class Attempts:
    """The attempts of one task type. The session's lock guards it."""

    kinds: dict[str, int] = field(default_factory=lambda: dict.fromkeys(_OUTCOME_LABELS, 0))
    buckets: list[int] = field(default_factory=lambda: [0] * len(_BUCKET_LABELS))  # not cumulative
    seconds: float = 0.0

    def record(self, kind: str, seconds: float) -> None:
        self.kinds[kind] += 1
        self.buckets[0 if seconds <= _BOUNDS[0] else bisect_left(_BOUNDS, seconds)] += 1
        self.seconds += seconds

    def copy(self) -> Attempts:
        return Attempts(self.kinds.copy(), self.buckets.copy(), self.seconds)


@dataclass(frozen=True)
class Snapshot:
    """The values of one scrape."""

    slots: int
    health: Health = field(default_factory=Health)
    draining: bool = False
    reconnects: int = 0
    attempts: Mapping[str, Attempts] = field(default_factory=dict)

    def text(self) -> str:
        return "\n".join(self._lines()) + "\n"

    def _lines(self) -> Iterator[str]:
        for name, kind, description, value in (
            ("slots", "gauge", "Tasks that the worker can run at once.", self.slots),
            ("busy_slots", "gauge", "Slots in use by running handlers.", self.health.running),
            ("stuck_handlers", "gauge", "Handlers still running after their run timeout.", self.health.stuck),
            ("connected", "gauge", "1 while the worker is connected to a broker.", self.health.connected),
            ("draining", "gauge", "1 once the worker has stopped taking tasks.", self.draining),
            ("reconnects_total", "counter", "Connections to a broker after the first one.", self.reconnects),
        ):
            yield _header(name, kind, description)
            yield f"penstock_worker_{name} {value:d}"
        yield _header("attempts_total", "counter", "Attempts ended, by task type and outcome.")
        for type_, attempts in self.attempts.items():
            yield from _counters(type_, attempts)
        yield _header("handler_seconds", "histogram", "Time from the start of a handler to the outcome of its attempt.")
        for type_, attempts in self.attempts.items():
            if any(attempts.buckets):
                yield from _histogram(type_, attempts)


def _header(name: str, kind: str, description: str) -> str:
    return f"# HELP penstock_worker_{name} {description}\n# TYPE penstock_worker_{name} {kind}"


def _counters(type_: str, attempts: Attempts) -> Iterator[str]:
    outcomes: Counter[str] = Counter()
    for kind, count in attempts.kinds.items():
        outcomes[_OUTCOME_LABELS[kind]] += count
    for outcome, count in outcomes.items():
        yield f'penstock_worker_attempts_total{{type="{type_}",outcome="{outcome}"}} {count}'


def _histogram(type_: str, attempts: Attempts) -> Iterator[str]:
    for bound, count in zip(_BUCKET_LABELS, accumulate(attempts.buckets), strict=True):
        yield f'penstock_worker_handler_seconds_bucket{{type="{type_}",le="{bound}"}} {count}'
    yield f'penstock_worker_handler_seconds_sum{{type="{type_}"}} {attempts.seconds}'
    yield f'penstock_worker_handler_seconds_count{{type="{type_}"}} {sum(attempts.buckets)}'
