"""Options that would silently do something else than they suggest are refused."""

from __future__ import annotations

import datetime
from collections.abc import Callable
from typing import Any

import pytest

import penstock
from penstock import Client, Handlers, NewTask, Workflow, default_client, errors
from penstock.testing import FakeContext, TestQueue

report = Handlers("q").task("report")(lambda: None)
TIMEOUT: dict[str, Any] = {"timeout": 7200}


def test_a_definition_with_parameters_cannot_have_a_cache_key() -> None:
    Handlers("q").task("rates", cache={"ttl": 1, "key": "k"})(lambda: None)
    Handlers("q").task("profile", cache={"ttl": 1})(lambda user: user).options(cache={"key": "k"})
    with pytest.raises(errors.InvalidArgument, match=r"cache.key: .*options\(cache="):
        Handlers("q").task("profile", cache={"ttl": 1, "key": "k"})(lambda user: user)


@pytest.mark.parametrize(
    "describe",
    [
        lambda: Handlers("q").task("t", **TIMEOUT)(lambda: None),
        lambda: report.options(**TIMEOUT),
        lambda: NewTask("q", "t", **TIMEOUT),
        lambda: FakeContext().enqueue("q", "t", **TIMEOUT),
        lambda: FakeContext().enqueue(report.with_args(), **TIMEOUT),
        lambda: Workflow("flow").build(**TIMEOUT),
    ],
)
def test_timeout_does_not_describe_a_task(describe: Callable[[], object]) -> None:
    with pytest.raises(TypeError, match="did you mean 'run_timeout'"):
        describe()


def test_timeout_limits_a_call(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "penstock._producer.outgoing._middleware", [lambda task: NewTask(task.queue, task.type, **task.options)]
    )
    flow = Workflow("flow")
    flow.add(report)
    with Client(timeout=86_400) as client:
        for call in (
            lambda: client.enqueue("q", "t", timeout=0.01),
            lambda: client.submit(report.with_args(), timeout=0.01).result(),
            lambda: flow.enqueue(timeout=0.01),
        ):
            with pytest.raises(errors.DeadlineExceeded):
                call()


def test_a_zero_time_does_not_expire_a_task(penstock_queue: TestQueue) -> None:
    with pytest.raises(errors.InvalidArgument, match="expire_time"):
        default_client().enqueue("q", "t", expire_time=datetime.datetime.fromtimestamp(0, datetime.UTC))


@pytest.mark.parametrize("action", ["cancel", "delete", "retry"])
@pytest.mark.parametrize("filter", [{"group": ""}, {"type": None}, {"states": []}, {"end_create_time": None}])
def test_an_empty_condition_does_not_widen_a_bulk_job(action: Any, filter: dict[str, Any]) -> None:
    with penstock.Client(fail_fast=True) as client, pytest.raises(errors.InvalidArgument) as raised:
        client.bulk.start(action, "q", **filter)
    assert [raised.value.field] == list(filter)
