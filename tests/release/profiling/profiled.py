"""A broker and workers with their metrics ports."""

import http.client
import json
import re
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path

from harness.cli import CliCase
from harness.paths import BIN
from harness.waiting import LIMIT, until


@dataclass
class Worker:
    process: subprocess.Popen[bytes]
    port: int


def request(port: int, path: str, method: str = "GET") -> http.client.HTTPConnection:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT)
    connection.request(method, path)
    return connection


def get(port: int, path: str, method: str = "GET") -> tuple[int, bytes]:
    with request(port, path, method).getresponse() as response:
        return response.status, response.read()


def handles_sigprof(pid: int) -> bool:
    """True from a process's first CPU profile on."""
    caught = Path(f"/proc/{pid}/status").read_text().partition("SigCgt:")[2].split()[0]
    return bool(int(caught, 16) >> (signal.SIGPROF - 1) & 1)


class ProfilingCase(CliCase):
    OPTIONS = ("--http.profiling",)

    def worker_command(self, program: Path = BIN / "penstock-worker", **options: object) -> list[str]:
        config = self.b.folder / f"{self.queue}.yaml"
        defaults = {
            "queues": [self.queue],
            "health_address": "127.0.0.1:0",
            "profiling": True,
            "handlers": [{"type": "sh", "command": ["/bin/sh"]}],
        }
        config.write_text(json.dumps({key: value for key, value in (defaults | options).items() if value is not None}))
        return [str(program), "--config", str(config)]

    def start_worker(self, command: list[str] | None = None) -> Worker:
        log = self.b.folder / f"{self.queue}.log"
        with log.open("w") as output:
            process = subprocess.Popen(command or self.worker_command(), env=self.environment(), stderr=output)
        self.enterContext(process)
        self.addCleanup(process.kill)

        def listening() -> re.Match[str] | None:
            self.assertIsNone(process.poll(), log.read_text())
            return re.search(r"listening url=http://127.0.0.1:(\d+)\n", log.read_text())

        port = int(until(listening)[1])
        until(lambda: get(port, "/readyz")[0] == 200)
        return Worker(process, port)

    def enqueue(self, task_type: str, payload: str = "unused") -> str:
        return self.cli("enqueue", self.queue, task_type, payload, "--max-attempts", "1")[0].strip()

    def start_long_profile(self, pid: int, port: int) -> None:
        self.addCleanup(request(port, "/debug/pprof/profile?seconds=600").close)
        until(lambda: handles_sigprof(pid))
