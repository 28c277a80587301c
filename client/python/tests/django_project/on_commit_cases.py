"""`enqueue_on_commit` behaves the same with real commits and inside a test's transaction."""

import asyncio
import contextvars
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.core.exceptions import SynchronousOnlyOperation
from django.db.transaction import atomic, on_commit, set_rollback
from harness.ports import reserved_port

import penstock
from notes.models import Note
from notes.tasks.native import read
from penstock import NewTask
from penstock.django import enqueue_immediately, enqueue_on_commit
from penstock.testing import TestBroker, TestQueue

Types = Callable[[], list[str]]
real_commits = pytest.mark.django_db(transaction=True, databases="__all__")


@pytest.fixture(
    params=[
        pytest.param("broker", marks=real_commits),
        pytest.param("queue", marks=real_commits),
        pytest.param("queue", marks=pytest.mark.django_db(databases="__all__")),
    ]
)
def enqueued(request: pytest.FixtureRequest) -> Types:
    helper = request.getfixturevalue(f"penstock_{request.param}")
    if request.param == "queue":
        return lambda: sorted(task.type for task in helper.tasks)
    client = helper.client()
    client.queues.create("q")
    return lambda: sorted(task.type for task in client.list("q"))


def test_only_the_outermost_commit_enqueues(enqueued: Types) -> None:
    enqueue_on_commit(NewTask("q", "at-once"))
    with atomic():
        with atomic():
            enqueue_on_commit(NewTask("q", "kept"))
        with suppress(ValueError), atomic():
            enqueue_on_commit(NewTask("q", "savepoint-rolled-back"))
            raise ValueError
        assert enqueued() == ["at-once"]
    with atomic():
        enqueue_on_commit(NewTask("q", "rolled-back"))
        set_rollback(True)
    assert enqueued() == ["at-once", "kept"]


@pytest.mark.parametrize("rollback", [None, "default", "other"])
def test_every_open_transaction_has_to_commit(enqueued: Types, rollback: str | None) -> None:
    inner = [] if rollback == "default" else ["inner"]
    with atomic("other"):
        with atomic():
            enqueue_on_commit(NewTask("q", "both"))
            enqueue_on_commit(NewTask("q", "inner"), using="default")
            set_rollback(rollback == "default")
        assert enqueued() == inner
        set_rollback(rollback == "other", "other")
    assert enqueued() == (inner if rollback else ["both", "inner"])


@pytest.mark.django_db
def test_payload_and_context_are_those_of_the_call(penstock_queue: TestQueue, monkeypatch: pytest.MonkeyPatch) -> None:
    tenant = contextvars.ContextVar[str]("tenant")
    monkeypatch.setattr("penstock._producer.outgoing._middleware", [])
    penstock.on_enqueue(lambda task: NewTask(task.queue, task.type, task.payload, group=tenant.get()))
    payload = {}
    with atomic():
        for name in "ab":
            payload["name"] = name
            tenant.set(name)
            enqueue_on_commit(NewTask("q", "t", payload))
    penstock_queue.assert_enqueued(NewTask("q", "t", {"name": "a"}, group="a"))


@pytest.mark.django_db
def test_captured_callbacks_do_not_enqueue_twice(
    penstock_queue: TestQueue, django_capture_on_commit_callbacks: Any
) -> None:
    with django_capture_on_commit_callbacks(execute=True), atomic():
        enqueue_on_commit(read.with_args())
    penstock_queue.assert_enqueued(read, count=1)


@atomic
def create_note(task: Any, **options: Any) -> None:
    Note.objects.create()
    enqueue_on_commit(task, **options)


@real_commits
def test_an_invalid_task_rolls_the_transaction_back() -> None:
    with pytest.raises(penstock.errors.InvalidArgument, match="priority"):
        create_note(NewTask("q", "t", priority=10))
    with pytest.raises(TypeError, match="with_args"):
        create_note(read)
    assert not Note.objects.exists()


@real_commits
def test_a_broker_outage_is_raised_or_logged(settings: Any, caplog: pytest.LogCaptureFixture) -> None:
    settings.PENSTOCK = {**settings.PENSTOCK, "FAIL_FAST": True}
    with pytest.raises(penstock.errors.Unavailable):
        create_note(read.with_args())
    create_note(read.with_args(), robust=True)
    assert "enqueue failed after the commit queue=notes type=read" in caplog.text
    assert Note.objects.count() == 2


@real_commits
def test_a_task_keeps_its_own_client() -> None:
    with TestBroker() as broker:
        create_note(read.using(broker.client()).with_args())
        assert len(list(broker.client().list("notes"))) == 1


def test_async_code_is_told_what_to_use() -> None:
    async def view() -> None:
        enqueue_on_commit(read.with_args())

    with pytest.raises(SynchronousOnlyOperation, match="aenqueue"):
        asyncio.run(view())


def test_a_plain_enqueue_in_a_transaction_is_refused(enqueued: Types) -> None:
    client, task, flow = penstock.default_client(), NewTask("q", "refused"), penstock.Workflow("flow")
    flow.call("only", task)
    with atomic("other"):
        for call in client.enqueue, client.submit, client.fetch, lambda _: client.enqueue_many([task]), flow.enqueue:
            with pytest.raises(penstock.errors.FailedPrecondition, match="enqueue_on_commit"):
                call(None if call == flow.enqueue else task)
        with enqueue_immediately():
            client.enqueue("q", "immediately")
        with pytest.raises(penstock.errors.FailedPrecondition):
            read.enqueue()
        set_rollback(True, "other")
    client.enqueue("q", "outside")
    assert enqueued() == ["immediately", "outside"]


def test_an_async_enqueue_in_an_enclosing_transaction_is_refused(enqueued: Types) -> None:
    client, task = penstock.default_client().as_async(), NewTask("q", "refused")
    with atomic("other"):
        for call, arguments in (client.enqueue, task), (client.fetch, task), (client.enqueue_many, [task]):
            with pytest.raises(penstock.errors.FailedPrecondition, match=r"sync_to_async.*enqueue_on_commit"):
                async_to_sync(call)(arguments)
        with pytest.raises(penstock.errors.FailedPrecondition):
            async_to_sync(read.aenqueue)()
        with enqueue_immediately():
            async_to_sync(client.enqueue)("q", "immediately")
        async_to_sync(sync_to_async(enqueue_on_commit))(NewTask("q", "on-commit"))
        assert enqueued() == ["immediately"]
    async_to_sync(client.enqueue)("q", "outside")
    assert enqueued() == ["immediately", "on-commit", "outside"]


def test_an_enqueue_on_an_event_loop_inside_a_transaction_is_refused(enqueued: Types) -> None:
    client, task = penstock.default_client().as_async(), NewTask("q", "refused")
    with atomic("other"):
        for call in read.aenqueue(), client.enqueue_many([task]), client.fetch(task):
            with pytest.raises(penstock.errors.FailedPrecondition, match=r"outside the event loop.*enqueue_on_commit"):
                asyncio.run(call)
        with enqueue_immediately():
            asyncio.run(client.enqueue("q", "immediately"))
    asyncio.run(client.enqueue("q", "outside"))
    assert enqueued() == ["immediately", "outside"]


def test_a_busy_enclosing_thread_does_not_hold_an_enqueue_beyond_its_timeout(penstock_queue: TestQueue) -> None:
    async def view() -> None:
        release = threading.Event()
        busy = asyncio.create_task(sync_to_async(release.wait)())
        await asyncio.sleep(0)
        try:
            await penstock.default_client().as_async().enqueue("q", "t", timeout=0.01)
        finally:
            release.set()
            await busy

    with pytest.raises(penstock.errors.DeadlineExceeded, match="async_to_sync"):
        async_to_sync(view)()
    assert not penstock_queue.tasks


@real_commits
def test_a_failed_enqueue_skips_no_later_callback(penstock_broker: TestBroker, monkeypatch: Any, caplog: Any) -> None:
    monkeypatch.setattr("penstock.django._on_commit._TIMEOUT_IN_OUTAGE", 30)
    calls = []

    @atomic
    def view() -> None:
        for client in down, penstock_broker.client(), down:
            enqueue_on_commit(read.using(client).with_args())
        with atomic():
            set_rollback(True)  # replaces Django's list of callbacks
        on_commit(lambda: calls.append("last"))

    with reserved_port() as refusing:
        down = penstock.Client(f"127.0.0.1:{refusing}", fail_fast=True)
        with down, pytest.raises(penstock.errors.Unavailable):
            view()
    assert (len(list(penstock_broker.client().list("notes"))), calls) == (1, ["last"])
    assert caplog.text.count("enqueue failed after the commit") == 2
    create_note(read.with_args())  # the next commit does not inherit the error


@real_commits
def test_a_failed_callback_skips_no_later_task(penstock_broker: TestBroker) -> None:
    @atomic
    def view() -> None:
        enqueue_on_commit(read.with_args())
        on_commit(lambda: 1 / 0)
        enqueue_on_commit(read.with_args())

    with pytest.raises(ZeroDivisionError):
        view()
    assert len(list(penstock_broker.client().list("notes"))) == 2
