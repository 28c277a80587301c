"""What a handler decided about its task."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Literal, get_args

from penstock._names import suggest_names
from penstock._times import Seconds, to_seconds
from penstock.errors import InvalidArgument, NotFound, ResourceExhausted

CoolScope = Literal["queue", "type", "group", "key"]

Kind = Literal["done", "retry", "reject", "snooze", "release", "cancelled"]
StopReason = Literal["mismatch", "invalid_step"]

# The longest that a task may be put off, and that a handler can keep others waiting.
SNOOZE_MAX = 365 * 86_400.0
COOL_MAX = 3_600.0
# What a frame with one checkpoint needs besides: the progress text and the scalar fields.
REPORT_OVERHEAD = 2 << 10
_BASE_TYPES_MAX = 32
_TYPE_MAX = 128


@dataclass(slots=True)
class Limits:
    """What the broker keeps of what handlers say, in bytes."""

    result: int = 1 << 20
    error_text: int = 16 << 10
    log_line: int = 4 << 10
    log: int = 64 << 10
    checkpoint: int = 64 << 10
    message: int = 64 << 20  # the highest setting, until the broker reports its own

    def check_checkpoint(self, data: bytes) -> None:
        most, limit = min((self.checkpoint, "limits.checkpoint"), (self.message - REPORT_OVERHEAD, "limits.message"))
        if len(data) > most:
            raise InvalidArgument(
                f"checkpoint: must be at most {most:,} bytes (the broker's {limit}), got {len(data):,}; store it "
                "with context.attach, and save the File",
                field="checkpoint",
                limit=limit,
            )

    def check_output_item(self, data: bytes) -> None:
        most, limit = min((self.result, "limits.result"), (self.message - REPORT_OVERHEAD, "limits.message"))
        if len(data) > most:
            raise OutputRejected(
                f"an output item must be at most {most:,} bytes of JSON (the broker's {limit}), got {len(data):,}; "
                "emit it in smaller parts",
                limit=limit,
            )


class Outcome:
    """As the worker reports it."""

    __slots__ = (
        "base_types",
        "child_failed",
        "content_type",
        "cool",
        "delay",
        "detail",
        "error",
        "error_type",
        "interrupted",
        "kind",
        "message",
        "result",
        "step",
        "steps",
        "stop",
        "surprise",
        "tasks",
    )

    def __init__(
        self,
        kind: Kind,
        *,
        result: bytes = b"",
        content_type: str = "",
        tasks: list[bytes] | None = None,
        error_type: str = "",
        message: str = "",
        detail: str = "",
        delay: float | None = None,
        cool: CoolScope | None = None,
        surprise: bool = False,
        steps: list[str] | None = None,
        interrupted: bool = False,
        stop: StopReason | None = None,
        step: str = "",
    ) -> None:
        self.kind = kind
        self.interrupted = interrupted  # a release that a shutdown forced on a started handler
        self.base_types: tuple[str, ...] = ()
        self.result = result
        self.content_type = content_type
        self.tasks = tasks  # to enqueue with the completion
        self.error_type = error_type
        self.message = message
        self.detail = detail
        self.delay = delay
        self.cool = cool
        self.surprise = surprise  # a failure that the handler did not decide on
        self.steps = steps  # turns a snooze into a suspension until one of them ends
        self.stop = stop  # turns a rejection into a stop of the workflow at `step`
        self.step = step
        self.child_failed = False
        self.error: BaseException | None = None

    @property
    def finished_work(self) -> bool:
        """The handler returned, even if its result cannot be stored."""
        return self.kind == "done" or (self.kind == "reject" and self.error_type in ("result", "result too large"))

    def pack(self) -> list[Any]:
        """For another process. The exception stays here, since many cannot be unpickled."""
        return [None if name == "error" else getattr(self, name) for name in self.__slots__]

    @staticmethod
    def unpack(values: list[Any]) -> Outcome:
        outcome = Outcome("done")
        for name, value in zip(Outcome.__slots__, values, strict=True):
            setattr(outcome, name, value)
        return outcome


class Result:
    """A handler's result as bytes of a content type. Other results need no such thing: return the value."""

    __slots__ = ("content_type", "data")

    def __init__(self, data: bytes, content_type: str) -> None:
        self.data = data
        self.content_type = content_type


class Decision(Exception):
    """What a handler raises to decide about its task."""

    delay: float | None = None
    cool: CoolScope | None = None


def _check_cool(cool: CoolScope | None) -> CoolScope | None:
    if cool and cool not in get_args(CoolScope):
        raise InvalidArgument(f"cool: must be one of {', '.join(get_args(CoolScope))}, got {cool!r}", field="cool")
    return cool


@suggest_names
class Retry(Decision):
    """The attempt failed; another follows after the task's backoff, or after `delay`, if it has one left.

    `cool`: other tasks of its queue, type, group or key wait as long, in all workers; at most 1 hour.
    """

    def __init__(self, message: str = "", *, delay: Seconds | None = None, cool: CoolScope | None = None) -> None:
        super().__init__(message)
        self.delay = None if delay is None else to_seconds(delay, "delay")
        self.cool = _check_cool(cool)


@suggest_names
class Snooze(Decision):
    """It was too early: the task runs again after `delay`. The attempt does not count. `cool`: as in `Retry`."""

    def __init__(self, delay: Seconds, *, cool: CoolScope | None = None) -> None:
        super().__init__(f"snoozed for {delay}")
        self.delay: float = to_seconds(delay, "delay")
        self.cool = _check_cool(cool)

    def __reduce__(self) -> tuple[object, ...]:
        return type(self), (self.delay,), vars(self)


class Reject(Decision):
    """Running the task again is of no use: it is dead at once."""


class Release(Decision):
    """The task goes to any worker at once. The attempt does not count."""


class Cancelled(Decision):
    """The task ends as cancelled, if its cancellation was asked for; otherwise as `Release`.

    `Context.check` raises it when the handler should stop.
    """


class TooManyFollowUps(ResourceExhausted):
    """Rejects the task unless the handler catches it, because a retry would repeat the work and fail again."""


class OutputRejected(ResourceExhausted):
    """An item or the stream exceeds a limit. Rejects the task unless the handler catches it."""


class FileRejected(InvalidArgument):
    """A file is too large, or has an invalid name or source. Rejects the task unless the handler catches it."""


class MissingFile(NotFound):
    """The task does not have this file. Rejects the task unless the handler catches it."""


class UnstorableResult(Reject):
    """Shows middleware that the handler has returned a result that cannot be stored."""

    def __init__(self, outcome: Outcome) -> None:
        super().__init__(outcome.message)
        self.outcome = outcome
        self.__cause__ = outcome.error


def unawaited_attach(name: str) -> FileRejected:
    return FileRejected(f"the function returned while it was still attaching {name!r}; wait for the attach to finish")


def too_large(what: str, size: int, limits: Limits, limit: str) -> Outcome:
    message = (
        f"{what} has {size:,} bytes, but the broker's limits.{limit} allows {getattr(limits, limit):,}; "
        "use context.attach to store large data as a file"
    )
    return Outcome("reject", error_type="result too large", message=message, surprise=True)


def base_types_of(error: BaseException) -> tuple[str, ...]:
    """The names by which a circuit breaker can select the error."""
    kinds = [kind for kind in type(error).__mro__ if issubclass(kind, BaseException)]
    return tuple(clean(kind.__qualname__, _TYPE_MAX) for kind in kinds[:_BASE_TYPES_MAX])


def clean(text: str, size_max: int) -> str:
    """At most so many bytes of UTF-8."""
    data = text.encode(errors="replace")
    if len(data) <= size_max:
        return data.decode()
    return data[:size_max].decode(errors="ignore")


def clean_middle(text: str, size_max: int) -> str:
    """The same, cut in the middle: an error's beginning and end say most."""
    data = text.encode(errors="replace")
    if len(data) <= size_max:
        return data.decode()
    if size_max < 64:
        return clean(text, size_max)
    gap = b"\n[...]\n"
    keep = max(size_max - len(gap), 0) // 2
    return data[:keep].decode(errors="ignore") + gap.decode() + data[len(data) - keep :].decode(errors="ignore")
