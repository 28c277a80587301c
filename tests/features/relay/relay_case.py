"""A penstock-relay process, and a test case with a broker whose address survives restarts."""

import base64
import json
import re
import signal
import subprocess
import tempfile
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from harness.messages import Json, lease_of
from harness.paths import BIN
from harness.scrape import Scrape
from harness.task_case import TaskCase
from harness.waiting import LIMIT, until

RELAY = BIN / "penstock-relay"


def payload_of(spec: Json) -> bytes:
    return base64.b64decode(spec.get("payload", ""))


class Relay:
    def __init__(self, config: Path, environment: dict[str, str] | None) -> None:
        self.config, self.environment = config, environment
        self.start()

    def start(self) -> None:
        """Starts the process with an empty log."""
        with self.config.with_suffix(".log").open("w") as log:
            command = [RELAY, "--config", self.config]
            self.process = subprocess.Popen(command, env=self.environment, stdout=log, stderr=log)
        self.address = self.await_log(r"health probe listening url=http://(\S+)\n")[1]

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.process.send_signal(how)
        self.process.send_signal(signal.SIGCONT)
        assert self.process.wait(LIMIT) == (0 if how == signal.SIGTERM else -how), self.log

    def crash(self) -> None:
        self.stop(signal.SIGKILL)
        self.start()

    def close(self) -> None:
        if self.process.returncode is None:
            self.stop()

    @property
    def log(self) -> str:
        return self.config.with_suffix(".log").read_text(errors="replace")

    def await_log(self, pattern: str) -> re.Match[str]:
        until(lambda: re.search(pattern, self.log) or self.process.poll() is not None)
        found = re.search(pattern, self.log)
        assert found, self.log
        return found

    def probe(self, path: str) -> int:
        with closing(HTTPConnection(self.address, timeout=LIMIT)) as connection:
            connection.request("GET", path)
            return connection.getresponse().status

    def await_ready(self, ready: bool = True) -> None:
        until(lambda: self.probe("/readyz") == (200 if ready else 503))

    def metric(self, name: str, **labels: str) -> float | None:
        """Returns the sum of the series of penstock_relay_NAME, or None if there is none."""
        values = Scrape(self.address).values(f"relay_{name}", **labels)
        return sum(values) if values else None

    def await_metric(self, name: str, value: float, **labels: str) -> None:
        until(lambda: self.metric(name, **labels) == value)

    def peak_mib(self) -> float:
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split("VmHWM:")[1].split()[0]) / 1024


class RelayCase(TaskCase):
    """Start the broker with on_disk() or with_clock()."""

    relay_environment: dict[str, str] | None = None

    def on_disk(self, *options: str, access: list[Json] | None = None) -> None:
        super().on_disk("--grpc.address", f"127.0.0.1:{self.reserve_port()}", *options, access=access)

    @property
    def endpoint(self) -> str:
        return f"127.0.0.1:{self.b.grpc_port}"

    def directory(self) -> Path:
        return Path(self.enterContext(tempfile.TemporaryDirectory(prefix="penstock_relay_")))

    def file(self, text: str, name: str = "secret") -> str:
        path = self.directory() / name
        path.write_text(text)
        return str(path)

    def relay(self, *sources: Json, **options: Any) -> Relay:
        config = {"broker": self.endpoint, "health_address": "127.0.0.1:0", "sources": sources} | options
        relay = Relay(Path(self.file(json.dumps(config, indent=1), "relay.yaml")), self.relay_environment)
        self.addCleanup(relay.close)
        return relay

    def check_config(self, *sources: Json, **options: Any) -> subprocess.CompletedProcess[str]:
        config = self.file(json.dumps({"sources": sources} | options, indent=1), "relay.yaml")
        return subprocess.run([RELAY, "--config", config, "--check-config"], capture_output=True, text=True)

    def cli(self, *arguments: str) -> str:
        return subprocess.check_output([BIN / "penstock", "--endpoint", self.endpoint, *arguments], text=True)

    def consume(self, count: int, queue: str = "q") -> list[Json]:
        """Waits for `count` tasks, completes them, and returns their specs in delivery order."""
        specs: list[Json] = []
        while len(specs) < count:
            limit = min(count - len(specs), 1000)
            tasks = self.call("Lease", queues=[queue], maxTasks=limit, duration="600s", wait="200s").get("deliveries")
            assert tasks, f"received {len(specs)} of {count} tasks"
            outcomes = [lease_of(task) | {"completed": {}} for task in tasks]
            self.assertNotIn("refusals", self.call("Finish", queue=queue, outcomes=outcomes))
            specs += [task["spec"] for task in tasks]
        return specs

    def assert_empty(self, queue: str = "q") -> None:
        self.assertEqual(self.call("Lease", queues=[queue]).get("deliveries", []), [])
