"""Reads an HTTP response."""

from __future__ import annotations

import http.client
import socket
from typing import NamedTuple


class Response(NamedTuple):
    status: int
    headers: dict[str, str]  # with lowercase names
    body: bytes
    will_close: bool


def read_response(connection: socket.socket) -> Response:
    with http.client.HTTPResponse(connection) as response:
        # The standard header parser costs a quarter of an enqueue's CPU time, so the usual response bypasses it.
        head, separator, _ = response.fp.peek().partition(b"\r\n\r\n")
        if separator and head.startswith(b"HTTP/1.1 200 "):
            lines = [line.partition(":") for line in head.decode("latin-1").lower().split("\r\n")[1:]]
            headers = {name: value.strip() for name, _, value in lines}
            if headers.get("content-length", "").isdecimal() and "transfer-encoding" not in headers:
                response.fp.read(len(head) + len(separator))
                body = response.fp.read(length := int(headers["content-length"]))
                if len(body) < length:
                    raise http.client.IncompleteRead(body, length - len(body))
                return Response(200, headers, body, "close" in headers.get("connection", ""))
        response.begin()
        headers = {name.lower(): value for name, value in response.getheaders()}
        return Response(response.status, headers, response.read(), response.will_close)
