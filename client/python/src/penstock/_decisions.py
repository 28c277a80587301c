"""Finds the exception that decides an outcome, in exception groups and behind `raise ... from`."""

from __future__ import annotations

from collections.abc import Iterator

from penstock._outcome import Decision, Reject, Retry, TooManyFollowUps
from penstock._workflows.exceptions import Suspended, UndecodableValue
from penstock.errors import Error

REJECTIONS = (Reject, TooManyFollowUps, UndecodableValue)
_DEPTH_MAX = 50


def decisive(raised: BaseException, causes: tuple[int, ...] = ()) -> BaseException:
    """In a group, a Reject decides, else a Retry, else an ordinary exception, else the first."""
    return min(
        (_unwrap(each, causes) for each in _leaves(raised)),
        key=lambda each: (
            not isinstance(each, REJECTIONS),
            not isinstance(each, Retry),
            isinstance(each, Decision | Suspended),
        ),
    )


def _unwrap(error: BaseException, causes: tuple[int, ...]) -> BaseException:
    # The cause of a library error, such as TaskDead, may belong to another task.
    if error.__cause__ is None or isinstance(error, Decision | Suspended | Error):
        return error
    if id(error.__cause__) in causes or len(causes) >= _DEPTH_MAX:
        return error
    cause = decisive(error.__cause__, (*causes, id(error.__cause__)))
    return cause if isinstance(cause, (Decision, *REJECTIONS)) else error


def _leaves(error: BaseException) -> Iterator[BaseException]:
    stack = [error]
    while stack:
        if isinstance(error := stack.pop(), BaseExceptionGroup):
            stack += reversed(error.exceptions)
        else:
            yield error
