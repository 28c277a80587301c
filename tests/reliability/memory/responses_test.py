#!/usr/bin/python3
"""Clients that stop reading must neither exhaust a broker's memory nor starve other clients, and lose nothing."""

import contextlib
import json
import os
import re
import signal
import socket
import sys
import tempfile
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import grpc

from harness import tiers
from harness.broker import METHODS, class_of, path_of
from harness.cluster_case import PATIENT, SMALL, ClusterCase
from harness.launcher import BrokerProcess
from harness.memory_cap import MemoryCap, peak_bytes
from harness.waiting import LIMIT, until
from local_cluster import GRPC, WEB

MEMORY = 256 << 20
CAP = MEMORY * 3 // 2  # it also covers the page cache and socket buffers
OPTIONS = (
    f"--limits.memory={MEMORY >> 20}MiB --limits.mailbox=16MiB --storage.block-cache=32MiB --storage.memtables=24MiB "
    "--sqs.address=127.0.0.1:0"
).split()
LARGE = os.urandom(500_000).hex().encode()
CALLS = 300
CLOSED = "the client is not reading responses"
HOUR = {"seconds": 3600}


def in_parallel(function: Callable[[Any], Any], items: Sequence[Any]) -> list[Any]:
    with ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(function, items))


def encode(method: str, **fields: Any) -> bytes:
    return bytes(class_of(METHODS[method].input_type)(**fields).SerializeToString())


def start(channel: grpc.Channel, method: str, **fields: Any) -> Any:
    """Starts a call whose responses are read only by iterating over it."""
    parse = class_of(METHODS[method].output_type).FromString
    return channel.unary_stream(path_of(method), None, parse)(encode(method, **fields), timeout=LIMIT)


def has_result(call: Any) -> bool:
    return bool(list(call)[-1].task.result == LARGE)


class Standalone(ClusterCase):
    def setUp(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        ports = ["--grpc.address=127.0.0.1:0", "--web.address=127.0.0.1:0", "--http.address="]
        prefix = self.enterContext(MemoryCap(CAP)).prefix
        options = [*ports, *SMALL, *OPTIONS, f"--data-dir={directory}/data"]
        broker = BrokerProcess(*options, log=directory / "log", prefix=prefix)
        self.addCleanup(broker.stop, signal.SIGKILL)
        self.port, self.web_port, self.pids = broker.grpc_port, broker.web_port, [broker.pid]
        self.log: Callable[[], str] = broker.log
        self.leader_log = self.log
        self.channel = self.connect()

    def tearDown(self) -> None:
        peaks = [peak_bytes(pid) for pid in self.pids]
        print(f"peak MiB: {[peak >> 20 for peak in peaks]}", file=sys.stderr)
        self.assertLessEqual(max(peaks), MEMORY)

    def connect(self, port: int = 0, adaptive_window: bool = False) -> grpc.Channel:
        options = {"enable_http_proxy": 0, "use_local_subchannel_pool": 1, "http2.bdp_probe": int(adaptive_window)}
        arguments = [(f"grpc.{name}", value) for name, value in options.items()]
        return self.enterContext(grpc.insecure_channel(f"127.0.0.1:{port or self.port}", arguments))

    def connect_socket(self, port: int) -> socket.socket:
        """Uses Ethernet's segment size, because loopback's lets the kernel buffer entire responses."""
        connection = self.enterContext(socket.socket())
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        connection.settimeout(LIMIT)
        connection.connect(("127.0.0.1", port))
        return connection

    def connect_freezing(self) -> grpc.Channel:
        """Returns a channel that stops reading its socket after ten large responses, like a suspended process."""
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        broker = self.connect_socket(self.port)

        def copy(source: socket.socket, target: socket.socket, left: int) -> None:
            with contextlib.suppress(OSError):  # either side may close first
                while left > 0 and (data := source.recv(1 << 16)):
                    target.sendall(data)
                    left -= len(data)

        def relay() -> None:
            with listener.accept()[0] as client:
                threading.Thread(target=copy, args=(broker, client, 10 * len(LARGE)), daemon=True).start()
                copy(client, broker, sys.maxsize)

        threading.Thread(target=relay, daemon=True).start()
        return self.connect(listener.getsockname()[1], adaptive_window=True)

    def send_http(self, port: int, path: str, body: Any = None, **headers: str) -> HTTPConnection:
        connection = HTTPConnection("127.0.0.1", port)
        connection.sock = self.connect_socket(port)
        headers = {"Content-Type": "application/json"} | headers
        connection.request("POST" if body else "GET", path, body and json.dumps(body), headers)
        return connection

    def call(self, method: str, **fields: Any) -> Any:
        def attempt() -> list[Any]:
            try:
                return list(start(self.channel, method, **fields))
            except grpc.RpcError as error:
                # A follower that falls behind etcd on a busy machine rejects calls without forwarding them.
                if "no leader at the moment" not in error.details():
                    raise
                return []

        return until("the follower knows its leader", attempt)[0]

    def add(self, **fields: Any) -> str:
        return str(self.call("Enqueue", task={"queue": "q", "type": "t", **fields}).result.task_id)

    def complete(self, result: bytes = LARGE, count: int = 1) -> None:
        tasks = self.call("Lease", queues=["q"], max_tasks=count, duration=HOUR).deliveries
        leases = [{"task_id": task.task_id, "fencing_token": task.fencing_token} for task in tasks]
        self.call("Finish", queue="q", outcomes=[lease | {"completed": {"result": result}} for lease in leases])

    def await_requests(self, channel: grpc.Channel) -> None:
        """Sends a small read behind the channel's earlier calls. It must not wait for their responses."""
        list(start(channel, "GetTask", task_id=self.add(queue="other")))

    def await_polls(self, count: int) -> None:
        until(lambda: sum(worker.waiting_polls for worker in self.call("ListWorkers").workers) == count)

    def start_worker(self, source: str, channel: grpc.Channel | None = None) -> Any:
        done = threading.Event()
        self.addCleanup(done.set)

        def requests() -> Any:
            hello = {"worker_name": "w", "queues": [source], "types": [{"type": "t"}], "concurrency": 50, "lease": HOUR}
            yield encode("Work", hello=hello)
            yield encode("Work", credit=50)
            done.wait()

        channel = channel or self.connect()
        work = channel.stream_stream(path_of("Work"), None, class_of(METHODS["Work"].output_type).FromString)
        stream = work(requests(), metadata=[("penstock-forward", "1")], timeout=LIMIT)
        self.assertTrue(next(stream).HasField("welcome"))
        return stream

    def assert_workers_keep_leases(self) -> None:
        for grace in until("a session is broken", lambda: re.findall(r" grace=(\S+)", self.leader_log())):
            self.assertRegex(grace, r"^(5\dm|1h)")

    def test_reads_wait_until_their_client_continues(self) -> None:
        task, stalled = self.add(), self.connect()
        self.complete()
        methods = ["GetTask", "WaitTask", "WatchTask"] * (CALLS // 3)
        calls = [start(stalled, method, task_id=task) for method in methods]
        self.await_requests(stalled)
        self.assertEqual(self.call("GetTask", task_id=task).task.result, LARGE)
        self.assertTrue(all(in_parallel(has_result, calls)))

    def test_waiters_receive_a_result_that_is_never_stored(self) -> None:
        task, stalled = self.add(result_retention={}), self.connect()
        calls = [start(stalled, method, task_id=task) for method in ["WaitTask", "WatchTask"] * (CALLS // 2)]
        for watch in calls[1::2]:
            next(watch)
        self.await_requests(stalled)
        self.complete()
        self.await_requests(stalled)
        self.assertTrue(all(in_parallel(has_result, calls)))

    def test_frozen_clients_are_disconnected_when_memory_is_scarce(self) -> None:
        task = self.add()
        channels = [self.connect_freezing() for _ in range(5)]
        for channel in channels:
            self.addCleanup(self.start_worker("idle", channel).cancel)
        calls = [start(channel, "WatchTask", task_id=task) for channel in channels * (CALLS // 5)]
        for call in calls:
            next(call)
        self.complete()
        until("a connection is closed", lambda: CLOSED in self.log())
        self.assert_workers_keep_leases()
        self.assertEqual(self.call("GetTask", task_id=task).task.result, LARGE)

    @tiers.slow
    def test_unread_streams_do_not_block_their_connection_forever(self) -> None:
        task, stalled = self.add(), self.connect()
        calls = [start(stalled, "WaitTask", task_id=task) for _ in range(CALLS)]
        self.complete()
        self.await_requests(stalled)
        until("the connection is closed", lambda: CLOSED in self.log())
        with self.assertRaises(grpc.RpcError) as raised:
            next(calls[-1])
        self.assertEqual(raised.exception.code(), grpc.StatusCode.UNAVAILABLE)

    def check_polls(self, count: int) -> None:
        stalled = self.connect()
        polls = [start(stalled, "Lease", queues=["q"], wait=HOUR, duration=HOUR) for _ in range(count)]
        self.await_polls(count)
        tasks = [self.add(payload=LARGE, retry_policy={"max_attempts": 1}) for _ in range(count)]
        if len(self.pids) == 1:  # a follower cannot requeue tasks
            until("tasks stay queued", lambda: self.call("GetQueue", name="q").queue.stats.running < 20)

        def receive(poll: Any) -> tuple[str, int, bool]:
            [delivery] = next(poll).deliveries
            return delivery.task_id, delivery.attempt, delivery.spec.payload == LARGE

        self.assertCountEqual(in_parallel(receive, polls), [(task, 1, True) for task in tasks])

    def test_stalled_polls_use_no_attempts(self) -> None:
        self.check_polls(40)

    @tiers.slow
    def test_many_stalled_polls(self) -> None:
        self.check_polls(200)

    @tiers.slow
    def test_a_burst_of_sqs_receives_gets_every_message_once(self) -> None:
        tasks = [self.add(payload=LARGE) for _ in range(100)]
        port = int(re.findall(r" sqs=(\d+)", self.log())[-1])
        request = {"QueueUrl": "/000000000000/q", "VisibilityTimeout": 3600, "AttributeNames": ["All"]}
        headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": "AmazonSQS.ReceiveMessage"}

        def receive(connection: HTTPConnection) -> str:
            [message] = json.load(connection.getresponse())["Messages"]
            self.assertEqual(message["Attributes"]["ApproximateReceiveCount"], "1")
            return str(message["MessageId"])

        received = in_parallel(receive, [self.send_http(port, "/", request, **headers) for _ in tasks])
        self.assertEqual(len(set(received)), len(tasks))

    @tiers.slow
    def test_a_burst_of_http_waiters_succeeds(self) -> None:
        task = self.add()
        waits = [self.send_http(self.web_port, path_of("WaitTask"), {"taskId": task}) for _ in range(CALLS)]
        self.complete()
        self.assertGreater(min(in_parallel(lambda wait: len(wait.getresponse().read()), waits)), len(LARGE))

    @tiers.slow
    def test_stalled_downloads_do_not_block_others(self) -> None:
        path = f"/tasks/{self.add()}/result"
        self.complete()
        downloads = [self.send_http(self.web_port, path) for _ in range(40)]
        self.assertEqual(downloads[-1].getresponse().read(), LARGE)
        self.assertIn(CLOSED, self.log())

    @tiers.slow
    def test_stalled_subscribers_learn_what_they_missed(self) -> None:
        self.call("CreateQueue", queue={"name": "q"})
        stalled = [start(self.connect(), "SubscribeTasks", queue="q") for _ in range(120)]
        for subscription in stalled:
            next(subscription)
        for _ in range(250):
            self.call("EnqueueMany", tasks=[{"queue": "q", "type": "t" * 250}] * 40)
            self.complete(b"", 40)
        received = missed = 0
        while received + missed < 10_000:
            response = next(stalled[0])
            received, missed = received + len(response.events), missed + response.missed
        self.assertEqual(received + missed, 10_000)
        self.assertGreater(missed, 0)


class Forwarded(Standalone):
    """The same through a follower."""

    def setUp(self) -> None:
        caps = [self.enterContext(MemoryCap(CAP)) for _ in range(3)]
        cluster = self.make(*PATIENT, *OPTIONS)
        for name, cap in zip(cluster.brokers, caps, strict=True):
            cluster.launch(name, [*cap.prefix, *cluster.command(name)])
        cluster.start()
        cluster.begin()
        leader = cluster.await_well()
        follower, self.bystander = self.others(leader)
        self.port, self.web_port = cluster.port(follower, GRPC), cluster.port(follower, WEB)
        self.pids = [cluster.pid(name) for name in (leader, follower, self.bystander)]
        self.log = lambda: cluster.log(follower)
        self.leader_log = lambda: cluster.log(leader)
        self.channel = self.connect()

    def test_a_suspended_follower_catches_up(self) -> None:
        self.cluster.send(self.bystander, signal.SIGSTOP)
        for _ in range(CALLS):
            self.add(payload=LARGE)
        self.cluster.send(self.bystander, signal.SIGCONT)
        self.cluster.await_well()

    def test_stalled_workers(self) -> None:
        stalled = [self.start_worker("q") for _ in range(80)]
        for _ in range(CALLS):
            self.add(payload=LARGE)
        until("a connection is closed", lambda: CLOSED in self.log())
        self.assert_workers_keep_leases()
        for stream in stalled:
            stream.cancel()
        tasks = [self.add(queue="healthy", payload=LARGE) for _ in range(20)]
        healthy = (task.task_id for frame in self.start_worker("healthy") for task in frame.deliveries)
        self.assertEqual([next(healthy) for _ in tasks], tasks)


if __name__ == "__main__":
    tiers.main()
