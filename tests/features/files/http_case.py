"""Transfers files through the web port, also over raw sockets."""

import hashlib
import json
import random
import socket
import ssl
from http.client import HTTPResponse
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

from harness.messages import Json
from harness.task_case import TaskCase
from harness.waiting import LIMIT, until

KIB, MIB = 1 << 10, 1 << 20
DATA = random.Random(1).randbytes(6 * MIB + 5)
EXPECT = "Expect: 100-continue"
CHUNKED = "Transfer-Encoding: chunked"


def chunk(data: bytes) -> bytes:
    return b"%x\r\n%s\r\n" % (len(data), data)


def head(*headers: str, name: str = "a.bin") -> bytes:
    return "\r\n".join([f"POST /files?queue=q&name={name} HTTP/1.1", "Host: localhost", *headers, "", ""]).encode()


def response_on(connection: socket.socket) -> tuple[int, Json]:
    """Fails if "100 Continue" comes first, which HTTPResponse would skip."""
    if not isinstance(connection, ssl.SSLSocket):
        assert connection.recv(12, socket.MSG_PEEK) != b"HTTP/1.1 100"
    with HTTPResponse(connection) as response:
        response.begin()
        return response.status, json.loads(response.read())


class HttpFileCase(TaskCase):
    def post(self, body: Any, headers: dict[str, str] | None = None, token: str | None = None, **query: str) -> Any:
        path = f"/files?{urlencode({'queue': 'q', 'name': 'a.bin', **query})}"
        return self.b.http("POST", path, body, headers, token or self.token)

    def upload(self, body: Any, headers: dict[str, str] | None = None, **query: str) -> Json:
        response = self.post(body, headers, **query)
        self.assertEqual(response.status, 200, response.body)
        return dict(json.loads(response.body))

    def with_input(self, file: Json) -> str:
        """Enqueues a task, and returns the path of its file."""
        task = self.start({"type": "h", "files": [file]})
        return f"/tasks/{task}/files/{quote(file['name'], safe='')}?input=true"

    def fetch(self, path: str, **headers: str) -> Any:
        return self.b.http("GET", path, None, {name.replace("_", "-"): value for name, value in headers.items()})

    def link(self, task: str, name: str, **fields: Any) -> str:
        return str(urlsplit(self.call("CreateFileLink", taskId=task, name=name, **fields)["url"]).path)

    def connect(self, request: bytes) -> socket.socket:
        connection = self.enterContext(socket.create_connection(("127.0.0.1", self.b.web_port), LIMIT))
        connection.sendall(request)
        return connection

    def assert_describes(self, file: Json, data: bytes) -> None:
        self.assertEqual((int(file.get("size", 0)), file["sha256"]), (len(data), hashlib.sha256(data).hexdigest()))

    def await_stored(self, at_least: int) -> None:
        until(f"{at_least} bytes are stored", lambda: self.count("storedBytes") >= at_least)

    def await_nothing_stored(self) -> None:
        until("the upload is deleted", lambda: self.count("storedBytes") == 0)
