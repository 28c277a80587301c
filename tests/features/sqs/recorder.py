"""Translates what SQS clients observe into the events of tests/reliability/checker/README.md."""

import threading
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from combined.history import SECOND, History
from sqs_case import Message

VISIBILITY_SECONDS = 5
# Allows for the broker's rounding of times.
HIDDEN_MICROS = VISIBILITY_SECONDS * SECOND - SECOND // 4


@dataclass
class Lease:
    ids: dict[str, Any]
    until: int  # The message is certainly invisible until then.


class Recorder:
    """Thread-safe. Uses only documented SQS responses, so message ids and receipts stay opaque.

    A delivery is recorded only while its message is certainly invisible. The order of the records is then the order
    of the deliveries, so a counter can serve as the fencing token.
    """

    def __init__(self, directory: Path) -> None:
        self.history = History(directory)
        self._lock = threading.RLock()
        self._final_states: dict[str, str] = {}
        self._attempts: Counter[str] = Counter()
        self._receive_counts: Counter[str] = Counter()
        self._write("config", max_commit=3600 * SECOND, liveness=3600 * SECOND)

    def now(self) -> int:
        return int(self.history.now())

    def sending(self, queue: str, group: str = "") -> str:
        """Returns a unique body."""
        call = next(self.history.numbers)
        self._write("enqueue", call=call, q=queue, key=group, payload=str(call))
        return str(call)

    def sent(self, body: str, message_id: str | None) -> None:
        """Without an id, the message may or may not be stored."""
        if message_id is None:
            self._write("enqueued", call=int(body), phase="unknown")
        else:
            self._write("enqueued", call=int(body), phase="ok", task=message_id)
            self._final_states.setdefault(message_id, "gone")

    def received(self, queue: str, message: Message, requested: int) -> Lease | None:
        """None: the message may be visible again, and the consumer must drop it."""
        task, count = message["MessageId"], int(message["Attributes"]["ApproximateReceiveCount"])
        with self._lock:
            token, now = next(self.history.numbers), self.now()
            # The checker has one deadline per worker, so each lease is its own worker.
            lease = Lease({"who": f"lease-{token}", "task": task, "token": token}, requested + HIDDEN_MICROS)
            if now >= lease.until:
                return None
            # The receive count must grow, but it skips the deliveries that were not recorded.
            self._attempts[task] += min(count - self._receive_counts[task], 1)
            self._receive_counts[task] = count
            self._final_states.setdefault(task, "gone")
            attempts = {"attempt": self._attempts[task], "max_attempts": 1_000_000}
            self._write("deliver", **lease.ids, **attempts, t=now, q=queue, payload=message["Body"], since=requested)
            self._write("start", **lease.ids, phase="ok")
            self._write("valid", who=lease.ids["who"], until=lease.until)
        return lease

    def extended(self, lease: Lease, requested: int) -> None:
        if (now := self.now()) < lease.until:
            lease.until = requested + HIDDEN_MICROS
            self._write("valid", t=now, who=lease.ids["who"], until=lease.until)

    def releasing(self, lease: Lease) -> None:
        self._write("lost", **lease.ids)

    def deleting(self, lease: Lease) -> None:
        self._write("outcome", **lease.ids, kind="completed")

    def deleted(self, lease: Lease, may_have_moved: bool = False) -> None:
        # An expired receipt may delete a message that was delivered again, unless that is now in a dead-letter queue.
        self._write("answer", **lease.ids, phase="ok" if self.now() < lease.until else "unknown")
        self._final_states[lease.ids["task"]] = "completed"
        if not may_have_moved:
            self._write("seen", task=lease.ids["task"], state="completed")

    def delete_rejected(self, lease: Lease) -> None:
        self._write("answer", **lease.ids, phase="stale")

    def check(self) -> tuple[dict[str, int], set[str]]:
        """Requires empty queues. Returns the checker's totals and the violated rules; verdict.txt has the details."""
        for task, state in self._final_states.items():
            self._write("task", task=task, state=state)
        self._write("drained")
        totals, violations = self.history.check()
        return totals, {violation.partition(":")[0] for violation in violations}

    def _write(self, op: str, **fields: Any) -> None:
        with self._lock:
            self.history.write(op, **fields)
