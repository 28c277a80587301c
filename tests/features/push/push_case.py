"""A real worker, and an endpoint on loopback whose requests a test answers one by one."""

import base64
import contextlib
import json
import os
import queue
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from http.client import parse_headers
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from harness.broker import b64
from harness.messages import Json
from harness.paths import BIN
from harness.task_case import TaskCase
from harness.waiting import LIMIT, until

SECRET = "whsec_" + b64("a" * 32)
OTHER_SECRET = "whsec_" + b64("b" * 32)


class Request:
    def __init__(self, connection: socket.socket, target: str, headers: dict[str, str], body: bytes) -> None:
        self.connection, self.target, self.headers, self.body = connection, target, headers, body

    def respond(self, status: int = 200, body: bytes = b"", **headers: object) -> "Request":
        fields = {"content_length": len(body), **headers}
        head = "".join(f"{name.replace('_', '-')}: {value}\r\n" for name, value in fields.items())
        return self.write(f"HTTP/1.1 {status} Status\r\n{head}\r\n".encode() + body)

    def write(self, data: bytes) -> "Request":
        self.connection.sendall(data)
        return self

    def disconnect(self) -> None:
        self.connection.shutdown(socket.SHUT_RDWR)


class Endpoint:
    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}/hooks/"
        self.requests: queue.Queue[Request] = queue.Queue()
        self.connections = 0
        self.disconnected = threading.Event()
        threading.Thread(target=self._accept, args=(tls,), daemon=True).start()

    def next(self) -> Request:
        return self.requests.get(timeout=LIMIT)

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def _accept(self, tls: ssl.SSLContext | None) -> None:
        with contextlib.suppress(OSError):  # raised by close
            while True:
                connection, _ = self.listener.accept()
                self.connections += 1
                if tls:
                    connection = tls.wrap_socket(connection, server_side=True, do_handshake_on_connect=False)
                threading.Thread(target=self._read, args=(connection,), daemon=True).start()

    def _read(self, connection: socket.socket) -> None:
        with contextlib.suppress(ConnectionError, ssl.SSLError), connection, connection.makefile("rb") as stream:
            while line := stream.readline():
                method, target, _ = line.decode().split()
                assert method in ("POST", "CONNECT")
                headers = {name.lower(): value for name, value in parse_headers(stream).items()}
                request = Request(connection, target, headers, stream.read(int(headers.get("content-length", 0))))
                if method == "CONNECT":
                    self.requests.put(request)
                    stream.read()  # the tunnel's data
                    break
                # A TLS connection cannot be used by two threads at once.
                self.requests.put(request.respond() if isinstance(connection, ssl.SSLSocket) else request)
        self.disconnected.set()


@contextlib.contextmanager
def running(*command: object, **options: Any) -> Iterator[subprocess.Popen[Any]]:
    with subprocess.Popen(list(map(str, command)), **options) as process:
        try:
            yield process
        finally:
            process.terminate()


def retries(attempts: int, backoff: str = "0.001s") -> Json:
    return {"maxAttempts": attempts, "initialBackoff": backoff, "jitter": 0}


class PushCase(TaskCase):
    def setUp(self) -> None:
        super().setUp()
        self.files = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.endpoint = self.new_endpoint()

    def new_endpoint(self, tls: ssl.SSLContext | None = None) -> Endpoint:
        endpoint = Endpoint(tls)
        self.addCleanup(endpoint.close)
        self.addCleanup(lambda: self.assertTrue(endpoint.requests.empty(), "the endpoint got an unexpected request"))
        return endpoint

    def write(self, name: str, text: str) -> str:
        (self.files / name).write_text(text)
        return str(self.files / name)

    def start_function(self) -> str:
        host, port = "127.0.0.1", self.reserve_port()
        options = (
            "--source",
            Path(__file__).with_name("function.py"),
            "--target",
            "greet",
            "--host",
            host,
            "--port",
            port,
        )
        environment = {"WEBHOOK_SECRET": SECRET, "HOME": str(self.files), "PYTHONDONTWRITEBYTECODE": "1"}
        server = self.enterContext(running(sys.executable, "-m", "functions_framework", *options, env=environment))
        self.await_listening(server, (host, port))
        return f"http://{host}:{port}/"

    def await_listening(self, server: subprocess.Popen[Any], address: tuple[str, int]) -> None:
        def is_listening() -> bool:
            self.assertIsNone(server.poll())
            with socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET) as probe:
                return probe.connect_ex(address) == 0

        until(is_listening)

    def start_worker(
        self, handlers: dict[str, Json], environment: Json | None = None, **options: Any
    ) -> subprocess.Popen[Any]:
        """Starts a worker with one slot. `handlers` has the `http` section of each type."""
        config: Json = {
            "broker": options.pop("broker", None) or f"127.0.0.1:{self.b.grpc_port}",
            "queues": ["q"],
            "concurrency": 1,
            "drain_grace": "0s",
            "log": {"level": "trace", "file": str(self.files / "worker.log")},
            "handlers": [{"type": name, "http": http} for name, http in handlers.items()],
        }
        config["handlers"] += [{"type": name, "command": words} for name, words in options.pop("programs", {}).items()]
        path = self.write("worker.yaml", json.dumps(config | options))
        variables = {"PATH": os.environ["PATH"], "PENSTOCK_TOKEN": self.token or "", **(environment or {})}
        return self.enterContext(running(BIN / "penstock-worker", "--config", path, env=variables))

    def push(self, **http: Any) -> subprocess.Popen[Any]:
        return self.start_worker({"t": {"url": self.endpoint.url, **http}})

    def send(self, payload: bytes = b"{}", **fields: Any) -> str:
        return self.start({"type": "t", "payload": b64(payload), "retryPolicy": retries(2)}, **fields)

    def output(self, task: str) -> bytes:
        return base64.b64decode(self.ends(task, "completed").get("result", ""))

    def assert_unavailable(self, task: str) -> None:
        self.assertEqual(self.output(task), b"")
        self.assertEqual(self.get(task).get("resultContentType"), "application/vnd.penstock.unavailable")

    def errors(self, task: str) -> list[Json]:
        self.ends(task, "dead")
        return [attempt["error"] for attempt in self.get(task)["attempts"]]

    def task_log(self, task: str) -> str:
        return "\n".join(line["text"] for line in self.call("ListTaskLogLines", taskId=task).get("lines", []))

    def error_types(self, task: str) -> list[str]:
        return [error["type"] for error in self.errors(task)]

    def deliver(self, payload: bytes = b"{}", **fields: Any) -> Request:
        """Enqueues a task, and completes it with status 200."""
        task = self.send(payload, **fields)
        request = self.endpoint.next().respond()
        self.assertEqual(request.headers["penstock-task-id"], task)
        self.output(task)
        return request

    def accept(self, task: str) -> Request:
        """Answers the next request with 202, and waits until the task is blocked."""
        request = self.endpoint.next().respond(202)
        self.blocked(task)
        return request

    def call_back(self, request: Request, body: bytes = b"", suffix: str = "", method: str = "POST") -> int:
        path = urlsplit(request.headers["penstock-callback"]).path + suffix
        return int(self.b.http(method, path, body, {"Content-Type": "text/plain"}).status)
