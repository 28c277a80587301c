"""A real in-memory broker for one test, with a clock that the test advances."""

from __future__ import annotations

import datetime
import importlib.util
import os
import shutil
import subprocess
import threading
from typing import Any

import grpc

from penstock._clock import GrpcTimeout, monotonic
from penstock._convert import assign
from penstock._names import suggest_names
from penstock._producer.client import Client
from penstock._proto import dev_service_pb2 as pb
from penstock._status import error_of
from penstock._times import Seconds, to_datetime, to_seconds
from penstock.errors import DeadlineExceeded, FailedPrecondition

_PROGRAM = "penstock-broker"
_POLL = 0.005


def _packaged_program() -> str | None:
    """The broker of the penstock-queue-bin wheel, which is in PATH only while its environment is activated."""
    spec = importlib.util.find_spec("penstock_bin")
    return os.path.join(os.path.dirname(spec.origin), "bin", _PROGRAM) if spec and spec.origin else None


@suggest_names
class TestBroker:
    """A broker that keeps all in memory: `penstock-broker --dev`. It ends with this process.

    `program` defaults to PENSTOCK_BROKER_PROGRAM, then the penstock-queue-bin wheel, then PATH. `still_clock`: time
    stands but for `advance`. Further arguments are options of the broker.
    """

    __test__ = False  # for pytest: it is no test

    def __init__(self, *arguments: str, program: str | None = None, still_clock: bool = False) -> None:
        program = program or os.environ.get("PENSTOCK_BROKER_PROGRAM") or _packaged_program() or _PROGRAM
        found = shutil.which(program)
        if found is None:
            raise FileNotFoundError(
                f"cannot find {program}; set PENSTOCK_BROKER_PROGRAM to the path of penstock-broker, add it to PATH, "
                "or install both wheels that deploy/package builds"
            )
        command = [found, "--dev", "--until-input-ends", *(["--still-clock"] if still_clock else []), *arguments]
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, encoding="utf-8"
        )
        assert self._process.stdout is not None
        said = dict(self._process.stdout.readline().strip().partition("=")[::2] for _ in range(2))
        if "PENSTOCK_DEV_ENDPOINT" not in said:
            self.close()
            raise RuntimeError(f"{' '.join(command)} exited with code {self._process.returncode}")
        self.endpoint = said["PENSTOCK_ENDPOINT"]
        self._dev_endpoint = said["PENSTOCK_DEV_ENDPOINT"]
        self._channel: Any = None
        self._clients: list[Client] = []

    def client(self, **options: Any) -> Client:
        """A client of this broker. It is closed with the broker."""
        options.setdefault("tls", False)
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

    def wait_for_step(self, task: str, step: str, *, timeout: Seconds = 30.0, client: Client | None = None) -> None:
        """Waits until a workflow has started a step, so that `advance` counts towards that step's sleep or timeout.

        Pass `client` if the broker requires TLS or a token.
        """
        if client is None:
            with Client(self.endpoint, tls=False) as own:
                return self.wait_for_step(task, step, timeout=timeout, client=own)
        deadline = monotonic() + to_seconds(timeout, "timeout")
        while True:
            info = client.get(task)
            steps = client.get_workflow(task).steps
            started = [each.name for each in steps if each.start_time is not None and each.state != "pending"]
            if step in started:
                return None
            if info.finished or monotonic() >= deadline:
                error = f"; its last error: {info.error.type}: {info.error.message}" if info.error else ""
                problem = f"task {task} is {info.state} and has not started step {step!r}, only {started}{error}"
                raise (FailedPrecondition if info.finished else DeadlineExceeded)(problem)
            threading.Event().wait(_POLL)  # the test may have patched time.sleep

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
                request.SerializeToString(), timeout=GrpcTimeout(30)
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
