"""Lookup by unique key, and step values. The shared rules are in tests/languages/cases/lookup.yaml."""

from __future__ import annotations

import asyncio
import dataclasses
from datetime import date
from typing import Any, assert_type

import pytest

from penstock import Context, Handlers, Worker, default_client, errors
from penstock.testing import TestBroker, TestQueue

tasks = Handlers(queue="orders")


@tasks.task
def deliver_order(context: Context, day: int) -> date:
    return context.step.run("plan", plan, day)


def plan(day: int) -> date:
    return date(2027, 1, day)


@tasks.task
async def current_loop() -> int:
    return id(asyncio.get_running_loop())


@tasks.task
def invoice(context: Context) -> str:
    context.enqueue(deliver_order.options(unique_key="inherited").with_args(1))
    context.enqueue(deliver_order.options(unique_key="own", group="other", tags=["own"]).with_args(1))
    return context.group


def check_types_and_groups() -> None:
    client = default_client()
    ids = {group: invoice.options(unique_key="k", group=group, tags=["t"]).enqueue() for group in ("", "acme")}
    delivery = deliver_order.options(unique_key="k").enqueue(3)
    assert deliver_order.wait_by_key("k") == plan(3)
    assert [invoice.wait_by_key("k", group=group) for group in ids] == ["", "acme"]
    assert client.get_by_key("orders", "k", task_type=invoice.type, group="").id == ids[""]
    with pytest.raises(errors.FailedPrecondition):
        invoice.wait_by_key("k")
    delivery._type = invoice.type
    with pytest.raises(errors.FailedPrecondition):
        delivery.wait()
    assert client.get_by_key("orders", "inherited", group="acme").tags == ["t"]
    assert client.get_by_key("orders", "own", group="other").tags == ["own"]


def check_typed_lookup() -> None:
    for day in (1, 2):
        task = deliver_order.options(unique_key="order-1", keep_input=True).enqueue(day)
        assert assert_type(deliver_order.wait_by_key("order-1"), date) == plan(day)
        assert default_client().get_by_key("orders", "order-1").id == task
    assert default_client().wait_by_key("orders", "order-1", 0) == "2027-01-02"
    with pytest.raises(errors.NotFound):
        current_loop.wait_by_key("order-1")
    with pytest.raises(errors.NotFound):
        deliver_order.options(queue="other").wait_by_key("order-1")


def test_test_queue_finds_tasks_by_key() -> None:
    async def run_on_this_loop() -> None:
        await current_loop.options(unique_key="loop").aenqueue()
        assert await current_loop.await_by_key("loop") == id(asyncio.get_running_loop())

    with TestQueue(tasks):
        check_typed_lookup()
        check_types_and_groups()
        asyncio.run(run_on_this_loop())


def test_results_and_step_values_are_typed(penstock_broker: TestBroker) -> None:
    with Worker(tasks):
        check_typed_lookup()
        check_types_and_groups()
    client = default_client()
    (step,) = client.get_workflow(client.get_by_key("orders", "order-1").id, include_values=True).steps
    assert step.value is not None
    assert step.value.decode(date) == plan(2)
    with pytest.raises(errors.FailedPrecondition):
        dataclasses.replace(step.value, extent="truncated").decode()
    with pytest.raises(errors.PermissionDenied):
        dataclasses.replace(step.value, extent="withheld").decode()


def test_every_call_by_key_takes_a_type_and_a_group(penstock_broker: TestBroker) -> None:
    client = default_client()
    task, *others = (client.enqueue("q", t, unique_key="k", group=g) for t, g in ("ax", "ay", "bx"))
    which: Any = {"task_type": "a", "group": "x"}
    assert client.explain_by_key("q", "k", **which).task_id == task
    assert client.signal_by_key("q", "k", "go", **which) == task
    assert client.cancel_by_key("q", "k", **which)
    assert [info.id for info in client.watch_by_key("q", "k", **which)] == [task]
    assert asyncio.run(client.as_async().wait_task_by_key("q", "k", **which)).id == task
    assert [client.delete_by_key("q", "k", dry_run=dry, **which).deleted for dry in (True, False)] == [1, 1]
    assert [client.get(other).state for other in others] == ["available"] * 2


@pytest.mark.parametrize("empty", ["", None])
def test_an_empty_condition_does_not_select_the_whole_queue(empty: Any) -> None:
    bulk = default_client().bulk
    with pytest.raises(errors.InvalidArgument, match="unique_key: is"):
        bulk.start("cancel", "orders", unique_key=empty)
    with pytest.raises(errors.InvalidArgument, match="group: is"):
        bulk.start("delete", "orders", states=["completed"], group=empty)
