"""A shutdown never completes unfinished work."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator

import pytest

import penstock
from penstock import Context, Worker, default_client
from penstock.testing import TestBroker
from worker_support import PATIENCE, until


@pytest.fixture
def worker(penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch) -> Worker:
    monkeypatch.setattr("penstock._worker.session._AFTER_CANCEL", PATIENCE)
    return Worker(queues=["q"], drain_grace=0)


def archive(context: Context) -> None:
    with contextlib.suppress(penstock.Cancelled):
        context.progress(31)
        context.sleep(PATIENCE)
    context.save_checkpoint(31)


def test_a_child_process_that_returns_after_the_request_is_released(worker: Worker) -> None:
    client = default_client()
    task = worker.task("archive", processes=True)(archive).enqueue()
    with worker:
        until(lambda: client.get(task).progress)
    assert (client.get(task).state, client.get(task, include_payload=True).checkpoint) == ("available", b"31")


def test_a_batch_that_returns_after_the_request_is_released(worker: Worker) -> None:
    client, started = default_client(), threading.Event()

    @worker.batch("row", max_size=2, max_wait=5)
    def insert(contexts: list[Context], rows: list[int]) -> None:
        started.set()
        contexts[0].sleep(PATIENCE)

    tasks = client.enqueue_many(penstock.NewTask("q", "row", row) for row in range(2))
    with worker:
        assert started.wait(PATIENCE)
    assert [client.get(task).state for task in tasks] == ["available"] * 2


@pytest.mark.parametrize("kind", ["run", "map"])
def test_a_step_that_returns_after_the_request_is_not_stored(kind: str, worker: Worker) -> None:
    client, started = default_client(), threading.Event()
    child = worker.task("child")(lambda item: item)

    @worker.task
    def export(context: Context) -> None:
        def items() -> Iterator[int]:
            yield 1
            started.set()
            if not context.sleep(PATIENCE):
                yield 2

        if kind == "run":
            context.step.run("pages", lambda: len(list(items())))
        else:
            context.step.map("pages", child, items())

    with worker:
        task = export.enqueue()
        assert started.wait(PATIENCE)
    assert client.get(task).state == "available"
    assert client.get_workflow(task).steps == []
