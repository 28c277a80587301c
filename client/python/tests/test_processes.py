"""Forks, ends of processes, and signals: each in a process of its own."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from penstock.testing import TestBroker


def run(script: str, *, cwd: Path | None = None, env: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-c", textwrap.dedent(script)],
        capture_output=True,
        text=True,
        cwd=cwd,
        env={**os.environ, **(env or {})},
        check=False,
        timeout=300,  # ends what hangs
    )


def states(broker: TestBroker, queue: str) -> int:
    stats = broker.client().queues.get(queue).stats
    return stats.available


@pytest.mark.parametrize("support", ["", "0", "1"])
def test_a_client_made_before_a_fork_works_in_the_children(penstock_broker: TestBroker, support: str) -> None:
    """Whatever grpcio's own support of forks is set to."""
    ended = run(
        """
        import multiprocessing, os, threading
        import penstock

        client = penstock.default_client()

        def child(n):
            assert client.enqueue("forked", "t", n)
            client.submit("forked", "t", n)   # the child ends without waiting for it

        def busy():
            while not stop.is_set():
                client.enqueue("busy", "t")

        client.enqueue("busy", "t")
        stop = threading.Event()
        thread = threading.Thread(target=busy)
        thread.start()
        fork = multiprocessing.get_context("fork")
        for _ in range(3):
            children = [fork.Process(target=child, args=(n,)) for n in range(2)]
            for each in children: each.start()
            for each in children: each.join()
            assert [each.exitcode for each in children] == [0, 0]
        stop.set()
        thread.join()
        assert client.enqueue("forked", "t")
        """,
        env={"GRPC_ENABLE_FORK_SUPPORT": support} if support else None,
    )
    assert (ended.returncode, ended.stderr) == (0, "")
    assert states(penstock_broker, "forked") == 13


def test_a_worker_goes_on_after_its_handler_has_forked(penstock_broker: TestBroker) -> None:
    ended = run(
        """
        import multiprocessing
        import penstock

        worker = penstock.Worker(queues=["mail"])

        def child():
            penstock.default_client().enqueue("forked", "t")

        @worker.task("forks")
        def forks(context: penstock.Context) -> int:
            process = multiprocessing.get_context("fork").Process(target=child)
            process.start()
            process.join()
            assert process.exitcode == 0
            return context.attempt

        with worker:
            tasks = [forks.enqueue() for _ in range(3)]
            assert [task.wait() for task in tasks] == [1, 1, 1]
        """
    )
    assert ended.returncode == 0, ended.stderr
    assert states(penstock_broker, "forked") == 3


def test_a_script_that_ends_loses_no_task(penstock_broker: TestBroker) -> None:
    ended = run(
        """
        import asyncio
        import penstock

        client = penstock.Client()
        for n in range(1000):
            client.submit("mail", "t", n)

        async def main():
            asyncio.create_task(client.as_async().enqueue("mail", "t"))
            await asyncio.sleep(0)

        asyncio.run(main())
        """
    )
    assert (ended.returncode, ended.stderr) == (0, "")
    assert states(penstock_broker, "mail") == 1001


def test_a_script_ends_without_a_broker_and_says_what_it_lost(refusing_endpoint: str) -> None:
    ended = run(
        f"""
        import penstock
        penstock.Client("{refusing_endpoint}", timeout=0.3).submit("mail", "t")
        """
    )
    assert ended.returncode == 0
    assert "enqueue" in ended.stderr


WORKER = """
import penstock, sys, time

worker = penstock.Worker(queues=["mail"], drain_grace=60)

@worker.task("t")
def handler(seconds: float) -> str:
    print("began", flush=True)
    time.sleep(seconds)
    return "done"
"""


def start_worker(folder: Path, *arguments: str) -> subprocess.Popen[str]:
    (folder / "mail.py").write_text(WORKER)
    return subprocess.Popen(
        [sys.executable, "-m", "penstock", "worker", *(arguments or ["mail:worker"])],
        cwd=folder,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_lets_a_worker_finish(penstock_broker: TestBroker, tmp_path: Path, number: int) -> None:
    client = penstock_broker.client()
    task = client.enqueue("mail", "t", {"seconds": 0.5})
    with start_worker(tmp_path) as worker:
        assert worker.stdout is not None
        assert worker.stdout.readline() == "began\n"
        worker.send_signal(number)
        _, said = worker.communicate()
        assert worker.returncode == 0, said
        assert "send a second signal to stop immediately" in said
    assert client.get(task).state == "completed"


def test_a_second_signal_ends_a_worker_at_once(penstock_broker: TestBroker, tmp_path: Path) -> None:
    penstock_broker.client().enqueue("mail", "t", {"seconds": 3600})
    with start_worker(tmp_path) as worker:
        assert worker.stdout is not None
        assert worker.stderr is not None
        assert worker.stdout.readline() == "began\n"
        worker.send_signal(signal.SIGINT)
        while "second signal" not in worker.stderr.readline():
            pass
        worker.send_signal(signal.SIGINT)
        assert worker.wait() == 130


def test_a_second_signal_returns_control_to_the_application(penstock_broker: TestBroker) -> None:
    penstock_broker.client().enqueue("mail", "t", {"seconds": 3600})
    program = WORKER.replace("=60", "=3600") + "try: worker.run()\nfinally: print(worker.health().live)"
    pipe = subprocess.PIPE
    with subprocess.Popen([sys.executable, "-c", program], stdout=pipe, stderr=pipe, text=True) as worker:
        assert worker.stdout is not None
        assert worker.stderr is not None
        assert worker.stdout.readline() == "began\n"
        worker.terminate()
        assert any("second signal" in line for line in worker.stderr)
        worker.terminate()
        assert worker.stdout.read() == "False\n"
        assert worker.wait() == 143


@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("post:worker", "cannot find module 'post' in"),
        ("mail:workers", "mail has no 'workers'"),
        ("mail:handler", "mail:handler must be a penstock.Worker, got Task"),
        ("broken", "cannot import broken: ModuleNotFoundError: No module named 'nothing' ("),
        ("empty", "empty has no workers; specify one, such as empty:worker"),
    ],
)
def test_the_command_line_says_what_is_wrong(tmp_path: Path, name: str, problem: str) -> None:
    (tmp_path / "broken.py").write_text("import nothing\n")
    (tmp_path / "empty.py").write_text("")
    with start_worker(tmp_path, name) as worker:
        _, said = worker.communicate()
        assert worker.returncode == 2
        assert said.startswith("penstock: ")
        assert problem in said
        assert "Traceback" not in said


def test_a_task_has_the_same_name_in_the_program_that_runs_it(penstock_broker: TestBroker, tmp_path: Path) -> None:
    (tmp_path / "shop.py").write_text(
        "import penstock\n"
        "worker = penstock.Worker(queues=['shop'])\n"
        "@worker.task\n"
        "def pay() -> None: ...\n"
        "if __name__ == '__main__': print(pay.type)\n"
    )
    for command in (["shop.py"], ["-m", "shop"], ["-c", "import shop; print(shop.pay.type)"]):
        ran = subprocess.run([sys.executable, *command], cwd=tmp_path, capture_output=True, text=True, check=True)
        assert ran.stdout == "shop.pay\n"
