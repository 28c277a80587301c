"""Writes down what a worker and the broker say to each other, as it passes through a relay, for the history checker.

tests/reliability/checker/README.md says what the lines mean. Whatever the worker's library is, it tells
nothing by itself here.
"""

import json
import threading
import time
from pathlib import Path
from typing import Any

from kit.messages import Api
from kit.relay import Observer

MICROS = 1_000_000
ADJUSTED = 5_000
"""Microseconds that the broker's wall clock may gain on elapsed time while somebody waits: clocks are adjusted."""
_WORTH_A_LINE = 300_000
"""A little more validity is not."""

_KINDS = {"completed": "completed", "snoozed": "snoozed", "released": "released", "cancelled": "cancelled"}

Lease = tuple[str, int]


class History:
    """The lines of a history, in their order. Any thread."""

    def __init__(self, path: Path) -> None:
        self._file = path.open("w", encoding="utf-8")
        self._lock = threading.Lock()
        # Elapsed time, which nobody sets, from the wall time of now on.
        self._offset = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)

    def now(self) -> int:
        return round((time.clock_gettime(time.CLOCK_BOOTTIME) + self._offset) * MICROS)

    def write(self, op: str, **fields: Any) -> None:
        with self._lock:
            line = {
                "t": self.now(),
                "op": op,
                **{key: value for key, value in fields.items() if value not in (None, "")},
            }
            self._file.write(json.dumps(line, ensure_ascii=False) + "\n")

    def close(self) -> None:
        self._file.close()


class Messages:
    """Takes the messages of gRPC out of one direction of a connection of HTTP/2."""

    _DATA, _PADDED = 0, 8

    def __init__(self, preface: int) -> None:
        self._skip = preface
        self._bytes = bytearray()
        self._streams: dict[int, bytearray] = {}

    def take(self, data: bytes) -> list[bytes]:
        """Those that are complete with these bytes."""
        self._bytes += data
        if self._skip > 0:
            step = min(self._skip, len(self._bytes))
            del self._bytes[:step]
            self._skip -= step
        found: list[bytes] = []
        while len(self._bytes) >= 9 and self._skip == 0:
            length = int.from_bytes(self._bytes[:3], "big")
            if len(self._bytes) < 9 + length:
                break
            kind, flags = self._bytes[3], self._bytes[4]
            stream = int.from_bytes(self._bytes[5:9], "big")
            content = bytes(self._bytes[9 : 9 + length])
            del self._bytes[: 9 + length]
            if kind == self._DATA:
                if flags & self._PADDED:
                    content = content[1 : len(content) - content[0]]
                found += self._collect(stream, content)
        return found

    def _collect(self, stream: int, content: bytes) -> list[bytes]:
        part = self._streams.setdefault(stream, bytearray())
        part += content
        found = []
        while len(part) >= 5:
            length = int.from_bytes(part[1:5], "big")
            if len(part) < 5 + length:
                break
            found.append(bytes(part[5 : 5 + length]))
            del part[: 5 + length]
        return found


class SessionTap(Observer):
    """Of one worker, all of whose connections go through one relay. A lease holds for `vouched` microseconds at least
    after the broker got anything of its worker: the least of lease, session grace and reclaim window."""

    def __init__(self, history: History, api: Api, worker: str, vouched: int) -> None:
        _, self._request, self._response, _ = api.method("WorkerService.Work")
        self._history = history
        self._who = worker
        self._vouched = vouched
        self._lock = threading.Lock()
        self._readers: dict[tuple[int, str], Messages] = {}
        self._hello_sent = 0
        self._session = ""  # that the last Hello named
        self._had_session = False
        self._heard = 0  # when that was sent which the broker answered last, on this stream
        self._valid_until = 0
        self._last_number = 0
        self._frames: list[tuple[int, int, list[tuple[Lease, bool]]]] = []  # number, when it was sent, its outcomes
        self._told: set[Lease] = set()
        self._answered: set[Lease] = set()  # the worker may not have got the answer, and then tells again
        self._given: dict[str, int] = {}  # tokens of the tasks that were given to the worker and are not answered
        self._starts: list[tuple[int, Lease]] = []

    def passes(self, connection: int, direction: str, data: bytes) -> None:
        with self._lock:
            preface = 24 if direction == "requests" else 0
            reader = self._readers.setdefault((connection, direction), Messages(preface))
            for message in reader.take(data):
                if direction == "requests":
                    self._take_request(self._request.FromString(message))
                else:
                    self._take_response(self._response.FromString(message))

    def ended(self, connection: int) -> None:
        with self._lock:
            if self._readers.pop((connection, "requests"), None) is not None:
                self._history.write("cut", who=self._who)
                self._starts.clear()
            self._readers.pop((connection, "answers"), None)

    def _take_request(self, request: Any) -> None:
        now = self._history.now()
        if request.HasField("hello"):
            self._hello_sent = now
            self._session = request.hello.session_id
            if self._had_session and not self._session:
                self._lose_all(told=True)  # the broker does not know the session any more
                self._frames.clear()
                self._told.clear()
            self._heard = 0
            self._starts.clear()  # told anew
            self._give_back({held.task_id: held.fencing_token for held in request.hello.held_tasks})
        number = request.frame_number or self._last_number + 1
        self._starts += [(number, (start.task_id, start.fencing_token)) for start in request.starts]
        if request.frame_number > 0:
            self._last_number = request.frame_number
            fresh = [outcome for outcome in request.outcomes if _lease(outcome) not in self._answered]
            self._frames.append((number, now, [self._take_outcome(outcome) for outcome in fresh]))
        if request.goodbye:
            self._lose_all(told=False, kind="given_back")

    def _give_back(self, held: dict[str, int]) -> None:
        """What did not reach the worker, it does not name when it comes again: it goes back."""
        for task, token in list(self._given.items()):
            if held.get(task) != token:
                del self._given[task]
                if (task, token) not in self._told:
                    self._history.write("lost", who=self._who, task=task, token=token, kind="given_back")

    def _take_outcome(self, outcome: Any) -> tuple[Lease, bool]:
        lease = _lease(outcome)
        repeated = lease in self._told
        if not repeated:
            self._told.add(lease)
            kind = outcome.WhichOneof("outcome")
            line: dict[str, Any] = {"kind": _KINDS.get(kind) or ("rejected" if outcome.failed.reject else "failed")}
            if kind == "snoozed":
                line["delay"] = _least(outcome.snoozed.delay)
            elif kind == "failed" and outcome.failed.HasField("retry_after"):
                line["delay"] = _least(outcome.failed.retry_after)
            self._history.write("outcome", who=self._who, task=lease[0], token=lease[1], **line)
        return lease, repeated

    def _take_response(self, response: Any) -> None:
        if response.HasField("welcome"):
            self._take_welcome(response.welcome)
        for delivery in response.deliveries:
            self._given[delivery.task_id] = delivery.fencing_token
            self._history.write(
                "deliver",
                who=self._who,
                task=delivery.task_id,
                token=delivery.fencing_token,
                attempt=delivery.attempt,
                max_attempts=delivery.max_attempts,
                payload=delivery.spec.payload.decode(),
                q=delivery.spec.queue,
                type=delivery.spec.type,
                priority=delivery.spec.priority if delivery.spec.HasField("priority") else 5,
                since=self._heard,
            )
        self._take_acknowledged(response)

    def _take_welcome(self, welcome: Any) -> None:
        if not welcome.resumed:
            if self._session:
                self._lose_all(told=True)
            self._told.clear()
            self._last_number = 0  # another session counts anew
        self._had_session = True
        self._frames.clear()  # what was not acknowledged comes again in other frames
        for task in welcome.lost_task_ids:
            self._history.write("lost", who=self._who, task=task, told=True)
        self._heard = self._hello_sent
        self._vouch(self._hello_sent)

    def _take_acknowledged(self, response: Any) -> None:
        refused = {(refusal.task_id, refusal.fencing_token): refusal.reason for refusal in response.refusals}
        stale, finished = 1, 2  # of Refusal.Reason
        while self._frames and self._frames[0][0] <= response.acknowledged_frame:
            _, sent, reports = self._frames.pop(0)
            for lease, repeated in reports:
                phase = "ok" if lease not in refused else "finished" if refused[lease] == finished else "stale"
                self._told.discard(lease)
                self._answered.add(lease)
                if self._given.get(lease[0]) == lease[1]:
                    del self._given[lease[0]]
                self._history.write("answer", who=self._who, task=lease[0], token=lease[1], phase=phase, dup=repeated)
            self._heard = sent
            self._vouch(sent)
        while self._starts and self._starts[0][0] <= response.acknowledged_frame:
            _, lease = self._starts.pop(0)
            if lease not in refused:
                self._history.write("start", who=self._who, task=lease[0], token=lease[1], phase="ok")
        self._starts = [start for start in self._starts if start[1] not in refused]
        for lease, reason in refused.items():
            if reason == stale:
                self._history.write("lost", who=self._who, task=lease[0], token=lease[1], told=True)

    def _lose_all(self, told: bool, kind: str = "") -> None:
        self._history.write("lost", who=self._who, told=told, kind=kind)

    def _vouch(self, sent: int) -> None:
        until = sent + self._vouched
        if until >= self._valid_until + _WORTH_A_LINE:
            self._valid_until = until
            self._history.write("valid", who=self._who, until=until)


def _lease(outcome: Any) -> Lease:
    return outcome.task_id, outcome.fencing_token


def _least(duration: Any) -> int:
    """Microseconds that surely pass."""
    return max(duration.seconds * MICROS + duration.nanos // 1000 - ADJUSTED, 0)
