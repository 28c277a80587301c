"""Which enqueues travel together."""

from __future__ import annotations

from typing import Any

import pytest

from penstock import Client
from penstock._producer.enqueue import ENQUEUE_MANY
from penstock._producer.frames import Frame, Frames, Part
from penstock._rpc.calls import Attempts
from penstock.errors import DeadlineExceeded, InvalidArgument, PermissionDenied, Unauthenticated, Unavailable


class Caller:
    """Keeps what it was told."""

    def __init__(self, name: str, frames: Frames, *, count: int = 1, size: int = 10, deadline: float = 30.0) -> None:
        self.name = name
        self.answers: list[Any] = []
        self.frame = frames.add(Part(b"x" * size, ["q"] * count, deadline, self.answers.append))


def tell(answers: list[tuple[Any, Any]]) -> None:
    for done, answer in answers:
        done(answer)


def test_the_first_goes_at_once_and_the_next_together() -> None:
    frames = Frames()
    first = [Caller(str(i), frames) for i in range(3)]
    assert all(caller.frame is not None for caller in first)
    later = [Caller(str(i), frames) for i in range(100)]
    assert [caller.frame for caller in later] == [None] * 100
    assert first[0].frame is not None
    tell(frames.answered(first[0].frame, ["a"]))
    following = frames.next()
    assert following is not None
    assert following.count == 100
    assert frames.next() is None
    tell(frames.answered(following, list(range(100))))
    assert first[0].answers == [["a"]]
    assert later[7].answers == [[7]]


def test_a_small_message_waits_while_large_ones_are_under_way() -> None:
    frames = Frames()
    large = Caller("large", frames, count=500)
    small = Caller("small", frames)
    assert large.frame is not None
    assert small.frame is None
    tell(frames.answered(large.frame, list(range(500))))
    assert frames.next() is not None


def test_a_call_gets_the_results_of_its_own_tasks() -> None:
    frames = Frames()
    held = [Caller(str(i), frames) for i in range(3)]
    many, one = Caller("many", frames, count=3), Caller("one", frames)
    assert held[0].frame is not None
    frames.answered(held[0].frame, ["x"])
    frame = frames.next()
    assert frame is not None
    tell(frames.answered(frame, ["a", "b", "c", "d"]))
    assert many.answers == [["a", "b", "c"]]
    assert one.answers == [["d"]]


def test_a_message_that_is_denied_after_a_lost_answer_is_not_sent_again() -> None:
    frames, frame, callers = together("one", "two")
    with Client() as client:
        attempts = Attempts(client._core.calls, ENQUEUE_MANY, float("inf"), None)
        way = client._core.connection.way()
        attempts.after(Unavailable("cut"), way)
        with pytest.raises(PermissionDenied, match="the outcome is unknown") as denied:
            attempts.after(PermissionDenied("ann lacks the right enqueue"), way)
    tell(frames.refused(frame, denied.value))
    assert [[type(answer) for answer in caller.answers] for caller in callers] == [[PermissionDenied]] * 2
    assert frames.next() is None


def test_of_a_refused_message_each_call_is_sent_alone() -> None:
    frames, frame, callers = together("good", "bad", "other")
    tell(frames.refused(frame, InvalidArgument("tasks[1].priority: must be 0 to 9", field="tasks[1].priority")))
    assert [caller.answers for caller in callers] == [[], [], []]
    alone = [frames.next() for _ in callers]
    assert [each.count for each in alone if each] == [1, 1, 1]
    assert alone[0] and alone[1] and alone[2]  # noqa: PT018
    tell(frames.answered(alone[0], ["a"]))
    tell(frames.refused(alone[1], InvalidArgument("tasks[0].priority: must be 0 to 9", field="tasks[0].priority")))
    tell(frames.answered(alone[2], ["c"]))
    assert callers[0].answers == [["a"]]
    error = callers[1].answers[0]
    assert (str(error), error.field) == ("priority: must be 0 to 9", "priority")
    assert callers[2].answers == [["c"]]
    assert frames.bytes == 0


def test_a_message_with_a_bad_token_is_not_sent_again() -> None:
    frames, frame, callers = together("a", "b")
    tell(frames.refused(frame, Unauthenticated("the token is unknown")))
    assert [caller.answers[0].code for caller in callers] == ["UNAUTHENTICATED"] * 2
    assert frames.next() is None


def test_a_message_whose_fate_nobody_knows_is_not_sent_under_another_id() -> None:
    frames, frame, callers = together("a", "b")
    error = Unavailable("broker unavailable")
    tell(frames.refused(frame, error))
    assert [str(caller.answers[0]) for caller in callers] == [str(error)] * 2
    assert callers[0].answers[0] is not callers[1].answers[0]
    assert frames.next() is None


def test_a_caller_whose_time_is_up_leaves_the_others_in_the_message() -> None:
    frames = Frames()
    held = [Caller(str(i), frames) for i in range(3)]
    hasty, patient = Caller("hasty", frames, deadline=1.0), Caller("patient", frames, deadline=30.0)
    for each in held:
        assert each.frame is not None
        frames.answered(each.frame, ["x"])
    frame = frames.next()
    assert frame is not None
    assert frame.deadline == 1.0
    error = DeadlineExceeded("no answer")
    tell(frames.overdue(frame, 1.0, error))
    assert (hasty.answers, patient.answers, frame.deadline) == ([error], [], 30.0)
    tell(frames.answered(frame, ["a", "b"]))
    assert (hasty.answers, patient.answers) == ([error], [["b"]])


def test_messages_are_closed_before_they_are_too_large() -> None:
    frames = Frames()
    held = [Caller(str(i), frames) for i in range(3)]
    for _ in range(5):
        Caller("large", frames, size=400_000)
    sizes = []
    for each in held:
        assert each.frame is not None
        frames.answered(each.frame, ["x"])
        frame = frames.next()
        assert frame is not None
        sizes.append(frame.size)
    assert sizes == [800_000, 800_000, 400_000]


def together(*names: str) -> tuple[Frames, Frame, list[Caller]]:
    """Callers whose tasks travel in one message."""
    frames = Frames()
    held = [Caller(str(i), frames) for i in range(3)]
    callers = [Caller(name, frames) for name in names]
    for each in held:
        assert each.frame is not None
        frames.answered(each.frame, ["x"])
    frame = frames.next()
    assert frame is not None
    return frames, frame, callers
