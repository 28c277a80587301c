"""Which tasks start next, alone or as a batch."""

from __future__ import annotations

from penstock._proto import worker_service_pb2 as pb
from penstock._worker.run_queue import RunQueue
from penstock._worker.worker_core import Run


def run(name: str, type: str = "single") -> Run:
    delivery = pb.Delivery(task_id=name)
    delivery.spec.type = type
    return Run(delivery)


def take(queue: RunQueue, free: int, now: float) -> str:
    return "".join(each.id for each in queue.take(free, now))


def test_single_tasks_start_in_their_order() -> None:
    queue = RunQueue({})
    for name in "ab":
        queue.add(run(name), 0.0)
    assert [take(queue, 1, 0.0), take(queue, 0, 0.0), take(queue, 1, 0.0), take(queue, 1, 0.0)] == ["a", "", "b", ""]


def test_a_full_batch_starts_at_once_and_another_after_its_wait() -> None:
    queue = RunQueue({"batch": (2, 1.0)})
    for name in "abc":
        queue.add(run(name, "batch"), 0.0)
    assert take(queue, 10, 0.0) == "ab"
    assert take(queue, 10, 0.9) == ""
    assert queue.next_due(0.9) == 1.0
    assert take(queue, 10, 1.0) == "c"


def test_a_batch_waits_for_slots_and_those_behind_it_wait_too() -> None:
    queue = RunQueue({"batch": (3, 1.0)})
    for name in "abc":
        queue.add(run(name, "batch"), 0.0)
    queue.add(run("d"), 0.0)
    assert take(queue, 2, 0.0) == ""
    assert queue.next_due(0.0) == 2.0
    assert take(queue, 2, 2.0) == "ab"
    assert take(queue, 1, 2.0) == "c"
    assert take(queue, 1, 2.0) == "d"


def test_single_tasks_pass_a_batch_that_is_not_due() -> None:
    queue = RunQueue({"batch": (3, 1.0)})
    queue.add(run("a", "batch"), 0.0)
    queue.add(run("b"), 0.0)
    assert take(queue, 5, 0.0) == "b"
