"""Fixtures for tests that run whole programs: subprocesses and PostgreSQL."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

TIMEOUT = 240  # only ends a test that hangs


def until[T](condition: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition was never met"
        time.sleep(0.05)
    return value


class Program(subprocess.Popen[bytes]):
    def __init__(self, log: Path, *command: str, **options: Any) -> None:
        self.log = log
        with log.open("wb") as output:
            super().__init__(
                command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0, **options
            )

    def expect(self, pattern: str) -> re.Match[str]:
        def search() -> re.Match[str] | None:
            running = self.poll() is None
            found = re.search(pattern, self.log.read_text())
            assert found or running, f"{self.args!r} exited without printing {pattern!r}"
            return found

        return until(search)

    def finish(self) -> int:
        return self.wait(TIMEOUT)


Start = Callable[..., Program]


@pytest.fixture
def start_program(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Start]:
    """Starts programs that end with the test. A failed test shows their output."""
    programs: list[Program] = []
    logs = tmp_path_factory.mktemp("logs")

    def start(*command: str, **options: Any) -> Program:
        programs.append(Program(logs / f"{len(programs)}.log", *command, **options))
        return programs[-1]

    yield start
    for program in programs:
        if program.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(program.pid, signal.SIGKILL)
            program.wait()
        print(program.args, program.log.read_text(), sep="\n")


class Postgres:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.url = self.control("start")

    def control(self, action: str) -> str:
        script = Path(__file__).parents[3] / "tests" / "support" / "postgres"
        return subprocess.check_output([script, action, self._directory], text=True).strip()


@pytest.fixture(scope="session")
def postgres(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Postgres]:
    server = Postgres(tmp_path_factory.mktemp("postgres"))
    yield server
    server.control("stop")
