"""What application code may do to a worker between its start and its end."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

import penstock
from worker_support import PATIENCE, python, until, worker_command

pytestmark = pytest.mark.usefixtures("penstock_broker")

APP = """
import penstock
worker = penstock.Worker(queues=["q"])
worker.task("noop")(lambda: None)
"""


def test_a_handler_cannot_stop_the_shared_loop() -> None:
    worker = penstock.Worker(queues=["q"], drain_grace=0)

    @worker.task
    async def stop_loop() -> str:
        asyncio.get_running_loop().stop()
        await asyncio.sleep(0)
        return "done"

    with worker:
        assert stop_loop.enqueue().wait(PATIENCE) == "done"


def test_background_coroutines_are_cancelled_at_the_end() -> None:
    worker = penstock.Worker(queues=["q"])
    background = []

    @worker.task
    async def spawn() -> None:
        background.append(asyncio.create_task(asyncio.Event().wait()))

    with worker:
        spawn.enqueue().wait(PATIENCE)
    until(background[0].cancelled)


def test_run_waits_for_a_stop_on_another_thread() -> None:
    worker = penstock.Worker(queues=["q"], drain_grace=0.5)
    stopped = threading.Event()
    worker.on_stop(stopped.set)

    @worker.task
    def slow(context: penstock.Context) -> None:
        threading.Thread(target=worker.stop).start()
        context.sleep(PATIENCE)

    slow.enqueue()
    worker.run()
    assert stopped.is_set()


def test_a_handler_stops_its_worker_and_completes() -> None:
    worker = penstock.Worker(queues=["q"], drain_grace=PATIENCE)
    task = worker.task("stop")(lambda: worker.stop()).enqueue()
    worker.run()
    assert penstock.default_client().get(task).state == "completed"


def call_in_another_thread(function: Callable[[], None]) -> None:
    thread = threading.Thread(target=function, daemon=True)
    thread.start()
    thread.join(PATIENCE)
    assert not thread.is_alive()


@pytest.mark.parametrize("caller", ["hook", "thread"])
@pytest.mark.parametrize("method", ["stop", "drain"])
def test_a_stop_or_drain_during_the_start_is_not_lost(method: str, caller: str) -> None:
    worker = penstock.Worker(queues=["q"])
    noop = worker.task("noop")(lambda: None)
    request = getattr(worker, method)
    calls = [request if caller == "hook" else lambda: call_in_another_thread(request)]
    worker.on_start(lambda: calls.pop()() if calls else None)
    with worker:
        if method == "stop":
            until(lambda: not worker.health().live)
        else:
            until(lambda: worker.health().connected)
            assert not worker.health().ready
    with worker:  # The request does not apply to the next start.
        noop.enqueue().wait(PATIENCE)


def test_a_closed_log_pipe_does_not_fail_the_shutdown(tmp_path: Path) -> None:
    with worker_command(tmp_path, APP) as program:
        program.read_until("connected")
        assert program.stdout is not None
        program.stdout.close()  # as when Ctrl-C ends `tee` first
        program.terminate()
        assert program.wait() == 0


def test_the_command_keeps_the_logging_of_the_application(tmp_path: Path) -> None:
    with worker_command(tmp_path, APP + "import logging; logging.basicConfig(format='app: %(message)s')") as program:
        assert program.read_until("connected").startswith("app: ")


@pytest.mark.parametrize("when", ["configure()", "worker.on_start(configure)"])
def test_the_command_logs_after_a_configuration_that_disables_existing_loggers(tmp_path: Path, when: str) -> None:
    source = """
import logging.config, os, signal, penstock
worker = penstock.Worker(queues=["q"])

def configure():
    handlers = {"stderr": {"class": "logging.StreamHandler"}}
    logging.config.dictConfig({"version": 1, "handlers": handlers, "root": {"handlers": ["stderr"]}})

@worker.task("fail", processes=True)
def fail():
    logging.getLogger("penstock.spool").warning("from the child")
    os.kill(os.getppid(), signal.SIGTERM)
    raise ValueError("boom")
"""
    penstock.default_client().enqueue("q", "fail", max_attempts=1)
    with worker_command(tmp_path, source + when) as program:
        output = program.communicate()[0]
    for text in ("starting", "from the child", "attempt failed"):
        assert text in output


def test_a_stop_hook_does_not_inherit_a_broken_django_connection(tmp_path: Path) -> None:
    source = """
import django, signal
from django.conf import settings
from django.db import connection

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}})
django.setup()

@worker.on_start
def break_connection():
    connection.ensure_connection()
    connection.connection.close()
    signal.raise_signal(signal.SIGTERM)

@worker.on_stop
def query():
    print("row", connection.cursor().execute("SELECT 1").fetchone())

worker.run()
"""
    with python(tmp_path, APP + source) as program:
        program.read_until("row (1,)")


@pytest.mark.parametrize("method", ["run", "serve"])
def test_a_stop_before_the_first_start_is_not_lost(method: str) -> None:
    worker = penstock.Worker(queues=["q"])
    task = worker.task("noop")(lambda: None).enqueue()
    worker.stop()
    call_in_another_thread(worker.run if method == "run" else lambda: asyncio.run(worker.serve()))
    assert penstock.default_client().get(task).state == "available"
    with worker:
        task.wait(PATIENCE)


def test_waiting_after_a_failed_start_raises_its_error() -> None:
    worker = penstock.Worker(queues=["q"])
    worker.task("noop")(lambda: None)
    worker.on_start(lambda: 1 / 0)
    for call in (worker.start, worker.wait):
        with pytest.raises(ZeroDivisionError):
            call()
