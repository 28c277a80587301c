"""One running system: its server, producers and workers."""

import os
import select
import signal
import subprocess
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from harness.waiting import LIMIT
from systems import System

Figures = dict[str, float]

PACED_RATE = 200
IDS_PER_COMMAND = 10**9
DRAIN_POLL_SECONDS = 0.2


def cpu_seconds(pid: int) -> float:
    """Includes the running descendants of the process."""
    seconds = time.clock_gettime(~pid << 3 | 2)  # as clock_getcpuclockid(3)
    for children in Path(f"/proc/{pid}/task").glob("*/children"):
        with suppress(OSError):  # the thread or its child has just exited
            seconds += sum(cpu_seconds(int(child)) for child in children.read_text().split())
    return seconds


def check_exactly_once(name: str, enqueued: set[int], started: list[int]) -> None:
    lost, extra = len(enqueued.difference(started)), len(started) - len(enqueued.intersection(started))
    if lost or extra:
        raise SystemExit(f"{name}: of {len(enqueued)} tasks, {lost} did not run, and {extra} runs were duplicates")


class LoadProcess(subprocess.Popen[bytes]):
    """Responds to each command with one line."""

    def __init__(self, command: list[str], log: Path) -> None:
        self._log = log
        with log.open("wb") as file:
            super().__init__(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=file)

    def send(self, command: str) -> None:
        assert self.stdin
        with suppress(BrokenPipeError):  # receive reports the exit
            os.write(self.stdin.fileno(), f"{command}\n".encode())

    def receive(self, timeout: float = LIMIT) -> bytes:
        assert self.stdout
        poller = select.poll()
        poller.register(self.stdout, select.POLLIN)
        if poller.poll(timeout * 1000) and (line := self.stdout.readline()):
            return line
        raise SystemExit(f"{self.args!r} exited or did not respond:\n{self._log.read_text()}")


class Deployment:
    def __init__(self, stack: ExitStack, system: System, processes: int, directory: Path) -> None:
        directory.mkdir()
        self.name = system.name
        self._server = system.start_server(stack, directory)
        self._next_id = 0

        def start(role: str, numbers: Iterable[int]) -> list[LoadProcess]:
            started = []
            for number in numbers:
                process = LoadProcess([*system.load, role, str(self._server.port)], directory / f"{role}{number}.log")
                started.append(stack.enter_context(process))
                stack.callback(process.kill)
            for process in started:
                process.receive()
            return started

        # The first worker creates the queue.
        self._workers = start("work", [0]) + start("work", range(1, processes))
        self._producers = start("produce", range(processes))
        self._pollers = self._workers if system.polls else []

    @contextmanager
    def turn(self) -> Iterator[None]:
        """Suspends polling workers between turns, because they would slow down the other systems."""
        for worker in self._pollers:
            worker.send_signal(signal.SIGCONT)
        yield
        for worker in self._pollers:
            worker.send_signal(signal.SIGSTOP)

    def warm_up(self, tasks_per_producer: int, seconds_per_step: float) -> None:
        remaining: float = tasks_per_producer * len(self._producers)
        while remaining > 0:
            remaining -= self.measure_throughput(seconds_per_step)["tasks"]

    def measure_throughput(self, seconds: float) -> Figures:
        server_before, clients_before = self._cpu_seconds()
        enqueued = self._run(self._producers, seconds, interval_micros=0)
        server, clients = self._cpu_seconds()
        sent, started = self._collect(enqueued)
        return {
            "tasks": len(sent),
            "tasks_per_second": len(sent) * 1e6 / (max(started) - min(sent)),
            "server_cpu_us": (server - server_before) * 1e6 / len(sent),
            "client_cpu_us": (clients - clients_before) * 1e6 / len(sent),
        }

    def measure_latency(self, seconds: float) -> Figures:
        sent, started = self._collect(self._run(self._producers[:1], seconds, 10**6 // PACED_RATE))
        waits = sorted((end - begin) / 1000 for begin, end in zip(sent, started, strict=True))
        return {
            "paced_tasks_per_second": len(waits) / seconds,
            "start_p50_ms": waits[len(waits) // 2],
            "start_p99_ms": waits[len(waits) * 99 // 100],
        }

    def _cpu_seconds(self) -> tuple[float, float]:
        return cpu_seconds(self._server.pid), sum(cpu_seconds(each.pid) for each in self._producers + self._workers)

    def _ask_workers(self, command: str) -> list[int]:
        for worker in self._workers:
            worker.send(command)
        return [int(word) for worker in self._workers for word in worker.receive().split()]

    def _run(self, producers: list[LoadProcess], seconds: float, interval_micros: int) -> list[range]:
        """Returns the enqueued IDs when as many tasks have started, or when the workers make no more progress."""
        first_ids = {}
        for producer in producers:
            self._next_id += IDS_PER_COMMAND
            first_ids[producer] = self._next_id
            producer.send(f"{self._next_id} {round(seconds * 1e6)} {interval_micros}")
        enqueued = [range(first, first + int(each.receive(seconds + LIMIT))) for each, first in first_ids.items()]
        started, deadline = 0, time.monotonic() + LIMIT
        while started < sum(map(len, enqueued)) and time.monotonic() < deadline:
            time.sleep(DRAIN_POLL_SECONDS)
            if (count := sum(self._ask_workers("count"))) > started:
                started, deadline = count, time.monotonic() + LIMIT
        return enqueued

    def _collect(self, enqueued: list[range]) -> tuple[list[int], list[int]]:
        """Returns the enqueue times and the start times of the tasks, in microseconds."""
        records = self._ask_workers("take")
        check_exactly_once(self.name, {task for ids in enqueued for task in ids}, records[0::3])
        return records[1::3], records[2::3]
