"""Writes output streams, and reads them over gRPC and as server-sent events."""

import json
import socket
from collections.abc import Iterable, Iterator
from http.client import HTTPResponse
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from harness.broker import GrpcStream
from harness.messages import Json, lease_of
from harness.scrape import scrape
from harness.task_case import Run, TaskCase
from harness.waiting import until

MEMORY = 256 << 20
SMALL = (
    f"--limits.memory={MEMORY >> 20}MiB --limits.mailbox=16MiB --storage.block-cache=32MiB --storage.memtables=24MiB"
)


class Event(NamedTuple):
    type: str
    id: str
    data: Json


def item(position: int, value: Any, step: str = "") -> Event:
    return Event("message", str(position), {"position": position, "step": step, "value": value})


def end(state: str = "completed", **data: Any) -> Event:
    return Event("end", "end", {"state": state, **data})


def parse_events(response: HTTPResponse) -> Iterator[Event]:
    fields: dict[str, str] = {}
    for chunk in response:
        for line in chunk.splitlines():  # as in a browser, a carriage return also ends a line
            name, _, value = line.decode().partition(": ")
            fields[name] = value
            if not line:
                yield Event(fields.get("event", "message"), fields["id"], json.loads(fields["data"]))
                fields = {}


def values(responses: Iterable[Json]) -> list[Any]:
    """Returns the items' values, "restart" for each marker, and the finished task's state."""
    found: list[Any] = []
    for response in responses:
        found += [json.loads(entry.get("json", '"restart"')) for entry in response.get("entries", [])]
        if "task" in response:
            found.append(response["task"]["state"])
    return found


class ReaderCase(TaskCase):
    def write(self, run: Run, *writes: Json, **fields: Any) -> Json:
        batch = lease_of(run.delivery) | {"writes": writes, **fields}
        return dict(self.call("Emit", queue=run.spec["queue"], batches=[batch])["results"][0])

    def emit(self, run: Run, *items: Any) -> None:
        self.assertNotIn("failure", self.write(run, *({"json": json.dumps(value)} for value in items)))

    def follow(self, task: str, token: str | None = None, **fields: Any) -> GrpcStream:
        stream: GrpcStream = self.b.grpc_stream("StreamOutput", {"taskId": task, **fields}, token or self.token)
        self.addCleanup(stream.close)
        self.assertEqual(next(stream)["taskId"], task)
        return stream

    def link(self, task: str, **fields: Any) -> str:
        return str(urlsplit(self.call("CreateStreamLink", taskId=task, **fields)["url"]).path)

    def events(self, path: str, last_id: str = "", token: str | None = None) -> Iterator[Event]:
        headers = {"Last-Event-ID": last_id} if last_id else {}
        response = self.enterContext(self.b.send("GET", path, headers=headers, token=token))
        self.assertEqual((response.status, response.getheader("Content-Type")), (200, "text/event-stream"))
        return parse_events(response)

    def stall(self, link: str, count: int) -> None:
        """Opens readers that never read."""
        for _ in range(count):
            stalled = self.enterContext(socket.socket())
            stalled.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)  # keeps the kernel's buffers small
            stalled.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            stalled.connect(("127.0.0.1", self.b.web_port))
            stalled.sendall(f"GET {link} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())

    def await_readers(self, count: int) -> None:
        until(f"{count} readers are open", lambda: scrape(self.b).values("output_readers") == [count])
