"""Which enqueues travel together. Pure: no thread, no network.

A message costs far more than a task in it. So the first enqueue goes at once, and what comes while some messages are
under way travels together in the next one: nobody waits for company longer than a message takes.

A message is all or nothing at the broker. If one that carries several calls is refused, each call is sent again in a
message of its own, for only some are to blame.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from penstock._proto import task_pb2 as task_pb
from penstock._proto import task_service_pb2 as pb
from penstock._status import is_in_doubt, with_size_advice
from penstock.errors import Error

if TYPE_CHECKING:
    from penstock._files.inputs import Inputs

# A message is full at this size; a larger call travels alone.
_BYTES = 1 << 20
# Fits the smallest limits.message, 128 KiB. It applies once the broker has rejected a message as too large.
_SAFE_BYTES = 127 << 10
_TASKS = 1_000
# One of this size is worth a message of its own.
_LARGE = 64 << 10
# So many messages are under way at most.
_UNDER_WAY = 3
# Errors that no single call of a message is to blame for.
_OF_ALL = ("CANCELLED", "DEADLINE_EXCEEDED", "UNAUTHENTICATED", "UNAVAILABLE")


class Part:
    """One call: tasks that are stored together or not at all."""

    __slots__ = ("count", "data", "deadline", "done", "inputs", "queues", "types")

    def __init__(
        self,
        data: bytes,
        queues: Sequence[str],
        deadline: float,
        done: Callable[[Any], None],
        types: Sequence[str] = (),
        inputs: Inputs | None = None,
    ) -> None:
        self.data = data  # the field `tasks` of EnqueueManyRequest, on the wire
        self.queues = queues  # of each task
        self.types = types
        self.count = len(queues)
        self.deadline = deadline
        self.done = done  # gets the results, or an Error
        self.inputs = inputs  # files that `data` lacks until they are uploaded

    def spec(self, index: int) -> task_pb.TaskSpec:
        """A task as it was sent, after the enqueue middleware."""
        return pb.EnqueueManyRequest.FromString(self.data).tasks[index]


class Frame:
    """One message."""

    __slots__ = ("count", "last", "owner", "parts", "request", "size")

    def __init__(self, owner: Frames) -> None:
        self.owner = owner
        self.parts: list[Part] = []
        self.size = 0
        self.count = 0
        self.request: bytes | None = None  # as it was sent: a repetition is the same, byte for byte
        self.last = 0.0  # when it may be sent for the last time

    @property
    def deadline(self) -> float:
        return min([part.deadline for part in self.parts])


Answers = list[tuple[Callable[[Any], None], Any]]


class Frames:
    def __init__(self, lane: frozenset[str] | None = None) -> None:
        self.lane = lane
        """The queues, if these messages wait for a quota. They are then sent one at a time."""
        self._max_under_way = _UNDER_WAY if lane is None else 1
        self._filling = Frame(self)
        self._full: list[Frame] = []
        self._under_way = 0
        self._max_bytes = _BYTES
        self._last_count = 0  # tasks in the last message
        self.bytes = 0
        """Of calls that are not answered yet."""

    def add(self, part: Part) -> Frame | None:
        """The message to send now, if there is one."""
        size = len(part.data)
        self.bytes += size
        filling = self._filling
        if filling.parts and (filling.size + size > self._max_bytes or filling.count + part.count > _TASKS):
            self._full.append(filling)
            filling = self._filling = Frame(self)
        filling.parts.append(part)
        filling.size += size
        filling.count += part.count
        return self.next() if self._under_way < _UNDER_WAY else None

    def next(self) -> Frame | None:
        """The next message, which is under way then."""
        if self._under_way >= self._max_under_way:
            return None
        if self._full:
            frame = self._full.pop(0)
        elif self._filling.parts and (
            self._under_way == 0 or 2 * self._filling.count > self._last_count or self._filling.size >= _LARGE
        ):
            # With others under way, one that is much smaller waits for company.
            frame, self._filling = self._filling, Frame(self)
        else:
            return None
        self._under_way += 1
        self._last_count = frame.count
        return frame

    def answered(self, frame: Frame, results: list[Any]) -> Answers:
        """The tasks were stored. Returns whom to tell what."""
        self._under_way -= 1
        self.bytes -= frame.size
        answers: Answers = []
        start = 0
        for part in frame.parts:
            answers.append((part.done, results[start : start + part.count]))
            start += part.count
        return answers

    def refused(self, frame: Frame, error: Error) -> Answers:
        """Nothing was stored, or nobody knows."""
        self._under_way -= 1
        if error.limit == "limits.message":
            error.field = "payload" if frame.count == 1 else "tasks"
            if len(frame.parts) > 1:
                self._max_bytes = _SAFE_BYTES
        if frame.count == 1:
            _of_one_task(error)
        with_size_advice(error, frame.count)
        # Under new request ids, what may be stored already would be stored again.
        if len(frame.parts) == 1 or error.code in _OF_ALL or is_in_doubt(error):
            self.bytes -= frame.size
            # One for each: whoever raises it adds his own trace.
            return [(part.done, copy.copy(error)) for part in frame.parts]
        for part in frame.parts:
            if part.done is nobody:
                self.bytes -= len(part.data)
                continue
            alone = Frame(self)
            alone.parts, alone.size, alone.count = [part], len(part.data), part.count
            self._full.append(alone)
        return []

    def overdue(self, frame: Frame, now: float, error: Error) -> Answers:
        """Takes those out whose time was up by then. Their tasks stay in the message, whose id stands for all of them."""
        late = [part for part in frame.parts if part.deadline <= now]
        answers: Answers = [(part.done, error) for part in late]
        for part in late:
            part.done = nobody
            part.deadline = float("inf")
        return answers

    def take_back(self, frame: Frame) -> list[Part]:
        """A message that was under way is not stored, and its calls travel otherwise."""
        self._under_way -= 1
        self.bytes -= frame.size
        return frame.parts

    def take_waiting(self) -> list[Part]:
        """What was not sent will not be."""
        parts = [part for frame in [*self._full, self._filling] for part in frame.parts]
        self._full, self._filling = [], Frame(self)
        self.bytes -= sum(len(part.data) for part in parts)
        return parts


def _of_one_task(error: Error) -> None:
    """For its caller the field is "payload", not "tasks[0].payload"."""
    if error.field and error.field.startswith("tasks[0]."):
        error.field = error.field.removeprefix("tasks[0].")
        error.message = error.message.removeprefix("tasks[0].")
        error.args = (error.message,)


def nobody(answer: Any) -> None:
    """The caller was told already."""
