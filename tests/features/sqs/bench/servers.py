"""Starts the servers that targets.py compares, on loopback."""

import contextlib
import os
import socket
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import aws
from bench_broker import Broker
from harness.ports import reserved_port
from harness.waiting import until
from programs import HERE, maven_classpath, run, running


@dataclass
class Server:
    pid: int
    port: int

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def create_queue(self) -> str:
        with contextlib.closing(aws.client(f"http://127.0.0.1:{self.port}")) as sqs:
            return str(sqs.create_queue(QueueName="bench")["QueueUrl"])


@contextlib.contextmanager
def penstock(programs: Path, port_name: str) -> Iterator[tuple[Server, Broker]]:
    with reserved_port() as port:
        addresses = {"web": "", port_name: f"127.0.0.1:{port}"}
        options = [word for name, address in addresses.items() for word in (f"--{name}.address", address)]
        with Broker(programs, options=options) as broker:
            yield Server(broker.process.pid, port), broker


@contextlib.contextmanager
def elasticmq(directory: Path) -> Iterator[Server]:
    (directory / "logback.xml").write_text('<configuration><root level="OFF"/></configuration>')
    classpath = maven_classpath(HERE / "bench/pom.xml", directory)
    with reserved_port() as port:
        properties = {
            "rest-sqs.bind-hostname": "127.0.0.1",
            "rest-sqs.bind-port": port,
            "node-address.host": "*",
            "logback.configurationFile": directory / "logback.xml",
        }
        options = [f"-D{name}={value}" for name, value in properties.items()]
        with _serve(port, "java", *options, "-cp", classpath, "org.elasticmq.server.Main") as server:
            yield server


@contextlib.contextmanager
def redis() -> Iterator[Server]:
    programs = run(HERE.parents[1] / "support/conda_env", "redis", "redis-server=8").strip()
    options = ["--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0", "--save", ""]
    with (
        reserved_port() as port,
        _serve(port, f"{programs}/redis-server", "--bind", "127.0.0.1", "--port", str(port), *options) as server,
    ):
        yield server


@contextlib.contextmanager
def _serve(port: int, *command: str) -> Iterator[Server]:
    with (
        tempfile.TemporaryDirectory(prefix="penstock_bench_") as directory,
        Path(directory, "log").open("w") as log,
        running(*command, cwd=directory, stdout=log, stderr=log) as process,
    ):
        until(f"{command[0]} listens", lambda: process.poll() is not None or _accepts(port))
        if process.returncode is not None:
            raise SystemExit(f"{command[0]} did not start:\n{Path(log.name).read_text()}")
        yield Server(process.pid, port)


def _accepts(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
