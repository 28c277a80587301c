"""What a worker decides, without threads, clock or network."""

from __future__ import annotations

import random
from typing import Any

import pytest

from penstock._outcome import Kind, Outcome
from penstock._proto import worker_service_pb2 as pb
from penstock._worker.checkpoint import Checkpoint
from penstock._worker.worker_core import CoreOptions, Run, WorkerCore


def make(**options: Any) -> WorkerCore:
    core = WorkerCore(CoreOptions(**{"concurrency": 2, "prefetch": 0, "prefetch_most": 0, **options}))
    core.on_welcome(False, 30.0, [], [], 0.0)
    return core


def frame(core: WorkerCore, now: float = 0.0, **options: Any) -> pb.WorkRequest:
    return pb.WorkRequest.FromString(core.build_frame(now, **options))


def deliver(core: WorkerCore, task: str, now: float = 0.0, token: int = 1, type: str = "t", timeout: int = 0) -> Run:
    delivery = pb.Delivery(task_id=task, fencing_token=token)
    delivery.spec.type = type
    delivery.run_timeout.seconds = timeout
    run = Run(delivery)
    core.on_delivery(run, now)
    return run


def start(core: WorkerCore, task: str, now: float = 0.0, **options: Any) -> Run:
    run = deliver(core, task, now, **options)
    assert core.on_start(run, now)
    return run


def outcomes(request: pb.WorkRequest) -> dict[str, str | None]:
    return {each.task_id: each.WhichOneof("outcome") for each in request.outcomes}


def test_a_slot_comes_before_credit() -> None:
    core = make(concurrency=2, prefetch=1, prefetch_most=1)
    assert frame(core).credit == 3
    assert not core.wants_frame(0.0)
    run = start(core, "a")
    assert frame(core).credit == 0
    core.on_finish(run, Outcome("done"), 0.1)
    assert frame(core).credit == 1


def test_a_limited_type_gets_credit_of_its_own() -> None:
    core = make(type_limits={"t": 1})
    assert [(each.type, each.credit) for each in frame(core).type_credits] == [("t", 1)]
    run = start(core, "a")
    assert not frame(core).type_credits
    core.on_finish(run, Outcome("done"), 0.1)
    assert [(each.type, each.credit) for each in frame(core).type_credits] == [("t", 1)]


def test_the_lease_is_renewed_after_a_third_of_it() -> None:
    core = make()
    frame(core)
    assert core.next_time(0.0) == 10.0
    assert not core.wants_frame(9.9)
    assert core.wants_frame(10.0)


def test_a_start_is_told_at_once_until_tasks_are_short() -> None:
    core = make(concurrency=100)
    frame(core)
    for i in range(16):
        run = start(core, str(i), now=i)
        assert not core.starts_may_wait
        assert core.wants_frame(i)
        core.on_finish(run, Outcome("done"), i + 0.001)
        frame(core, i)
    start(core, "long", now=20)
    assert core.starts_may_wait
    assert not core.wants_frame(20.05)
    assert [each.task_id for each in frame(core, 20.1).starts] == ["long"]


def test_a_slow_start_frame_does_not_make_a_run_long() -> None:
    core = make()
    for i in range(16):
        run = start(core, str(i), now=i)
        frame(core, i)
        run.entered = i + 0.5
        core.on_finish(run, Outcome("done"), i + 0.501)
    assert core.starts_may_wait


def test_outcomes_are_repeated_until_they_are_acknowledged() -> None:
    core = make()
    runs = [start(core, name) for name in "ab"]
    core.on_finish(runs[0], Outcome("done", result=b"1", content_type="text/plain"), 0.5)
    first = frame(core)
    assert (first.frame_number, outcomes(first)) == (1, {"a": "completed"})
    assert first.outcomes[0].completed.result == b"1"
    assert first.outcomes[0].run_duration.nanos == 500_000_000
    core.on_finish(runs[1], Outcome("retry", message="no"), 0.5)
    assert frame(core).frame_number == 2
    core.on_acknowledged(1)
    core.on_disconnected()
    assert core.held() == [("b", 1, True)]
    core.on_welcome(True, 30.0, [], [], 1.0)
    again = frame(core, 1.0)
    assert (again.frame_number, outcomes(again)) == (3, {"b": "failed"})
    core.on_acknowledged(3)
    assert core.idle


def test_what_a_new_session_does_not_hold_is_cancelled_and_forgotten() -> None:
    core = make()
    running, ended = start(core, "a"), start(core, "b")
    core.on_finish(ended, Outcome("done"), 0.1)
    core.on_disconnected()
    assert core.on_welcome(False, 30.0, [], [], 1.0) == [(running, "lease_lost")]
    assert not frame(core, 1.0).outcomes
    core.on_finish(running, Outcome("done"), 2.0)
    assert not frame(core, 2.0).outcomes
    assert core.running == 0


def test_only_lost_tasks_of_a_resumed_session_are_cancelled() -> None:
    core = make()
    lost, kept = start(core, "a"), start(core, "b")
    assert core.on_welcome(True, 30.0, ["a"], ["b"], 1.0) == [(lost, "lease_lost"), (kept, "cancelled")]


def test_a_task_that_comes_again_was_taken_from_us() -> None:
    core = make()
    old = start(core, "a", token=1)
    new = Run(pb.Delivery(task_id="a", fencing_token=2))
    assert core.on_delivery(new, 0.0) == (True, [(old, "lease_lost")])
    core.on_start(new, 0.0)
    core.on_finish(old, Outcome("done"), 0.1)
    core.on_finish(new, Outcome("done"), 0.2)
    assert [each.fencing_token for each in frame(core).outcomes] == [2]


def test_an_attempt_whose_time_is_up_has_failed_and_its_handler_keeps_the_slot() -> None:
    core = make(concurrency=1, hand_back=False)
    frame(core)
    run = start(core, "a", timeout=5)
    frame(core)
    assert core.next_time(0.0) == 5.0
    assert core.on_time(4.9) == []
    assert core.on_time(5.0) == [(run, "timeout")]
    told = frame(core, 5.0)
    assert (told.outcomes[0].failed.error.type, list(told.stuck_task_ids), told.credit) == ("timeout", ["a"], 0)
    core.on_finish(run, Outcome("done"), 6.0)
    told = frame(core, 6.0)
    assert (told.stuck_changed, list(told.stuck_task_ids), told.credit) == (True, [], 1)


@pytest.mark.parametrize("kind", ["cancelled", "done"])
def test_with_a_grace_an_attempt_fails_when_its_handler_has_ended(kind: Kind) -> None:
    core = make(end_graces={"t": 2.0})
    frame(core)
    run = start(core, "a", timeout=5)
    frame(core)
    assert core.on_time(5.0) == [(run, "timeout")]
    assert not frame(core, 5.0).outcomes
    core.on_finish(run, Outcome(kind), 5.5)
    assert frame(core, 5.5).outcomes[0].failed.error.type == "timeout"


def test_a_checkpoint_goes_before_the_outcome_and_again_after_a_cut() -> None:
    core = make()
    run = start(core, "a")
    core.on_progress(run, 50, "half")
    core.on_checkpoint(run, Checkpoint(b"7"))
    core.on_finish(run, Outcome("retry"), 1.0)
    for _ in range(2):
        told = frame(core)
        assert [each.checkpoint for each in told.progress_reports] == [b"7"]
        assert outcomes(told) == {"a": "failed"}
        core.on_welcome(True, 30.0, [], [], 1.0)


def test_a_suspension_keeps_the_pending_progress() -> None:
    core = make()
    run = start(core, "a")
    core.on_progress(run, 50, "half")
    core.on_finish(run, Outcome("snooze", steps=["nap"]), 1.0)
    assert [each.text for each in frame(core).progress_reports] == ["half"]


def test_the_last_progress_goes_with_the_outcome() -> None:
    core = make()
    run = start(core, "a")
    core.on_progress(run, 50, "half")
    core.on_finish(run, Outcome("done"), 1.0)
    request = frame(core)
    assert ([report.text for report in request.progress_reports], len(request.outcomes)) == (["half"], 1)


def test_words_that_do_not_fit_go_first_and_outcomes_wait() -> None:
    core = make()
    run = start(core, "a")
    for i in range(10):
        core.on_log(run, i, "x" * 1_000)
    core.on_finish(run, Outcome("done"), 1.0)
    first, second, third = (frame(core, size_max=5_000) for _ in range(3))
    assert [sum(len(each.lines) for each in told.log_reports) for told in (first, second, third)] == [4, 4, 2]
    assert [outcomes(told) for told in (first, second, third)] == [{}, {}, {"a": "completed"}]


def test_tasks_that_wait_for_long_go_back() -> None:
    core = make(concurrency=1, prefetch=1, prefetch_most=100)
    start(core, "long")
    for name in "abc":
        deliver(core, name)
    frame(core)
    assert core.next_time(0.0) == 1.0
    core.on_time(1.0)
    assert outcomes(frame(core, 1.0)) == dict.fromkeys("abc", "released")
    deliver(core, "a", 1.1)  # on credit from before
    told = frame(core, 1.1)
    assert (outcomes(told), told.credit) == ({"a": "released"}, 0)


def test_draining_hands_back_what_waits_and_finishes_what_runs() -> None:
    core = make()
    run, waiting = start(core, "a"), deliver(core, "b")
    core.drain()
    told = frame(core)
    assert (told.draining, told.credit, outcomes(told)) == (True, 0, {"b": "released"})
    assert not core.on_start(waiting, 0.0)
    late = Run(pb.Delivery(task_id="c", fencing_token=1))
    assert core.on_delivery(late, 0.0) == (False, [])
    core.on_finish(run, Outcome("done"), 1.0)
    assert outcomes(frame(core)) == {"c": "released", "a": "completed"}
    core.on_acknowledged(2)
    assert core.idle


def test_what_does_not_end_is_handed_back_as_if_it_had_never_run() -> None:
    core = make()
    run = start(core, "a")
    core.drain()
    assert core.running_tasks() == [(run, "shutdown")]
    core.hand_back_running()
    told = frame(core).outcomes[0]
    assert (told.WhichOneof("outcome"), told.HasField("run_duration")) == ("released", False)


def test_a_waiting_task_that_is_cancelled_never_starts() -> None:
    core = make()
    run = deliver(core, "a")
    assert core.on_cancelled("a") == []
    assert not core.on_start(run, 0.0)
    assert outcomes(frame(core)) == {"a": "cancelled"}


def test_a_result_that_is_too_large_says_so() -> None:
    core = make()
    run = start(core, "a")
    core.on_finish(run, Outcome("done", result=b"x" * (1 << 20) + b"x"), 1.0)
    assert "1,048,577 bytes" in frame(core).outcomes[0].failed.error.message


def test_errors_are_cut_in_their_middle_where_a_letter_ends() -> None:
    core = make()
    run = start(core, "a")
    core.on_finish(run, Outcome("retry", message="ß" * 20_000, detail="trace"), 1.0)
    error = frame(core).outcomes[0].failed.error
    assert len((error.message + error.detail).encode()) <= 16_384
    assert "\n[...]\n" in error.message
    assert error.message.endswith("ß")


def test_a_task_that_waits_for_its_batch_in_a_free_slot_stays() -> None:
    core = make(batch_waits={"t": 5.0})
    deliver(core, "a")
    core.on_time(9.0)
    assert not frame(core, 9.0).outcomes


def test_stuck_slots_are_replaced_up_to_the_limit() -> None:
    core = make(concurrency=1, max_stuck=1)
    frame(core)
    start(core, "a", timeout=5)
    core.on_time(5.0)
    core.on_time(6.0)
    told = frame(core, 6.0)
    assert (told.credit, told.draining) == (1, False)
    start(core, "a", 6.0, token=2, timeout=5)
    core.on_stale("a", 2)  # a handler can also hang after losing its lease
    core.on_time(11.0)
    assert not core.too_many_stuck
    core.on_time(12.0)
    told = frame(core, 12.0)
    assert (list(told.stuck_task_ids), told.credit, told.draining) == (["a", "a"], 0, True)


def test_an_announced_start_waits_for_an_acknowledgement_on_the_current_stream() -> None:
    core = make()
    run = deliver(core, "a")
    core.announce(run)
    for number in (1, 2):
        core.on_welcome(True, 30.0, [], [], 0.0)
        told = frame(core)
        assert (told.frame_number, len(told.starts)) == (number, 1)
        assert core.wants_frame(0.0)
        assert core.build_frame(0.0) == b""
        assert not core.wants_frame(0.0)
        core.on_acknowledged(number - 1)
        assert core.awaits_broker(run)
    core.on_acknowledged(2)
    assert not core.awaits_broker(run)


@pytest.mark.parametrize("seed", range(5))
def test_every_outcome_arrives_within_the_message_limit(seed: int) -> None:
    rng, core, limit = random.Random(seed), make(concurrency=100), 150_000
    core.limits.error_text = 1 << 20
    expected = {}
    for task in map(str, range(30)):
        run, size = start(core, task), rng.choice([0, 60_000, limit - 300, limit, 3 * limit])
        core.on_checkpoint(run, Checkpoint(bytes(rng.randrange(2 * limit))))
        for _ in range(rng.randrange(20)):
            core.on_log(run, 0.0, "語" * 1_300)
        fails = rng.random() < 0.5
        core.on_finish(run, Outcome("retry", message="x" * size) if fails else Outcome("done", result=bytes(size)), 1.0)
        expected[task] = "failed" if fails or size >= limit else "completed"
    core.limits.message = limit
    arrived: dict[str, str | None] = {}
    for _ in range(300):
        told = frame(core)
        assert told.ByteSize() <= limit
        assert not arrived.keys() & {each.task_id for each in told.log_reports}
        assert not arrived.keys() & {each.task_id for each in told.progress_reports}
        arrived |= outcomes(told)
        core.on_acknowledged(told.frame_number)
    assert arrived == expected
