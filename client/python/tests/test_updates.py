"""Resets in updates. The shared rules are in tests/languages/cases/nested_settings.yaml and changes.yaml."""

from __future__ import annotations

import pytest

from penstock import errors
from penstock.testing import TestBroker


def test_a_queue_update_sets_false_and_zero_and_resets_single_settings(penstock_broker: TestBroker) -> None:
    queues = penstock_broker.client().queues
    queues.upsert("events")
    queues.upsert(
        "q",
        run_timeout=5,
        retry_policy={"max_attempts": 3, "multiplier": 4},
        events={"queue": "events", "include_result": True},
        group_weights={"a.b": 2, "c": 3},
    )
    queue = queues.update(
        "q",
        run_timeout=None,
        retry_policy={"max_attempts": None, "jitter": 0},
        events={"include_result": False},
        group_weights={"a.b": None, "d": 4},
    )
    policy, events = queue.settings["retry_policy"], queue.settings["events"]
    assert (policy["max_attempts"], policy["multiplier"], policy["jitter"]) == (20, 4, 0)
    assert events is not None
    assert (events["queue"], events["include_result"]) == ("events", False)
    assert queue.settings["group_weights"] == {"c": 3, "d": 4}
    assert {"run_timeout", "retry_policy.max_attempts"}.isdisjoint(queue.chosen_settings)
    assert "retry_policy.multiplier" in queue.chosen_settings
    assert queues.update("q", **queue.settings).settings == queue.settings
    with pytest.raises(errors.NotFound):
        queues.update("missing", run_timeout=5)


def test_a_task_update_removes_single_entries(penstock_broker: TestBroker) -> None:
    client = penstock_broker.client()
    task = client.enqueue(
        "q", "t", headers={"a": "1", "b": "2"}, named_costs={"x": 1, "y": 2}, max_attempts=3, initial_backoff=5
    )
    client.update(task, headers={"a": None, "c": ""}, named_costs={"x": None}, max_attempts=None)
    spec = client.call("TaskService.GetTask", {"taskId": task})["task"]["spec"]
    spec["headers"].pop("traceparent", None)
    assert (spec["headers"], spec["namedCosts"]) == ({"b": "2", "c": ""}, {"y": "2"})
    assert spec["retryPolicy"] == {"initialBackoff": "5s"}


def test_force_cancels_a_task_that_others_have_joined(penstock_broker: TestBroker) -> None:
    client = penstock_broker.client()
    task, _ = (client.enqueue("q", "t", cache={"ttl": 60}) for _ in range(2))
    with pytest.raises(errors.FailedPrecondition):
        client.cancel(task)
    assert client.cancel(task, force=True)
