"""Hooks, health and the task's fields in logs."""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import json
import logging
import re
import threading
from typing import Any

import pytest

from penstock import (
    Context,
    Failure,
    Handlers,
    Health,
    Reject,
    Snooze,
    TaskLogFilter,
    Worker,
    current_task,
    default_client,
    errors,
)
from penstock.testing import TestBroker
from worker_support import PATIENCE, until


@pytest.mark.parametrize(
    ("how", "expected"),
    [
        ("raise", ["OSError", "OSError", "dead"]),
        ("snooze", ["Reject", "dead"]),
        ("hang", ["timeout", "timeout", "dead"]),
        ("large", ["result too large", "dead"]),
        ("follow-up", ["enqueue refused", "dead"]),
    ],
)
def test_hooks_see_each_recorded_failure(
    penstock_broker: TestBroker, caplog: pytest.LogCaptureFixture, how: str, expected: list[str]
) -> None:
    other = Handlers()
    worker = Worker(other, queues=["q"])
    seen: list[str] = []
    decisions = [Reject(), Snooze(0)]
    other.handler("other")(lambda: None)
    other.on_failed(lambda context, failure: seen.append("out of scope"))
    worker.on_failed(lambda context, failure: 1 / 0)
    worker.on_failed(lambda context, failure: seen.append(failure.type))

    @worker.on_dead
    async def dead(context: Context, failure: Failure) -> None:
        assert current_task() is context
        seen.append(default_client().get(context.id).state)

    @worker.task("t", max_attempts=2, initial_backoff=0.001, run_timeout=0.01 if how == "hang" else PATIENCE)
    def handler(context: Context) -> bytes:
        if how in ("raise", "snooze"):
            raise OSError if how == "raise" else decisions.pop()
        if how == "hang":
            context.sleep(PATIENCE)
        if how == "follow-up":
            context.enqueue("q", "t", bytes(3 << 19))
        return bytes(2 << 20 if how == "large" else 0)

    with worker:
        handler.enqueue()
        until(lambda: len(seen) >= len(expected))
    assert seen == expected
    assert "ZeroDivisionError" in caplog.text


def test_on_dead_sees_a_task_that_never_ran(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["q"])
    seen: list[tuple[str, bytes, str, bool]] = []
    worker.handler("t")(lambda: None)
    worker.on_failed(lambda context, failure: seen.append(("failed", b"", "", False)))

    @worker.on_dead
    def dead(context: Context, failure: Failure) -> None:
        context.log("ignored")
        seen.append((context.id, context.payload, failure.type, failure.dead))

    with worker:
        task = default_client().enqueue("q", "t", b"p", worker_labels={"gpu": "yes"}, start_within=0.001)
        until(lambda: seen)
    assert seen == [(task, b"p", "expired", True)]


def test_on_dead_sees_a_shutdown_during_the_only_attempt(penstock_broker: TestBroker) -> None:
    worker, started = Worker(queues=["q"], drain_grace=0), threading.Event()
    seen: list[str] = []
    worker.on_dead(lambda context, failure: seen.append(failure.type))

    @worker.task("t", max_attempts=1)
    def handler(context: Context) -> None:
        started.set()
        context.sleep(PATIENCE)
        context.check()

    with worker:
        handler.enqueue()
        assert started.wait(PATIENCE)
    assert seen == ["interrupted"]


@pytest.mark.parametrize("serve", [False, True])
def test_start_and_stop_hooks_share_the_loop_of_the_handlers(penstock_broker: TestBroker, serve: bool) -> None:
    worker = Worker(queues=["q"])
    loops = {}

    async def record(name: str) -> None:
        loops[name] = asyncio.get_running_loop()

    worker.on_start(lambda: record("start"))
    worker.on_stop(lambda: record("last"))
    worker.on_stop(lambda: record("stop"))
    task = worker.task("t")(record).enqueue("task")

    async def main() -> None:
        serving = asyncio.create_task(worker.serve())
        await asyncio.to_thread(task.wait, PATIENCE)
        serving.cancel()
        await asyncio.wait([serving])

    if serve:
        asyncio.run(main())
    else:
        with worker:
            task.wait(PATIENCE)
    assert list(loops) == ["start", "task", "stop", "last"]
    assert len(set(loops.values())) == 1


def test_mistakes_fail_before_the_first_task(penstock_broker: TestBroker) -> None:
    worker: Any = Worker(queues=["q"])
    worker.handler("t")(lambda: None)
    with pytest.raises(TypeError, match=r"must be callable as f\(context, failure\)"):
        worker.on_dead(lambda error: None)
    with pytest.raises(TypeError, match="asynccontextmanager"):
        worker.use(asyncio.sleep)
    with pytest.raises(TypeError, match="register it at the top of a module"):
        Worker(worker, processes=True).start()
    cases: dict[str, dict[str, Any]] = {
        "max_stuck: must be 0 to": {"max_stuck": -1},
        "add processes=True": {"max_tasks_per_child": 5},
        "preload: no handler runs": {"preload": True},
        "preload: must be True, False": {"processes": True, "preload": ["shop"]},
        "at least 8 MiB": {"processes": True, "max_memory_per_child": 200_000},
        "concurrency sets their number": {"processes": 4},
        "must be HOST:PORT": {"health_address": "8080"},
        "cannot listen on": {"health_address": penstock_broker.endpoint},
    }
    for message, options in cases.items():
        with pytest.raises(errors.InvalidArgument, match=message):
            Worker(worker, **options).start()
    worker.on_start(lambda: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        worker.run()
    with pytest.raises(ZeroDivisionError):
        asyncio.run(worker.serve())
    assert worker.health() == Health()


def test_the_probe_follows_the_connection_and_stuck_handlers(
    penstock_broker: TestBroker, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    worker, release = Worker(queues=["q"], max_stuck=0, health_address="127.0.0.1:0"), threading.Event()
    hang = worker.task("t", max_attempts=1, run_timeout=0.01)(lambda: release.wait())

    def get(path: str) -> tuple[int, bytes]:
        with contextlib.closing(http.client.HTTPConnection(re.findall(r"url=http://(\S+)", caplog.text)[0])) as probe:
            probe.request("GET", path)
            response = probe.getresponse()
            return response.status, response.read()

    penstock_broker.stop()
    with worker:
        assert [get(path)[0] for path in ("/healthz", "/readyz", "/")] == [200, 503, 404]
        penstock_broker.start()
        until(lambda: get("/readyz")[0] == 200)
        hang.enqueue()
        with pytest.raises(errors.WorkerStuck, match="stuck: 1; types: t"):
            worker.wait()
        status, body = get("/healthz")
        assert (status, Health(**json.loads(body))) == (503, Health(connected=True, stuck=1))
    release.set()


def test_log_records_name_their_task(penstock_broker: TestBroker, caplog: pytest.LogCaptureFixture) -> None:
    worker, log = Worker(queues=["q"]), logging.getLogger("test_hooks")
    log.addFilter(TaskLogFilter())
    worker.handler("single")(lambda: log.warning("single"))
    worker.batch("batch", max_size=2, max_wait=PATIENCE)(lambda items: log.warning("%s", current_task()))
    log.warning("outside")
    with worker:
        tasks = [default_client().enqueue("q", type) for type in ("single", "batch", "batch")]
        for task in tasks:
            task.wait(PATIENCE)
    formatter = logging.Formatter("%(task_id)s %(task_queue)s %(task_type)s %(task_attempt)s %(message)s")
    assert {formatter.format(each) for each in caplog.records if each.name == log.name} == {
        "- - - - outside",
        f"{tasks[0]} q single 1 single",
        f"{tasks[1]}+1 q batch 1 None",
    }
