"""Clients under frozen clocks, under gevent, and while the interpreter exits."""

from __future__ import annotations

import asyncio
import datetime
import itertools
import subprocess
import sys
import threading
from typing import Any

import freezegun
import pytest
import time_machine

from penstock import Client, Worker, errors
from penstock.testing import TestBroker


def run(program: str) -> str:
    """Returns what the program wrote to stderr."""
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120)
    assert ended.returncode == 0, ended.stderr
    assert "Traceback" not in ended.stderr, ended.stderr
    return ended.stderr


@pytest.mark.parametrize("year", [2001, 2090])
@pytest.mark.parametrize("freeze", [freezegun.freeze_time, time_machine.travel])
def test_calls_work_and_time_out_under_a_frozen_clock(
    penstock_broker: TestBroker, refusing_endpoint: str, freeze: Any, year: int
) -> None:
    with freeze(f"{year}-01-01", tick=False):
        worker, client, now = Worker(queues=["q"]), penstock_broker.client(), datetime.datetime.now()

        @worker.task("t")
        def combine(day: datetime.date, moment: datetime.datetime) -> datetime.datetime:
            return datetime.datetime.combine(day, moment.time())

        task = combine.enqueue(now.date(), now)
        assert isinstance(asyncio.run(client.as_async().get(task)).create_time, datetime.datetime)
        with pytest.raises(errors.DeadlineExceeded):
            task.wait(0.01)
        with Client(refusing_endpoint, timeout=0.05) as unreachable, pytest.raises(errors.DeadlineExceeded):
            unreachable.enqueue("q", "t")
        with worker:
            assert task.wait() == now


@pytest.mark.parametrize("early", [0, 1])
def test_tasks_submitted_during_exit_are_stored(penstock_broker: TestBroker, early: int) -> None:
    stderr = run(f"""
import atexit, threading, penstock
client = penstock.Client()
def submit(count):
    for _ in range(count): client.submit("q", "t")
def outlive_other_threads():
    threading.main_thread().join()
    for thread in threading.enumerate():
        if not thread.daemon and thread is not threading.current_thread(): thread.join()
    submit(20)
submit({early})
threading.Thread(target=outlive_other_threads).start()
atexit.register(submit, 20)
atexit.register(client.submit, "q", "t", key="k" * 1000)
""")
    assert penstock_broker.client().queues.get("q").stats.available == 40 + early
    assert "an enqueue failed" in stderr


@pytest.mark.parametrize("before_patching", ["", "import penstock; penstock.default_client(), penstock.Worker"])
def test_clients_and_workers_cooperate_with_gevent(penstock_broker: TestBroker, before_patching: str) -> None:
    run(f"""
{before_patching}
from gevent import monkey; monkey.patch_all()
import gevent, subprocess, penstock
worker = penstock.Worker(queues=["q"])
double = worker.task("double")(lambda n: 2 * n)
tasks = [double.enqueue(n) for n in range(30)]
waits = [gevent.spawn(task.wait, 600) for task in tasks]  # more than gevent's pool has threads
gevent.idle()
with worker:
    assert [wait.get() for wait in waits] == list(range(0, 60, 2))
    subprocess.run(["true"], check=True)  # gevent forks for this
    assert double.enqueue(1).wait() == 2
    client = penstock.default_client()
    assert client.wait_all(client.enqueue_all([double.with_args(2)])) == [4]
assert len(client.enqueue("files", "t", files={{"a": bytes(3 << 20)}}).open_file("a", input=True).read()) == 3 << 20
for _ in range(20): penstock.default_client().submit("late", "t")
""")
    assert penstock_broker.client().queues.get("late").stats.available == 20


def test_submits_complete_when_no_more_threads_can_start(
    penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    start, senders = threading.Thread.start, itertools.count()

    def start_one_sender(thread: threading.Thread) -> None:
        if thread.name == "penstock-sender" and next(senders):
            raise RuntimeError("can't create new thread at interpreter shutdown")
        start(thread)

    client = penstock_broker.client(timeout=120)
    monkeypatch.setattr(threading.Thread, "start", start_one_sender)
    penstock_broker.stop()
    futures = [client.submit("q", "t") for _ in range(10)]
    penstock_broker.start()
    assert len({future.result() for future in futures}) == 10


def test_baggage_reaches_handlers_without_a_tracer_provider(penstock_broker: TestBroker) -> None:
    run("""
import penstock
from opentelemetry import baggage, context, trace
from opentelemetry.sdk.trace import TracerProvider
worker = penstock.Worker(queues=["q"])
read = worker.task("t")(lambda: [baggage.get_baggage("tenant"), trace.get_current_span().is_recording()])
with worker:
    without_headers = penstock.default_client().enqueue("q", "t", {}, delay=3600)
    context.attach(baggage.set_baggage("tenant", "acme"))
    assert read.enqueue().wait() == ["acme", False]
    trace.set_tracer_provider(TracerProvider())
    penstock.default_client().retry(without_headers)
    assert without_headers.wait() == [None, True]
""")
