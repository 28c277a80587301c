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


def check_typed_lookup() -> None:
    for day in (1, 2):
        task = deliver_order.options(unique_key="order-1").enqueue(day)
        assert assert_type(deliver_order.wait_by_key("order-1"), date) == plan(day)
        assert default_client().get_by_key("orders", "order-1").id == task
    assert default_client().wait_by_key("orders", "order-1", 0) == "2027-01-02"
    with pytest.raises(errors.InvalidArgument, match="has the type"):
        current_loop.wait_by_key("order-1")
    with pytest.raises(errors.NotFound):
        deliver_order.options(queue="other").wait_by_key("order-1")


def test_test_queue_finds_tasks_by_key() -> None:
    async def run_on_this_loop() -> None:
        await current_loop.options(unique_key="loop").aenqueue()
        assert await current_loop.await_by_key("loop") == id(asyncio.get_running_loop())

    with TestQueue(tasks):
        check_typed_lookup()
        asyncio.run(run_on_this_loop())


def test_results_and_step_values_are_typed(penstock_broker: TestBroker) -> None:
    with Worker(tasks):
        check_typed_lookup()
    client = default_client()
    (step,) = client.get_workflow(client.get_by_key("orders", "order-1").id, include_values=True).steps
    assert step.value is not None
    assert step.value.decode(date) == plan(2)
    with pytest.raises(errors.FailedPrecondition):
        dataclasses.replace(step.value, extent="truncated").decode()
    with pytest.raises(errors.PermissionDenied):
        dataclasses.replace(step.value, extent="withheld").decode()


@pytest.mark.parametrize("empty", ["", None])
def test_an_empty_condition_does_not_select_the_whole_queue(empty: Any) -> None:
    bulk = default_client().bulk
    with pytest.raises(errors.InvalidArgument, match="unique_key: is"):
        bulk.start("cancel", "orders", unique_key=empty)
    with pytest.raises(errors.InvalidArgument, match="group: is"):
        bulk.start("delete", "orders", states=["completed"], group=empty)
