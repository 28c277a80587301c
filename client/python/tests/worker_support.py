"""Helpers for the tests of workers."""

from __future__ import annotations

import contextlib
import re
import subprocess
import sys
import textwrap
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from penstock import WorkflowStop, default_client

PATIENCE = 120
"""Seconds after which a test that hangs fails."""


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, "the condition never became true"
        time.sleep(0.01)


def death_of(task: str) -> tuple[int, str]:
    """Waits until the task is dead, and returns its attempt and its error."""
    info = default_client().wait_task(task, PATIENCE)
    assert info.state == "dead"
    assert info.error is not None
    return info.attempt, f"{info.error.type}: {info.error.message}\n{info.error.detail}"


def stop_of(task: str) -> WorkflowStop:
    """Waits until the workflow is stopped."""
    until(lambda: (info := default_client().get(task)).finished or info.stop)
    info = default_client().get(task)
    assert info.stop is not None, info
    return info.stop


def warnings_in(caplog: pytest.LogCaptureFixture) -> list[str]:
    return re.findall(r"\[warning ([a-z-]+)\]$", "\n".join(caplog.messages), re.MULTILINE)


def is_running(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


class Program(subprocess.Popen[str]):
    def read_until(self, text: str) -> str:
        """Returns the next line of output that contains the text."""
        assert self.stdout is not None
        for line in self.stdout:
            print(line, end="")
            if text in line:
                return str(line)
        raise AssertionError(f"the program ended without printing {text!r}")


@contextlib.contextmanager
def python(directory: Path, source: str, *arguments: str) -> Iterator[Program]:
    """Writes app.py, and runs Python in its directory."""
    (directory / "app.py").write_text(textwrap.dedent(source))
    command = [sys.executable, "-u", *(arguments or ["app.py"])]
    with Program(command, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as program:
        watchdog = threading.Timer(PATIENCE, program.kill)
        watchdog.start()
        try:
            yield program
        finally:
            watchdog.cancel()
            program.kill()


def worker_command(directory: Path, source: str, *flags: str) -> contextlib.AbstractContextManager[Program]:
    return python(directory, source, "-m", "penstock", "worker", "app:worker", *flags)
