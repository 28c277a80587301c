"""Metrics and log fields. tests/languages/cases/metrics.yaml has the cases that all libraries share."""

from __future__ import annotations

import asyncio
import json
import threading
from pathlib import Path

import httpx
import pytest
from prometheus_client.parser import text_string_to_metric_families
from pythonjsonlogger.json import JsonFormatter

from penstock import Worker, default_client
from penstock.testing import TestBroker
from worker_support import PATIENCE, death_of, until, worker_command

pytestmark = pytest.mark.usefixtures("penstock_broker")

APP = """
import os, penstock
worker = penstock.Handlers("q")
@worker.task("pid")
def pid(): return os.getpid()
@worker.task("crash")
def crash(): os._exit(3)
"""


@pytest.mark.full
def test_metrics_cover_child_processes_that_were_recycled_or_crashed(tmp_path: Path) -> None:
    flags = ("--processes=2", "--max-tasks-per-child=1", "--health-address=127.0.0.1:0")
    with worker_command(tmp_path, APP, *flags) as worker:
        url = worker.read_until("url=").split("url=")[1].strip()
        tasks = [default_client().enqueue("q", "pid") for _ in range(3)]
        assert len({task.wait(PATIENCE) for task in tasks}) == 3
        death_of(default_client().enqueue("q", "crash", max_attempts=1))
        families = text_string_to_metric_families(httpx.get(f"{url}/metrics", timeout=PATIENCE, trust_env=False).text)
    values = {(each.name, *each.labels.values()): each.value for family in families for each in family.samples}
    assert values["penstock_worker_attempts_total", "pid", "completed"] == 3
    assert values["penstock_worker_attempts_total", "crash", "failed"] == 1
    assert values["penstock_worker_handler_seconds_count", "pid"] == 3
    assert [values[(f"penstock_worker_{name}",)] for name in ("slots", "busy_slots", "reconnects_total")] == [2, 0, 0]


def test_json_logs_have_typed_fields(penstock_broker: TestBroker, caplog: pytest.LogCaptureFixture) -> None:
    worker = Worker(queues=["q"], name="mailer")

    @worker.task("fail", max_attempts=1)
    def fail() -> None:
        raise ValueError("forged=%s")

    def logged(prefix: str) -> dict[str, object]:
        records = (json.loads(JsonFormatter().format(each)) for each in caplog.records)
        return next((each for each in records if each["message"].startswith(prefix)), {})

    with caplog.at_level("INFO", "penstock"), worker:
        death_of(task := fail.enqueue())
        penstock_broker.stop()
        until(lambda: logged("disconnected"))
        penstock_broker.start()
    assert logged("starting").items() >= {"worker": "mailer", "queues": "q", "concurrency": 8}.items()
    assert logged("attempt failed").items() >= {"task": task, "type": "fail", "attempt": 1}.items()
    assert "forged" not in logged("attempt failed")
    assert logged("disconnected")["broker"] == penstock_broker.endpoint


def test_the_thread_pool_of_coroutines_does_not_depend_on_the_cpu_count() -> None:
    worker = Worker(queues=["q"])

    @worker.task("meet", max_attempts=1)
    async def meet() -> None:
        barrier = threading.Barrier(32, timeout=PATIENCE)
        await asyncio.gather(*(asyncio.to_thread(barrier.wait) for _ in range(barrier.parties)))

    with worker:
        meet.enqueue().wait(PATIENCE)
