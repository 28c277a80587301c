"""Caches, spools and unique keys lose or mix up nothing silently."""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Any

import pytest

import penstock
from penstock import Client, Handlers, Worker, default_client
from penstock._warnings import warn
from penstock.testing import TestBroker, TestQueue
from worker_support import PATIENCE, warnings_in

Log = pytest.LogCaptureFixture


@pytest.mark.parametrize(("vary", "runs"), [(None, 3), (["tenant"], 2), ([], 1)])
def test_vary_selects_the_headers_of_a_cache_key(vary: Any, runs: int, penstock_broker: TestBroker) -> None:
    calls = [{"tenant": tenant, "request": str(index)} for index, tenant in enumerate("aab")]
    tasks = {default_client().enqueue("q", "t", headers=each, cache={"ttl": 60, "vary": vary}) for each in calls}
    assert len(tasks) == runs


def test_an_unflushed_spool_is_reported(tmp_path: Path, caplog: Log) -> None:
    with Client(spool_dir=tmp_path, spool_timeout=0.01, fail_fast=True) as client:
        client.enqueue_or_spool("q", "t")
    assert warnings_in(caplog) == ["unflushed-spool"]


def test_closing_a_client_delivers_its_spool(penstock_broker: TestBroker, tmp_path: Path, monkeypatch: Any) -> None:
    monkeypatch.setattr("penstock._spool.drainer.Drainer._run", lambda self: None)
    penstock_broker.stop()
    with Client(spool_dir=tmp_path, spool_timeout=60, fail_fast=True) as client:
        assert client.enqueue_or_spool("q", "t") is None
        penstock_broker.start()
    assert [task.type for task in default_client().list("q")] == ["t"]


@pytest.mark.parametrize("conflict", ["replace", "debounce"])
def test_the_test_queue_runs_the_newest_payload_after_the_holder(conflict: Any) -> None:
    handlers, seen = Handlers("q"), list[int]()

    @handlers.task(unique_key="k", unique_conflict=conflict)
    def index(version: int) -> None:
        seen.append(version)
        if seen == [1]:
            assert index.enqueue(2) == index.enqueue(3)
            raise penstock.Retry

    with TestQueue(handlers) as tasks:
        index.enqueue(1)
        tasks.run_until_idle()
    assert seen == [1, 1, 3]


def test_a_warning_can_be_ignored(caplog: Log, monkeypatch: pytest.MonkeyPatch) -> None:
    penstock.ignore_warning("code-of-another-version")
    penstock.ignore_warning("first")
    monkeypatch.setenv("PENSTOCK_IGNORE_WARNINGS", "second:other, third:subject")
    for code in ("first", "second", "second", "third"):
        warn(code, "subject", "a message", logging.getLogger("penstock"))
    assert warnings_in(caplog) == ["second"]


def test_retrying_a_compensated_graph_is_skipped_or_refused(penstock_broker: TestBroker) -> None:
    worker, client, flow = Worker(queues=["q"]), default_client(), penstock.Workflow("order")
    succeed, fail = worker.task("succeed")(lambda: None), worker.task("fail", max_attempts=1)(lambda: 1 / 0)
    charge = flow.add(succeed.options(step_name="charge"))
    ship = flow.add(fail.options(step_name="ship", depends_on=[charge]))
    flow.add(succeed.options(step_name="refund", depends_on=[ship], when="failure"))
    with worker:
        client.wait_task(task := flow.enqueue(), PATIENCE)
    job = client.bulk.start("retry", "q", states=["dead"])
    assert client.bulk.wait(job.job_id).compensated_workflow_ids == [task]
    assert len({job, job}) == 1  # its lists leave it hashable
    with pytest.raises(penstock.errors.FailedPrecondition):
        client.retry_workflow(task)
    client.retry_workflow(task, from_step="charge")
