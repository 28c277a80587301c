"""A checkpoint stores the follow-up tasks before it. tests/languages/cases/defaults.yaml has the shared rules."""

from __future__ import annotations

import contextvars
import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import penstock
from penstock import Context, Handlers, Worker, default_client, errors
from penstock._outcome import Limits, Outcome
from penstock._worker.checkpoint import Checkpoint
from penstock.testing import FakeContext, TestQueue
from test_worker_core import frame, make, start
from worker_support import PATIENCE, death_of

with_broker = pytest.mark.usefixtures("penstock_broker")


def export(context: Context, crash: bool) -> None:
    for page in range(context.read_checkpoint(int, 0), 5):
        context.enqueue("invoices", f"page{page}", delay=3_600)
        if page == 2 * context.attempt:
            if crash:
                os._exit(1)
            raise penstock.Retry(delay=0)
        context.save_checkpoint(page + 1)


@with_broker
@pytest.mark.parametrize("crash", [False, True])
def test_a_child_process_keeps_the_follow_ups_of_its_checkpoint(crash: bool) -> None:
    worker = Worker(queues=["q"])
    task = worker.task("export", processes=True, initial_backoff=0.001)(export)
    with worker:
        task.enqueue(crash).wait(PATIENCE)
    assert sorted(each.type for each in default_client().list("invoices")) == [f"page{page}" for page in range(5)]


@with_broker
def test_a_follow_up_before_the_checkpoint_is_read_is_not_repeated() -> None:
    worker = Worker(queues=["q"])

    @worker.task("export")
    def export(context: Context) -> None:
        context.enqueue("invoices", "start")
        context.enqueue("invoices", "keyed", key=f"attempt-{context.attempt}")
        resumed = context.read_checkpoint(bool, False)
        context.enqueue("invoices", "page")
        context.save_checkpoint(True)
        if not resumed:
            raise penstock.Retry(delay=0)

    with worker:
        export.enqueue().wait(PATIENCE)
    types = sorted(each.type for each in default_client().list("invoices"))
    assert types == ["keyed", "keyed", "page", "page", "start"]


def test_the_test_queue_keeps_the_follow_ups_of_a_checkpoint() -> None:
    handlers, pages = Handlers("q"), list[str]()
    task = handlers.task("export")(export)
    for page in range(5):
        handlers.task(f"page{page}")(lambda: pages.append(getattr(penstock.current_task(), "type", "")))
    with TestQueue(handlers) as tasks:
        task.enqueue(False)
        tasks.run_until_idle()
        tasks.advance(3_600)
        tasks.run_until_idle()
    assert pages == [f"page{page}" for page in range(5)]


def test_a_frame_has_only_the_follow_ups_before_the_checkpoint() -> None:
    core, specs = make(), [penstock.NewTask("q", "before").write()]
    run = start(core, "a")
    core.on_checkpoint(run, Checkpoint(b"1", specs, 1, len(specs[0])))
    specs.append(penstock.NewTask("q", "after").write())
    core.on_finish(run, Outcome("retry"), 1.0)
    assert [each.type for each in frame(core).progress_reports[0].follow_ups] == ["before"]


def test_a_checkpoint_and_its_follow_ups_must_fit_in_one_message() -> None:
    checkpoint = Checkpoint(b"1", [bytes(200_000)], 1, 200_000)
    checkpoint.check(Limits())
    with pytest.raises(errors.InvalidArgument, match="follow-up"):
        checkpoint.check(Limits(message=128 << 10))


def test_a_checkpoint_after_a_step_refuses_new_follow_ups() -> None:
    context = FakeContext()
    context.enqueue("q", "stored")
    context.save_checkpoint(1)
    context.step.run("a", int)
    context.save_checkpoint(2)
    context.enqueue("q", "replayed")
    with pytest.raises(errors.FailedPrecondition, match="after the last checkpoint"):
        context.save_checkpoint(3)
    assert context.saved == [1, 2]


@with_broker
def test_a_follow_up_from_a_thread_pool_in_a_step_is_refused() -> None:
    worker = Worker(queues=["q"])

    @worker.task
    def fan_out(context: Context) -> None:
        def body() -> None:
            with ThreadPoolExecutor() as pool:
                pool.submit(context.enqueue, "mail", "send")

        context.step.run("send", body)

    with worker:
        assert "copy_context" in death_of(fan_out.enqueue())[1]


@with_broker
def test_a_thread_with_the_handlers_context_enqueues_during_a_step() -> None:
    worker, in_body = Worker(queues=["q"]), threading.Event()

    @worker.task
    def fan_out(context: Context) -> None:
        def notify() -> None:
            assert in_body.wait(PATIENCE)
            context.enqueue("mail", "send")

        def body() -> None:
            in_body.set()
            notified.result()

        with ThreadPoolExecutor() as pool:
            notified = pool.submit(contextvars.copy_context().run, notify)
            context.step.run("wait", body)

    with worker:
        fan_out.enqueue().wait(PATIENCE)
    assert [each.type for each in default_client().list("mail")] == ["send"]
