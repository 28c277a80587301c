"""Tasks that kill real worker processes are quarantined, and the other tasks complete."""

from __future__ import annotations

import signal
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

import penstock
from penstock.testing import TestBroker
from services import TIMEOUT, Program, Start, until

# With the default max_crashes.
CRASHES_PER_TASK = 5

APP = """
import contextlib, os, signal, sys, threading
import penstock

worker = penstock.Worker(queues=["q"], concurrency=8)
all_running = threading.Barrier(8)

@worker.use
def require_all_attempts(context):
    if context.max_attempts - context.attempt != 2:
        raise penstock.Reject("a lost run used up an attempt")
    return contextlib.nullcontext()

@worker.handler("at_once")
def at_once(poison: bool):
    if poison:
        os.kill(os.getpid(), signal.SIGKILL)

@worker.handler("together")
def together(poison: bool):
    if int(sys.argv[1]) < 2:  # after two crashes, the broker separates the tasks
        all_running.wait()
        at_once(poison)
        threading.Event().wait()
    at_once(poison)

@worker.batch("batch", max_size=8)
def batch(poison: list[bool]):
    at_once(any(poison))

worker.run()
"""

Supervise = Callable[[list[penstock.NewTask]], int]


@pytest.fixture
def broker(monkeypatch: pytest.MonkeyPatch) -> Iterator[TestBroker]:
    with TestBroker("--sessions.grace", "100ms") as broker:
        monkeypatch.setenv("PENSTOCK_ENDPOINT", broker.endpoint)
        yield broker


@pytest.fixture
def supervise(broker: TestBroker, start_program: Start, tmp_path: Path) -> Supervise:
    """Restarts a worker until all tasks have finished, checks their states, and returns the number of crashes."""
    client = broker.client()
    (tmp_path / "app.py").write_text(APP)

    def is_connected(worker: Program) -> bool:
        return any(
            each.get("pid") == worker.pid for each in client.call("AdminService.ListWorkers", {}).get("workers", [])
        )

    def run(tasks: list[penstock.NewTask]) -> int:
        ids = client.enqueue_many(tasks)
        poison = {id_ for id_, task in zip(ids, tasks, strict=True) if task.payload}
        began, crashes = time.monotonic(), 0
        worker = start_program(sys.executable, "app.py", "0", cwd=tmp_path)

        def exited_or_finished() -> bool:
            if worker.poll() is not None:
                return True
            # The broker may see the last crash first.
            return all(client.get(task).end_time for task in poison) and is_connected(worker)

        until(exited_or_finished)
        while worker.returncode is not None:
            assert worker.returncode == -signal.SIGKILL
            crashes += 1
            assert crashes <= CRASHES_PER_TASK * len(poison)
            worker = start_program(sys.executable, "app.py", str(crashes), cwd=tmp_path)
            until(exited_or_finished)
        print(f"crashes={crashes} seconds={time.monotonic() - began:.1f}")
        for task in set(ids) - {each.id for each in client.list("q", states=["completed"])} | poison:
            info = client.wait_task(task, TIMEOUT)
            if task in poison:
                assert (info.state, info.dead_reason) == ("dead", "quarantined")
            else:
                assert info.state == "completed", info.error
        return crashes

    return run


@pytest.mark.parametrize(("type_", "key"), [("together", None), ("at_once", None), ("batch", None), ("at_once", "k")])
def test_one_poison_task_among_eight(supervise: Supervise, type_: str, key: str | None) -> None:
    tasks = [penstock.NewTask("q", type_, n == 3, max_attempts=3, key=key) for n in range(8)]
    assert supervise(tasks) == CRASHES_PER_TASK


@pytest.mark.full
@pytest.mark.parametrize("type_", ["at_once", "batch"])
def test_ten_poison_tasks_among_ten_thousand(supervise: Supervise, type_: str) -> None:
    assert supervise([penstock.NewTask("q", type_, n % 1000 == 500, max_attempts=3) for n in range(10_000)]) >= 30
