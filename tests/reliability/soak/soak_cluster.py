"""The processes under test and their settings: three brokers, three etcd members, workers and a relay."""

import contextlib
import hashlib
import json
import os
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path

from harness.cluster_case import SMALL
from harness.paths import BIN
from harness.waiting import LIMIT, until
from local_cluster import GRPC, LINK, WEB, LocalCluster
from network import HOST, Proxy

SQS = 6  # A port offset that LocalCluster does not use.
QUOTA_BYTES = 900_000
LONG_LIVED = ("python", "celery", "programs", "relay")
VICTIMS = ("python-victim", "celery-victim")
# Small enough that every cache, log and retention period is full within a few minutes.
OPTIONS = {
    "retention.completed": "5m",
    "retention.dead": "5m",
    "storage.block-cache": "8MiB",
    "storage.memtables": "4MiB",
    "storage.scrub-interval": "5m",
    "cluster.keep-log": "4MiB",
    "cluster.host": HOST,
    "audit.entries": "100",
    "backup.every": "1m",
    "backup.keep": "2",
    "access.file": "access.yaml",
}


class SoakCluster(LocalCluster):
    def __init__(self, folder: Path, failover_seconds: int) -> None:
        settings = OPTIONS | {"cluster.failover-after": f"{failover_seconds}s"}
        self.create(folder, BIN, options=[*SMALL, *(f"--{name}={value}" for name, value in settings.items())])
        super().__init__(folder)
        self.processes = [*self.members, *self.brokers, *LONG_LIVED, *VICTIMS]
        self.proxies = {name: Proxy([self.port(name, at) for at in (GRPC, LINK, WEB, SQS)]) for name in self.brokers}
        self.leader = self.leadership = ""
        self.celery_url = ";".join(f"penstock://{address}" for address in self.proxied(WEB))
        self.write_access("initial")
        program = {"type": "echo", "command": ["sh", "-c", 'x=$(cat); echo "penstock-emit: $x" >&2; printf %s "$x"']}
        (folder / "programs.yaml").write_text(json.dumps({"queues": ["programs"], "handlers": [program]}))
        source = {"name": "soak", "sqlite": {"path": "outbox.db", "poll_interval": "500ms"}}
        (folder / "relay.yaml").write_text(json.dumps({"sources": [source]}))
        schema = subprocess.check_output([BIN / "penstock-relay", "schema", "sqlite"], text=True)
        with contextlib.closing(sqlite3.connect(folder / "outbox.db")) as database:
            database.executescript(f"PRAGMA journal_mode = WAL; {schema}")

    def proxied(self, offset: int) -> list[str]:
        return [f"{HOST}:{self.port(name, offset)}" for name in self.brokers]

    def write_access(self, token: str) -> None:
        access = {
            "rules": [{"who": ["anonymous", "rotated"], "queues": ["*"], "rights": ["all"]}],
            "tokens": [{"who": "rotated", "sha256": hashlib.sha256(token.encode()).hexdigest(), "ends": "2999-01-01"}],
            "quotas": [{"name": "team", "queues": ["quotas"], "stored_bytes": QUOTA_BYTES, "enqueue_rate": 3}],
        }
        (self.folder / "access.new").write_text(json.dumps(access))
        (self.folder / "access.new").replace(self.folder / "access.yaml")

    def command(self, name: str) -> list[str]:
        if name in self.members:
            return [*super().command(name), "--pre-vote"]
        if name in self.brokers:
            return [*super().command(name), f"--sqs.address={self.address(name, SQS)}", f"--backup.dir=backups-{name}"]
        python = [sys.executable, "-m", "penstock", "worker", "handlers:worker", "--name", name, "--log-level=warning"]
        celery = [sys.executable, "-m", "celery", "-A", "celery_app", "-b", self.celery_url, "worker", "-E", "-c2"]
        commands = {
            "python": python,
            "python-victim": [*python, "--processes=3", "--preload", "--max-tasks-per-child=200"],
            "celery": [*celery, "-n", f"{name}@soak", "--pool=prefork"],
            "celery-victim": [*celery, "-n", f"{name}@soak", "--pool=threads"],
            "programs": [str(BIN / "penstock-worker"), "--config", "programs.yaml"],
            "relay": [str(BIN / "penstock-relay"), "--config", "relay.yaml"],
        }
        endpoint, path = ",".join(self.proxied(GRPC)), f"{Path(__file__).parent}:{os.environ['PYTHONPATH']}"
        return ["env", f"PENSTOCK_ENDPOINT={endpoint}", f"PYTHONPATH={path}", "C_FORCE_ROOT=1", *commands[name]]

    def await_start(self, name: str) -> None:
        if name in self.brokers:
            super().await_start(name)
            self.proxies[name].listen()

    def reap(self, name: str) -> None:
        if name in self.brokers:
            self.proxies[name].refuse()
        if child := self._children.get(name):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)  # Celery's pool would outlive its worker.
        super().reap(name)

    def stop_gracefully(self, name: str) -> None:
        child = self._children[name]
        child.terminate()
        code = child.wait(LIMIT)
        self.reap(name)
        assert code == 0, f"{name} exited with code {code}"

    def heal(self) -> None:
        """Starts or resumes every process, and waits until the replicas are in sync."""
        self.start(*self.processes)
        self.await_well()
        view = until("a broker leads", lambda: view if "lead_time" in (view := self.view()) else None)
        self.leader, self.leadership = view["leader"], f"{view['leader']}/{view['epoch']}"

    def offline(self, directory: Path, *arguments: str | Path) -> None:
        command = [BIN / "penstock-broker", "--data-dir", directory, *arguments]
        ran = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT)
        assert ran.returncode == 0, ran.stdout + ran.stderr
