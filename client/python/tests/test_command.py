"""`python -m penstock worker`"""

from __future__ import annotations

import argparse
import re
from pathlib import Path

import pytest

from penstock import default_client
from penstock._worker.command import add_arguments
from worker_support import PATIENCE, is_running, until, worker_command

pytestmark = pytest.mark.usefixtures("penstock_broker")

APP = """
import threading, penstock
worker = penstock.Handlers("q")
@worker.task("version")
def version(): return "one"
@worker.task("hang")
def hang():
    thread = threading.Thread(target=threading.Event().wait, daemon=False)
    thread.start()
    thread.join()
"""


def test_flags_override_the_code_and_the_log_shows_the_work(tmp_path: Path) -> None:
    client = default_client()
    ignored, task = client.enqueue("q", "version"), client.enqueue("c", "version")
    with worker_command(tmp_path, APP, "--queues", "a,b", "-Q", "c", "--concurrency", "3") as worker:
        assert "queues=a,b,c concurrency=3" in worker.read_until("starting name=app@")
        worker.read_until("handlers mode=thread types=hang,version")
        worker.read_until(f"attempt completed task={task} type=version attempt=1/20 duration=")
    assert client.get(ignored).state == "available"


def test_too_many_stuck_handlers_end_the_command_although_threads_hang(tmp_path: Path) -> None:
    default_client().enqueue("q", "hang", run_timeout=0.01, max_attempts=1)
    source = (
        APP
        + """
penstock._worker.command._EXIT_WAIT = penstock._worker.worker._HOOKS_WAIT = 0.1
worker.on_stop(threading.Event().wait)
"""
    )
    with worker_command(tmp_path, source, "--max-stuck=0") as worker:
        worker.read_until("more handlers are stuck")
        assert worker.wait() == 70


@pytest.mark.parametrize("killed", [False, pytest.param(True, marks=pytest.mark.full)])
def test_reload_survives_a_syntax_error_and_leaves_no_worker(tmp_path: Path, killed: bool) -> None:
    with worker_command(tmp_path, APP if killed else "def", "--reload") as supervisor:
        supervisor.read_until("connected" if killed else "waiting for a file to change")
        (tmp_path / "new").write_text(APP.replace('"one"', '"two"'))
        (tmp_path / "new").replace(tmp_path / "app.py")
        pid = int(re.findall(r"pid=(\d+)", supervisor.read_until("starting name="))[0])
        assert default_client().enqueue("q", "version").wait(PATIENCE) == "two"
        (supervisor.kill if killed else supervisor.terminate)()
        assert supervisor.wait() == (-9 if killed else 0)
        until(lambda: not is_running(pid))


def test_durations_and_sizes_have_the_formats_of_the_cli() -> None:
    parser = argparse.ArgumentParser(exit_on_error=False)
    add_arguments(parser)
    for text, seconds in {"0.5": 0.5, "250ms": 0.25, "2m": 120, "5 min": 300, "1h30m": 5400, "1.5 h": 5400}.items():
        assert parser.parse_args(["--drain-grace", text]).drain_grace == seconds
    for text, size in {"64KiB": 65_536, "1.5 MiB": 1_572_864, "64 MB": 64_000_000, "1G": 1 << 30}.items():
        assert parser.parse_args(["--max-memory-per-child", text]).max_memory_per_child == size
    for text in ("", "soon", "2M", "1h30", "1,5h", "nan"):
        with pytest.raises(argparse.ArgumentError, match=r"--drain-grace: expected a duration such as 30s"):
            parser.parse_args(["--drain-grace", text])
    with pytest.raises(argparse.ArgumentError, match="expected a size with a unit"):
        parser.parse_args(["--max-memory-per-child", "512"])
