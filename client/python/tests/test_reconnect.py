"""A disconnected worker keeps its tasks, and ends its session when it stops."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from penstock import Client, Worker
from penstock._rpc.connection import Way
from penstock._worker.session import Session
from penstock.testing import TestBroker
from worker_support import PATIENCE, until


@pytest.fixture
def broker() -> Iterator[TestBroker]:
    """Only a goodbye ends its sessions."""
    with TestBroker("--sessions.grace=5m", "--sessions.lease-default=5m") as broker:
        yield broker


@pytest.fixture
def worker(broker: TestBroker, monkeypatch: pytest.MonkeyPatch) -> Worker:
    """Each backoff that could exceed 500 ms outlasts the test."""
    backoff = SimpleNamespace(pause=lambda failures, shortest, longest: longest if longest <= 0.5 else 1e6)
    monkeypatch.setattr("penstock._worker.worker_core.backoff", backoff)
    monkeypatch.setattr("penstock._worker.session._FLUSH", PATIENCE)
    monkeypatch.setattr("penstock._worker.session._GOODBYE", PATIENCE)
    worker = Worker(queues=["q"], endpoint=broker.endpoint)
    worker.task("noop")(lambda: None)
    return worker


def has_session(client: Client) -> bool:
    return bool(client.call("AdminService.ListWorkers", {}).get("workers"))


@pytest.mark.parametrize("holds", ["task", "outcome"])
def test_the_backoff_is_short_while_a_worker_holds_a(holds: str, broker: TestBroker, worker: Worker) -> None:
    client, started, release = broker.client(), threading.Event(), threading.Event()

    @worker.task("work")
    def work() -> None:
        started.set()
        release.wait()

    task = client.enqueue("q", "work", max_attempts=1)
    with worker:
        try:
            assert started.wait(PATIENCE)
            broker.stop()
            until(lambda: not worker.health().connected)
            if holds == "outcome":
                release.set()
                until(lambda: worker.health().running == 0)
            broker.start()
            until(lambda: worker.health().connected)
        finally:
            release.set()
    assert client.get(task).state == "completed"


def test_a_worker_that_stops_in_a_backoff_says_goodbye(broker: TestBroker, worker: Worker) -> None:
    client = broker.client()
    with worker:
        until(lambda: worker.health().connected)
        broker.stop()
        until(lambda: not worker.health().connected)
        broker.start()
        assert has_session(client)
    assert not has_session(client)


def test_a_worker_that_stops_before_its_welcome_says_goodbye(
    broker: TestBroker, worker: Worker, monkeypatch: pytest.MonkeyPatch
) -> None:
    client, on_response = broker.client(), Session._on_response

    def delayed(session: Session, way: Way, message: bytes) -> None:
        until(lambda: session.draining)
        on_response(session, way, message)

    monkeypatch.setattr(Session, "_on_response", delayed)
    with worker:
        until(lambda: has_session(client))
    assert not has_session(client)
