"""Starts each server on loopback with a new data directory. The exit stack kills it."""

import os
import signal
import socket
import subprocess
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

from harness.launcher import BrokerProcess
from harness.waiting import until
from local_cluster import free_ports


class Server(NamedTuple):
    pid: int
    port: int


def _listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def _kill_group(pid: int) -> None:
    with suppress(ProcessLookupError):
        os.killpg(pid, signal.SIGKILL)


def _launch(stack: ExitStack, directory: Path, command: list[str], port: int, **variables: str) -> Server:
    log = directory / "server.log"
    with log.open("ab") as file:
        process = subprocess.Popen(
            command,
            cwd=directory,
            env=os.environ | variables,
            stdin=subprocess.DEVNULL,
            stdout=file,
            stderr=file,
            process_group=0,
        )
    stack.enter_context(process)
    stack.callback(_kill_group, process.pid)
    until(f"{command[0]} listens", lambda: process.poll() is not None or _listens(port))
    if process.returncode is not None:
        raise SystemExit(f"{command[0]} exited with code {process.returncode}:\n{log.read_text()}")
    return Server(process.pid, port)


def penstock(build: Path, stack: ExitStack, directory: Path) -> Server:
    addresses = ["--grpc.address", "127.0.0.1:0", "--http.address", "", "--web.address", ""]
    broker = BrokerProcess(
        "--data-dir", directory / "data", *addresses, log=directory / "server.log", programs=build / "bin"
    )
    stack.callback(broker.stop, signal.SIGKILL)
    return Server(broker.pid, broker.grpc_port)


def redis(appendfsync: str, stack: ExitStack, directory: Path) -> Server:
    port = free_ports(1)
    durability = ["--appendonly", "yes", "--appendfsync", appendfsync]
    no_background_work = ["--save", "", "--auto-aof-rewrite-percentage", "0"]
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), *durability, *no_background_work]
    return _launch(stack, directory, command, port)


def rabbitmq(stack: ExitStack, directory: Path) -> Server:
    port = free_ports(3)
    (directory / "rabbitmq.conf").write_text(f"listeners.tcp.1 = 127.0.0.1:{port}\n")
    variables = {
        "HOME": str(directory),
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "ERL_EPMD_PORT": str(port + 1),
        # Busy waiting would take CPU time from the clients.
        "ERL_FLAGS": "+sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}",
        "RABBITMQ_NODENAME": "bench@localhost",
        "RABBITMQ_DIST_PORT": str(port + 2),
        "RABBITMQ_MNESIA_BASE": f"{directory}/data",
        "RABBITMQ_LOG_BASE": f"{directory}/log",
        "RABBITMQ_CONF_ENV_FILE": os.devnull,
        "RABBITMQ_ENABLED_PLUGINS_FILE": f"{directory}/plugins",
        "RABBITMQ_CONFIG_FILE": f"{directory}/rabbitmq.conf",
    }
    # Erlang would otherwise leave a daemon behind.
    _launch(stack, directory, ["epmd"], port + 1, **variables)
    return _launch(stack, directory, ["/usr/lib/rabbitmq/bin/rabbitmq-server"], port, **variables)
