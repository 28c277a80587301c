"""Forks that run none of Python's fork hooks: real uWSGI, and fork() from C."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from penstock.testing import TestBroker

SITE = """
import asyncio, os, penstock
client = penstock.Client(token="secret-token", spool_dir="spool", spool_timeout=60)
for statement in {statements!r}:
    exec(statement)
    assert not client._core.connection.links(), statement

def application(environ, start_response):
    client.enqueue("mail", "t")
    client.submit("mail", "t").result(60)
    asyncio.run(client.as_async().enqueue("mail", "t"))
    client.enqueue_or_spool("mail", "t")
    assert client._core.connection.links()
    start_response("200 OK", [])
    return [b"%d" % os.getpid()]
"""
AT_IMPORT = [
    "client.queues.upsert('mail')",
    "task = client.submit('boot', 't').result(0)",
    "asyncio.run(client.as_async().enqueue('boot', 't'))",
    "asyncio.run(client.as_async().cancel(task))",
    "list(client.watch(task))",
    "with client.subscribe('boot') as updates: next(updates)",
    "client.enqueue_or_spool('boot', 't')",
]


@pytest.mark.parametrize(
    "options",
    [
        "--master",
        pytest.param("--processes 2", marks=pytest.mark.full),
        pytest.param("--master --threads 2", marks=pytest.mark.full),
        pytest.param("--master --py-call-uwsgi-fork-hooks", marks=pytest.mark.full),
    ],
)
def test_uwsgi_workers_inherit_no_connection(penstock_broker: TestBroker, tmp_path: Path, options: str) -> None:
    (tmp_path / "site_app.py").write_text(SITE.format(statements=AT_IMPORT))
    command = [sys.executable, "-c", "import pyuwsgi; pyuwsgi.run()", "--need-app", "--module", "site_app"]
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = listener.getsockname()
        command += ["--http-socket", f"fd://{listener.fileno()}", *options.split()]
        server = subprocess.Popen(command, cwd=tmp_path, pass_fds=[listener.fileno()], start_new_session=True)
    try:
        for _ in range(2):
            with socket.create_connection(address, timeout=120) as visitor, visitor.makefile("rb") as response:
                visitor.sendall(b"GET / HTTP/1.0\r\n\r\n")
                head, _, pid = response.read().partition(b"\r\n\r\n")
            assert head == b"HTTP/1.0 200 OK"
            assert pid.isdigit()
    finally:
        os.killpg(server.pid, signal.SIGKILL)
        server.wait()
    queues = penstock_broker.client().queues
    assert (queues.get("boot").stats.enqueued_total, queues.get("mail").stats.enqueued_total) == (3, 8)


def run_in_child_of_c_fork(statements: str, **variables: str) -> None:
    program = f"""
import asyncio, ctypes, os, select, signal, socket, sys, traceback, penstock, pytest
sys.setswitchinterval(1000)  # another thread's request for the GIL would block the child
client = penstock.Client(token="secret-token")
client.submit("q", "t").result()
if child := ctypes.PyDLL(None).fork():
    assert os.waitpid(child, 0)[1] == 0
    sys.exit()
signal.alarm(100)
try:
    unrelated = [end for _ in range(8) for end in socket.socketpair()]
    exec({statements!r})
    client.close()
    assert not any(b"secret-token" in end.recv(65536) for end in select.select(unrelated, [], [], 0)[0])
except BaseException:
    traceback.print_exc()
    os._exit(1)
os._exit(0)
"""
    subprocess.run([sys.executable, "-c", program], env=os.environ | variables, check=True, timeout=120)


@pytest.mark.full
def test_a_child_of_a_c_fork_rebuilds_its_state(penstock_broker: TestBroker) -> None:
    run_in_child_of_c_fork("client.get(client.submit('q', 't').result(60))")
    assert penstock_broker.client().queues.get("q").stats.enqueued_total == 2


@pytest.mark.full
def test_calls_name_the_uwsgi_option_if_grpc_cannot_recover(penstock_broker: TestBroker) -> None:
    calls = ["client.enqueue('q', 't')", "asyncio.run(client.as_async().queues.list())", "next(client.subscribe('q'))"]
    expect = "with pytest.raises(penstock.errors.FailedPrecondition, match='--lazy-apps'): "
    run_in_child_of_c_fork("\n".join(expect + call for call in calls), GRPC_ENABLE_FORK_SUPPORT="0")


def test_children_share_no_epoll_instance_with_their_parent(penstock_broker: TestBroker) -> None:
    source = """
import os, pathlib, penstock
penstock.default_client().enqueue("q", "t")
if (child := os.fork()) == 0:
    penstock.default_client().enqueue("q", "t")
    sockets = [path.stat().st_ino for path in pathlib.Path("/proc/self/fd").iterdir() if path.is_socket()]
    polled = "".join(path.read_text() for path in pathlib.Path(f"/proc/{os.getppid()}/fdinfo").iterdir())
    os._exit(not sockets or any(f" ino:{inode:x} " in polled for inode in sockets))
assert os.waitpid(child, 0)[1] == 0
"""
    subprocess.run([sys.executable, "-c", source], check=True, timeout=120)
