"""What calls of Penstock raise. Every error is a `penstock.Error` and says by its class what to do about it.

The classes are the status codes of docs/reference/api.md, which has the rules for repeating a call.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from penstock._models import TaskInfo

__all__ = [
    "Aborted",
    "AlreadyExists",
    "Cancelled",
    "DataLoss",
    "DeadlineExceeded",
    "Error",
    "FailedPrecondition",
    "InvalidArgument",
    "NotFound",
    "OutOfRange",
    "PartialEnqueue",
    "PayloadError",
    "PermissionDenied",
    "ResourceExhausted",
    "TaskCancelled",
    "TaskDead",
    "Unauthenticated",
    "Unavailable",
    "Unimplemented",
    "WorkerStuck",
]


class Error(Exception):
    """Any error of Penstock."""

    code: str = "UNKNOWN"

    def __init__(
        self,
        message: str,
        *,
        field: str | None = None,
        limit: str | None = None,
        retry_after: float | None = None,
    ) -> None:
        super().__init__(message)
        self.message = message
        self.field = field
        """The field of the request that is wrong, for instance `priority`."""
        self.limit = limit
        """The broker's option that sets the limit that was reached, for instance `limits.payload`."""
        self.retry_after = retry_after
        """After so many seconds the broker wants the call repeated."""

    def __reduce__(self) -> tuple[Any, ...]:
        # The default calls the constructor with the message alone, which not every subclass accepts.
        return _restore, (type(self), self.args), vars(self)


def _restore(kind: type[Error], args: tuple[Any, ...]) -> Error:
    error = (OSError if issubclass(kind, OSError) else Exception).__new__(kind)
    error.args = args
    return error


def _hidden[Kind: Error](kind: type[Kind]) -> type[Kind]:
    """Marks a subclass that only the library distinguishes. Tracebacks, pickles and stored failures name its base."""
    base = kind.__bases__[0]
    kind.__module__, kind.__name__, kind.__qualname__ = base.__module__, base.__name__, base.__qualname__
    kind.__reduce__ = lambda self: (_restore, (base, self.args), vars(self))  # type: ignore[method-assign]
    return kind


class InvalidArgument(Error, ValueError):
    """A value is wrong; `field` names it. The same call will fail again."""

    code = "INVALID_ARGUMENT"


class PayloadError(InvalidArgument, TypeError):
    """A payload or result cannot be written or read; `field` is the place in it, for instance `payload.items[2].price`."""


class OutOfRange(InvalidArgument):
    """The position is beyond the end of an output stream."""

    code = "OUT_OF_RANGE"


class NotFound(Error, LookupError):
    """There is no such task, queue, schedule, throttle or job, or no longer."""

    code = "NOT_FOUND"


class AlreadyExists(Error):
    """There is one of that name or unique key."""

    code = "ALREADY_EXISTS"


class FailedPrecondition(Error):
    """The task, queue or schedule is in a state in which this cannot be done."""

    code = "FAILED_PRECONDITION"


class Aborted(Error):
    """Somebody else has changed the task meanwhile: look at it again."""

    code = "ABORTED"


class ResourceExhausted(Error):
    """A limit is reached; `limit` names it. With `retry_after` it passes, otherwise the same call will fail again."""

    code = "RESOURCE_EXHAUSTED"


class Unavailable(Error, ConnectionError):
    """The broker cannot be reached, or is starting or stopping."""

    code = "UNAVAILABLE"
    _not_sent = False  # there was no connection to send the call on


class DeadlineExceeded(Error, TimeoutError):
    """The time of the call is up. What it was to change may have been changed or not."""

    code = "DEADLINE_EXCEEDED"
    _not_sent = False  # no attempt of the call has reached a broker that could apply it


class PermissionDenied(Error):
    """The client lacks a right, which the message names."""

    code = "PERMISSION_DENIED"


class Unauthenticated(Error):
    """The broker wants a token or certificate that it knows: there is none, or it is unknown or has ended."""

    code = "UNAUTHENTICATED"


class Unimplemented(Error):
    """The endpoint does not serve the call."""

    code = "UNIMPLEMENTED"


class DataLoss(Error):
    """The broker cannot read a stored record, a file is corrupt, or the result of a completed task is unavailable."""

    code = "DATA_LOSS"


class Cancelled(Error):
    """The client was closed while the call was under way."""

    code = "CANCELLED"


class TaskDead(Error):
    """The task that was waited for is dead. `task` has its attempts and errors."""

    code = "ABORTED"

    def __init__(self, message: str, task: TaskInfo) -> None:
        super().__init__(message)
        self.task = task


class TaskCancelled(Error):
    """The task that was waited for was cancelled."""

    code = "CANCELLED"

    def __init__(self, message: str, task: TaskInfo) -> None:
        super().__init__(message)
        self.task = task


class PartialEnqueue(Error):
    """`enqueue_all` has stopped early. `__cause__` is the reason, whose `code` this error has."""

    def __init__(self, message: str, stored: Iterable[Any] = (), unknown: int = 0, **details: Any) -> None:
        super().__init__(message, **details)
        self.stored = list(stored)
        """The IDs of the first tasks, which are stored."""
        self.unknown = unknown
        """How many tasks after those may be stored, because the broker did not respond. No later task is stored."""


class WorkerStuck(Error):
    """The worker stopped because more than `max_stuck` handlers ignored their cancellation. Restart its process."""

    code = "ABORTED"
