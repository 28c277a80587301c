#!/usr/bin/python3
"""Workers that stop reading must neither exhaust the broker's memory nor starve other workers."""

import queue
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any

import grpc

from harness import tiers
from harness.broker import METHODS, class_of, path_of
from harness.launcher import BrokerProcess
from harness.memory_cap import MemoryCap, peak_bytes
from harness.waiting import LIMIT, until

MEMORY = 256 << 20
LARGE = 1_000_000
WorkRequest = class_of(METHODS["Work"].input_type)
WorkResponse = class_of(METHODS["Work"].output_type)


def connect(port: int, large_window: bool = False) -> grpc.Channel:
    """Opens a connection of its own, whose streams accept 64 KiB without being read, or else several MiB."""
    options = {
        "grpc.enable_http_proxy": 0,
        "grpc.use_local_subchannel_pool": 1,
        "grpc.http2.bdp_probe": int(large_window),
    }
    return grpc.insecure_channel(f"127.0.0.1:{port}", list(options.items()))


def kernel_unsent_bytes(port: int) -> int:
    sockets = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
    return sum(int(fields[4].split(":")[0], 16) for fields in sockets if fields[1].endswith(f":{port:04X}"))


class Worker:
    """Reads deliveries only in `run`, and sends no heartbeats."""

    def __init__(self, channel: grpc.Channel, source: str, credit: int, session_id: str = "") -> None:
        self._requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        method = channel.stream_stream(path_of("Work"), WorkRequest.SerializeToString, WorkResponse.FromString)
        self._call = method(iter(self._requests.get, None), timeout=LIMIT)
        self._frame = 0
        hello = {"worker_name": "w", "queues": [source], "types": [{"type": "t"}], "concurrency": credit}
        self._requests.put(WorkRequest(hello={**hello, "lease": {"seconds": 3600}, "session_id": session_id}))
        self.session_id = next(self._call).welcome.session_id
        self._requests.put(WorkRequest(credit=credit))

    def run(self, count: int) -> list[str]:
        """Completes at least `count` tasks, and returns their IDs."""
        done: list[str] = []
        while len(done) < count:
            for task in next(self._call).deliveries:
                assert task.attempt == 1
                self._frame += 1
                outcome = {"task_id": task.task_id, "fencing_token": task.fencing_token, "completed": {}}
                self._requests.put(WorkRequest(outcomes=[outcome], frame_number=self._frame, credit=1))
                done.append(task.task_id)
        return done

    def close(self) -> None:
        self._requests.put(None)
        self._call.cancel()


class Deliveries(unittest.TestCase):
    def setUp(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        cap = self.enterContext(MemoryCap(MEMORY * 5 // 4))  # it also covers the page cache
        options = (
            f"--grpc.address=127.0.0.1:0 --http.address= --web.address= --limits.memory={MEMORY >> 20}MiB "
            "--limits.mailbox=16MiB --storage.block-cache=32MiB --storage.memtables=24MiB "
            "--disk.watermark=0 --disk.ballast=0"
        ).split()
        self.broker = BrokerProcess(
            *options, "--data-dir", directory / "data", log=directory / "log", prefix=cap.prefix
        )
        self.addCleanup(self.broker.stop, signal.SIGKILL)
        self.channel = self.enterContext(connect(self.broker.grpc_port))

    def tearDown(self) -> None:
        self.assertIsNone(self.broker.poll(), "the broker was killed")
        peak = peak_bytes(self.broker.pid)
        print(f"peak: {peak >> 20} MiB", file=sys.stderr)
        self.assertLessEqual(peak, MEMORY)

    def call(self, method: str, **fields: Any) -> Any:
        request = class_of(METHODS[method].input_type)(**fields)
        response = self.channel.unary_unary(path_of(method))(request.SerializeToString(), timeout=LIMIT)
        return class_of(METHODS[method].output_type).FromString(response)

    def enqueue(self, count: int, **sizes: int) -> list[str]:
        """Enqueues `count` batches with one task per queue, and returns the IDs of the first queue."""
        tasks = [{"queue": name, "type": "t", "payload": bytes(size)} for name, size in sizes.items()]
        return [self.call("EnqueueMany", tasks=tasks).results[0].task_id for _ in range(count)]

    def worker(self, source: str, credit: int, session_id: str = "") -> Worker:
        worker = Worker(self.channel, source, credit, session_id)
        self.addCleanup(worker.close)
        return worker

    def await_reason(self, task: str, text: str) -> None:
        until(text, lambda: any(text in reason.text for reason in self.call("ExplainTask", task_id=task).reasons))

    def release_backlog(self, count: int) -> str:
        """Makes large tasks available all at once, and returns the last."""
        self.enqueue(1, q=LARGE)
        self.call("PauseQueue", name="q")
        last = self.enqueue(count - 1, q=LARGE)[-1]
        self.call("ResumeQueue", name="q")
        return last

    def test_a_stalled_worker_leaves_tasks_to_others_and_continues(self) -> None:
        stalled = self.worker("q", 600)
        tasks = self.enqueue(400, q=LARGE)
        self.await_reason(tasks[-1], "of earlier deliveries")
        held = self.call("GetQueue", name="q").queue.stats.running
        self.assertLess(held, 20)
        self.assertEqual(self.worker("q", 600).run(400 - held), tasks[held:])
        self.assertEqual(stalled.run(held), tasks[:held])

    def test_a_crowd_of_stalled_workers_starves_nobody(self) -> None:
        small, idle = self.worker("small", 10), self.worker("idle", 1)
        crowd = [self.worker("q", 1) for _ in range(350)]
        self.await_reason(self.release_backlog(350), "limits.memory")
        self.assertEqual(self.enqueue(50, small=2_000), small.run(50))
        self.worker("q", 4).run(20)
        self.assertEqual(self.enqueue(5, idle=LARGE), idle.run(5))
        self.assertIn("does not read its deliveries", self.broker.log())
        self.worker("q", 1, crowd[0].session_id).run(1)

    @tiers.slow
    def test_a_frozen_process_with_full_sockets_starves_nobody(self) -> None:
        idle = self.worker("idle", 1)
        command = [sys.executable, __file__, "--freeze", str(self.broker.grpc_port)]
        frozen = self.enterContext(subprocess.Popen(command))
        self.addCleanup(frozen.kill)
        until("the process is frozen", lambda: "T (stopped)" in Path(f"/proc/{frozen.pid}/status").read_text())
        self.release_backlog(400)
        until("the budget is exhausted", lambda: "does not read its deliveries" in self.broker.log())
        self.assertLess(kernel_unsent_bytes(self.broker.grpc_port), 40 * LARGE)
        self.assertEqual(self.enqueue(5, idle=LARGE), idle.run(5))
        until("a connection is closed", lambda: "connection closed because" in self.broker.log())

    @tiers.slow
    def test_small_deliveries_keep_no_large_neighbors_in_memory(self) -> None:
        tasks = self.enqueue(400, q=5_000, other=LARGE)
        stalled = self.worker("q", 600)
        until("all tasks are dispatched", lambda: self.call("GetQueue", name="q").queue.stats.running == len(tasks))
        self.assertEqual(stalled.run(400), tasks)

    @tiers.slow
    def test_replaced_and_closed_streams_return_their_memory(self) -> None:
        tasks = self.enqueue(40, q=LARGE)
        worker = self.worker("q", 40)
        for number in range(80):
            self.await_reason(tasks[-1], "deliveries")
            if number % 2:
                worker.close()
            worker = self.worker("q", 40, worker.session_id)
        self.assertCountEqual(worker.run(40), tasks)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--freeze"]:
        channels = [connect(int(sys.argv[2]), large_window=True) for _ in range(40)]
        workers = [Worker(channel, "q", 64) for channel in channels]
        signal.raise_signal(signal.SIGSTOP)
    else:
        tiers.main()
