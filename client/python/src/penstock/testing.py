"""For tests of code that uses Penstock: a broker of its own for each test, with a clock that the test moves.

    with TestBroker() as broker:
        client = broker.client()
        task = client.enqueue("mail", "mail.remind", delay=86_400)
        broker.advance(86_400)

`FakeContext` is for handlers that are tested without a broker. The pytest fixture `penstock_broker` gives one to which clients, tasks and workers without an endpoint connect.
"""

from __future__ import annotations

import datetime
import os
import shutil
import subprocess
from collections.abc import Mapping
from typing import Any, Unpack

import grpc

from penstock import _payload
from penstock._client import Client
from penstock._context import Context
from penstock._convert import assign
from penstock._core import NewTask
from penstock._options import EnqueueOptions
from penstock._proto import dev_service_pb2 as pb
from penstock._proto import worker_service_pb2 as worker_pb
from penstock._status import error_of
from penstock._times import Seconds, to_datetime
from penstock._worker_core import CancelReason

_PROGRAM = "penstock-broker"


class _Nobody:
    def progress(self, run: Any, percent: float, text: str) -> None: ...
    def log(self, run: Any, line: str) -> None: ...
    def checkpoint(self, run: Any, data: bytes) -> None: ...


_NOBODY = _Nobody()


class FakeContext(Context):
    """A `Context` for calling a handler in a test: `welcome.function(FakeContext(attempt=2), "ada@example.org")`.

    It keeps what the handler says. `cancel` asks the handler to stop.
    """

    __slots__ = ("enqueued", "lines", "reports", "saved")

    def __init__(
        self,
        *,
        id: str = "0000000000001",
        queue: str = "test",
        type: str = "test",
        attempt: int = 1,
        max_attempts: int = 20,
        headers: Mapping[str, str] | None = None,
        checkpoint: Any = None,
    ) -> None:
        delivery = worker_pb.Delivery(task_id=id, attempt=attempt, max_attempts=max_attempts, fencing_token=attempt)
        delivery.spec.queue, delivery.spec.type = queue, type
        for name, value in (headers or {}).items():
            delivery.spec.headers[name] = value
        if checkpoint is not None:
            delivery.checkpoint = _payload.encode(checkpoint, "checkpoint")[0]
        super().__init__(delivery, _NOBODY)
        self.reports: list[tuple[float, str]] = []
        """What `progress` was called with."""
        self.lines: list[str] = []
        """What was logged."""
        self.saved: list[Any] = []
        """Checkpoints."""
        self.enqueued: list[NewTask] = []
        """Tasks that come with the completion."""

    def cancel(self, reason: CancelReason = "cancelled") -> None:
        self._cancel(reason)

    def progress(self, percent: float, text: str = "") -> None:
        self.reports.append((percent, text))

    def log(self, line: str) -> None:
        self.lines.append(line)

    def save_checkpoint(self, value: Any) -> None:
        _payload.encode(value, "checkpoint")  # as the real one, it refuses what cannot be saved
        self.saved.append(value)

    def enqueue(self, queue: str, type: str, payload: Any = None, **options: Unpack[EnqueueOptions]) -> None:
        super().enqueue(queue, type, payload, **options)
        self.enqueued.append(NewTask(queue, type, payload, **options))


class TestBroker:
    """A broker that keeps all in memory: `penstock-broker --dev`. It ends with this process.

    `program` is found by PENSTOCK_BROKER_PROGRAM or in PATH if it is not given. `still_clock`: time stands but for
    `advance`. Further arguments are options of the broker.
    """

    __test__ = False  # for pytest: it is no test

    def __init__(self, *arguments: str, program: str | None = None, still_clock: bool = False) -> None:
        program = program or os.environ.get("PENSTOCK_BROKER_PROGRAM") or _PROGRAM
        found = shutil.which(program)
        if found is None:
            raise FileNotFoundError(
                f"there is no {program}: build Penstock, and name its broker in PENSTOCK_BROKER_PROGRAM or put it into PATH"
            )
        command = [found, "--dev", "--until-input-ends", *(["--still-clock"] if still_clock else []), *arguments]
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, encoding="utf-8"
        )
        assert self._process.stdout is not None
        said = dict(self._process.stdout.readline().strip().partition("=")[::2] for _ in range(2))
        if "PENSTOCK_DEV_ENDPOINT" not in said:
            self.close()
            raise RuntimeError(f"{' '.join(command)} ended with exit code {self._process.returncode}")
        self.endpoint = said["PENSTOCK_ENDPOINT"]
        self._dev_endpoint = said["PENSTOCK_DEV_ENDPOINT"]
        self._channel: Any = None
        self._clients: list[Client] = []

    def client(self, **options: Any) -> Client:
        """A client of this broker. It is closed with the broker."""
        client = Client(self.endpoint, **options)
        self._clients.append(client)
        return client

    def advance(self, by: Seconds = 0.0) -> datetime.datetime:
        """Moves the broker's clock: tasks become due, schedules tick, results are forgotten. Returns its time.

        Workers keep what they run: leases and run timeouts count real time.
        """
        request = pb.AdvanceClockRequest()
        assign(request, "by", by)
        return to_datetime(pb.AdvanceClockResponse.FromString(self._call("AdvanceClock", request)).time)

    def stop(self) -> None:
        """The broker goes away, as if its machine had been switched off. What it acknowledged is kept for `start`."""
        self._call("StopBroker", pb.StopBrokerRequest())

    def start(self) -> None:
        """It comes back on the same endpoint."""
        self._call("StartBroker", pb.StartBrokerRequest())

    def _call(self, method: str, request: Any) -> bytes:
        if self._channel is None:
            self._channel = grpc.insecure_channel(self._dev_endpoint, options=[("grpc.enable_http_proxy", 0)])
        try:
            answer: bytes = self._channel.unary_unary(f"/penstock.v1.DevService/{method}")(
                request.SerializeToString(), timeout=30
            )
        except grpc.RpcError as error:
            raise error_of(error, self._dev_endpoint) from None
        return answer

    def close(self) -> None:
        """Ends the broker."""
        for client in getattr(self, "_clients", ()):
            client.close(wait=False)
        if getattr(self, "_channel", None) is not None:
            self._channel.close()
        self._process.kill()  # it has nothing to save, and would wait for its clients
        self._process.wait()
        if self._process.stdin is not None:
            self._process.stdin.close()
        if self._process.stdout is not None:
            self._process.stdout.close()

    def __enter__(self) -> TestBroker:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()
