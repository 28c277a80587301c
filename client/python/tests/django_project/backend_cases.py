"""The backend of Django's Tasks framework, against a real broker."""

import asyncio
import datetime
import json
from collections.abc import Iterator
from contextlib import nullcontext
from typing import Any

import pytest
from django.db.transaction import atomic, set_rollback
from django.tasks import signals
from django.tasks.exceptions import TaskResultDoesNotExist
from django.utils import timezone

import penstock
from notes.tasks.framework import add, add_async, by_number, not_json, parse, third_time
from penstock.django import enqueue_immediately, project
from penstock.testing import TestBroker, TestQueue

pytestmark = pytest.mark.usefixtures("penstock_broker")


@pytest.fixture
def statuses() -> Iterator[list[str]]:
    seen = []

    def receive(task_result: Any, **_: Any) -> None:
        seen.append(task_result.status)

    all_signals = (signals.task_enqueued, signals.task_started, signals.task_finished)
    for signal in all_signals:
        signal.connect(receive)
    yield seen
    for signal in all_signals:
        signal.disconnect(receive)


def finish(result: Any) -> Any:
    with penstock.Worker(project):
        penstock.default_client().wait_task(result.id, 120)
    result.refresh()
    return result


@pytest.mark.parametrize("task", [add, add_async])
def test_a_result_has_the_whole_call(task: Any, statuses: list[str]) -> None:
    task = task.using(queue_name="urgent", priority=42)
    enqueued = finish(asyncio.run(task.aenqueue(1, b=2)))
    result = asyncio.run(task.aget_result(enqueued.id))
    assert (result.task, result.args, result.kwargs) == (task, [1], {"b": 2})
    assert (result.return_value, result.attempts, result.errors) == (3, 1, [])
    assert all([result.enqueued_at, result.started_at, result.last_attempted_at, result.finished_at])
    assert statuses == ["READY", "RUNNING", "SUCCESSFUL"]


def test_none_is_a_return_value() -> None:
    assert finish(parse.enqueue("null")).return_value is None


def test_a_failure_is_final_by_default(statuses: list[str]) -> None:
    result = finish(parse.enqueue("{"))
    assert [error.exception_class for error in result.errors] == [json.JSONDecodeError]
    assert "in parse" in result.errors[0].traceback
    assert statuses == ["READY", "RUNNING", "FAILED"]


def test_options_enable_retries(statuses: list[str]) -> None:
    result = finish(third_time.enqueue())
    assert (result.return_value, result.attempts) == (result.id, 3)
    assert [error.exception_class for error in result.errors] == [OSError, OSError]
    assert statuses == ["READY", "RUNNING", "RUNNING", "RUNNING", "SUCCESSFUL"]


def test_an_invalid_return_value_does_not_repeat_the_task() -> None:
    result = finish(not_json.enqueue())
    assert (result.status, result.attempts) == ("FAILED", 1)


@pytest.mark.parametrize("use_tz", [True, False])
def test_run_after(use_tz: bool, settings: Any, penstock_broker: TestBroker) -> None:
    settings.USE_TZ = use_tz
    run_after = timezone.now().replace(microsecond=0) + datetime.timedelta(hours=1)
    result = add.get_result(add.using(run_after=run_after).enqueue(1, 2).id)
    assert (result.status, result.task.run_after) == ("READY", run_after)
    assert result.enqueued_at < run_after
    assert penstock_broker.client().get(result.id).run_time == run_after.astimezone()


def test_priorities_keep_their_sign() -> None:
    ids = [add.using(priority=priority).enqueue(1, 2).id for priority in (-100, -1, 0, 1, 100)]
    assert [penstock.default_client().get(each).priority for each in ids] == [0, 4, 5, 6, 9]


def test_cancelled_and_unknown_tasks() -> None:
    client = penstock.default_client()
    result = add.enqueue(1, 2)
    client.cancel(result.id)
    result.refresh()
    assert (result.status, result.errors[0].exception_class) == ("FAILED", penstock.errors.TaskCancelled)
    client.delete(result.id)
    for unknown in (result.id, "nonsense", client.enqueue("default", "json.loads")):
        with pytest.raises(TaskResultDoesNotExist):
            add.get_result(unknown)


def test_a_test_queue_runs_framework_tasks() -> None:
    with TestQueue(inline=True) as queue:
        assert add_async.get_result(add_async.enqueue(1, 2).id).return_value == 3
        queue.assert_enqueued(add_async.module_path)


@pytest.mark.parametrize("helper", [nullcontext, TestQueue])
@pytest.mark.parametrize(
    "commits",
    [
        pytest.param("real", marks=pytest.mark.django_db(transaction=True)),
        pytest.param("TestCase", marks=pytest.mark.django_db),
    ],
)
def test_an_enqueue_waits_for_the_commit(helper: Any, commits: str, statuses: list[str]) -> None:
    with helper():
        with atomic():
            discarded = add.enqueue(1, 2)
            with enqueue_immediately():
                immediate = add.enqueue(1, 2)
            set_rollback(True)
        with atomic():
            with atomic():
                committed = add.using(queue_name="urgent").enqueue(3, 4)
            committed.refresh()
            assert (committed.status, add.get_result(committed.id).args) == ("READY", [3, 4])
            with atomic():
                undone = add.enqueue(5, 6)
                set_rollback(True)
            with pytest.raises(TaskResultDoesNotExist):
                undone.refresh()
            assert (committed.enqueued_at, statuses) == (None, ["READY"])
        assert (committed.enqueued_at is not None, statuses) == (True, ["READY", "READY"])
        found = add.get_result(committed.id)
        assert (found.id, found.args, found.task.queue_name) == (committed.id, [3, 4], "urgent")
        assert add.get_result(immediate.id).args == add.get_result(add.enqueue(1, 2).id).args
        with pytest.raises(TaskResultDoesNotExist):
            discarded.refresh()


@pytest.mark.django_db
def test_a_task_knows_the_id_that_was_returned_before_the_commit(penstock_queue: TestQueue) -> None:
    with atomic():
        result = third_time.enqueue()
    penstock_queue.run_until_idle()
    result.refresh()
    assert result.return_value == result.id


def test_a_return_value_makes_a_json_round_trip() -> None:
    with TestQueue(inline=True):
        assert by_number.get_result(by_number.enqueue().id).return_value == {"1": "one"}
