"""tests/languages/cases/call.yaml covers the JSON mapping, permissions, retries and leader routing."""

from __future__ import annotations

import asyncio
from datetime import timedelta
from types import MappingProxyType
from typing import Any

import pytest

from penstock import Client, errors
from penstock.testing import TestBroker


def test_both_clients_accept_python_values(penstock_broker: TestBroker) -> None:
    client = penstock_broker.client()
    assert client.call("AdminService.ListQueues") == {}
    task = MappingProxyType({"queue": "mail", "type": "t", "tags": ("a",), "runTimeout": "90s", "key": None})
    result = client.call("TaskService.Enqueue", {"task": task})["result"]
    spec = asyncio.run(client.as_async().call("TaskService.GetTask", result))["task"]["spec"]
    assert (spec["tags"], spec["runTimeout"]) == (["a"], "90s")


@pytest.mark.parametrize(
    ("method", "body", "field"),
    [
        ("AdminService.Missing", {}, "method"),
        ("TaskService.WatchTask", {}, "method"),
        ("TaskService.Enqueue", "{}", "request"),
        ("TaskService.Enqueue", {"requestId": "a", "request_id": "b"}, "request_id"),
        ("TaskService.Enqueue", {"task": {"payload": b"abcd"}}, "task.payload"),
        ("TaskService.Enqueue", {"task": {"tags": "a"}}, "task.tags"),
        ("TaskService.EnqueueMany", {"tasks": [{}, {"delay": timedelta(1)}]}, "tasks[1].delay"),
        ("TaskService.ListTasks", {"filter": {"states": [1.5]}}, "filter.states[0]"),
    ],
)
def test_an_invalid_call_names_its_field(refusing_endpoint: str, method: str, body: Any, field: str) -> None:
    with Client(refusing_endpoint, fail_fast=True) as client, pytest.raises(errors.InvalidArgument) as raised:
        client.call(method, body)
    assert raised.value.field == field


def test_generic_call_waits_for_an_unreachable_broker(refusing_endpoint: str) -> None:
    with Client(refusing_endpoint, timeout=0.3) as client:
        with pytest.raises(errors.DeadlineExceeded):
            client.call("AdminService.PauseQueue")
        with pytest.raises(errors.DeadlineExceeded):
            asyncio.run(client.as_async().call("AdminService.PauseQueue"))


def test_generic_call_with_fail_fast_raises_unavailable(refusing_endpoint: str) -> None:
    with Client(refusing_endpoint, fail_fast=True) as client, pytest.raises(errors.Unavailable) as raised:
        client.call("AdminService.PauseQueue")
    assert raised.type is errors.Unavailable


def test_admin_wrappers_wait_for_an_unreachable_broker(refusing_endpoint: str) -> None:
    with Client(refusing_endpoint, timeout=0.05) as client:
        for call in (client.queues.create, client.queues.delete, client.schedules.run, client.throttles.delete):
            with pytest.raises(errors.DeadlineExceeded):
                call("mail")


def test_generic_call_explains_an_unserved_method(penstock_broker: TestBroker) -> None:
    with pytest.raises(errors.Unimplemented, match="does not serve this method"):
        penstock_broker.client().call("DevService.StopBroker")
