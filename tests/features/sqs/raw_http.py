"""Requests to a local SQS port without an SDK."""

import http.client
import json
from contextlib import closing
from typing import Any, NamedTuple
from urllib.parse import urlencode
from xml.etree import ElementTree

from harness.waiting import LIMIT

FORM = {"Content-Type": "application/x-www-form-urlencoded"}


class Response(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def json(self) -> Any:
        return json.loads(self.body)

    def texts(self, element: str) -> list[str]:
        return [found.text or "" for found in ElementTree.fromstring(self.body).iterfind(f".//{{*}}{element}")]

    def error(self) -> tuple[int, str]:
        """The status and the Query error code, in either protocol."""
        if self.headers["Content-Type"] == "text/xml":
            return self.status, "".join(self.texts("Code"))
        return self.status, self.headers.get("x-amzn-query-error", "").partition(";")[0]


def target(action: str) -> dict[str, str]:
    return {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"AmazonSQS.{action}"}


def finish(connection: http.client.HTTPConnection) -> Response:
    with closing(connection), connection.getresponse() as response:
        return Response(response.status, response.headers, response.read())


class Port(NamedTuple):
    number: int

    def start(
        self, body: str | bytes, headers: dict[str, str], path: str = "/", method: str = "POST"
    ) -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection("127.0.0.1", self.number, timeout=LIMIT)
        connection.request(method, path, body, headers)
        return connection

    def send(self, body: str | bytes, headers: dict[str, str], path: str = "/", method: str = "POST") -> Response:
        return finish(self.start(body, headers, path, method))

    def json(self, action: str, headers: dict[str, str] | None = None, **members: object) -> Response:
        return self.send(json.dumps(members), target(action) | (headers or {}))

    def query(self, action: str, parameters: dict[str, str], path: str = "/") -> Response:
        return self.send(urlencode({"Action": action, **parameters}), FORM, path)

    def poll(self, url: str) -> http.client.HTTPConnection:
        members = {"QueueUrl": url, "WaitTimeSeconds": 20, "VisibilityTimeout": 3600}
        return self.start(json.dumps(members), target("ReceiveMessage"))
