"""The HTTP endpoints /healthz, /readyz and /metrics of a worker."""

from __future__ import annotations

import dataclasses
import json
import logging
import socket
import socketserver
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler
from typing import Any

from penstock._health import Health
from penstock._worker.metrics import CONTENT_TYPE
from penstock.errors import InvalidArgument

_log = logging.getLogger("penstock.worker")
_SHUTDOWN_POLL = 0.1


class Probe(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True

    def __init__(self, address: str, health: Callable[[], Health], metrics: Callable[[], str]) -> None:
        host, _, port = str(address).rpartition(":")
        if not host or not port.isdecimal() or int(port) > 65_535:
            raise InvalidArgument(
                f"health_address: must be HOST:PORT, such as 127.0.0.1:8080, got {address!r}", field="health_address"
            )
        self.health = health
        self.metrics = metrics
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        try:
            super().__init__((host.strip("[]"), int(port)), _Request)
        except OSError as error:
            raise InvalidArgument(
                f"health_address: cannot listen on {address}: {error.strerror}; choose another address",
                field="health_address",
            ) from None
        threading.Thread(target=self.serve_forever, args=(_SHUTDOWN_POLL,), name="penstock-probe", daemon=True).start()
        _log.info("health probe listening url=%s", f"http://{host}:{self.server_address[1]}")

    def handle_error(self, request: Any, client_address: Any) -> None:
        _log.debug("health request failed", exc_info=True)  # probes often reset their connections

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class _Request(BaseHTTPRequestHandler):
    server: Probe
    timeout = 5

    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        if path == "/metrics":
            self._respond(200, CONTENT_TYPE, self.server.metrics())
            return
        health = self.server.health()
        passed = {"/healthz": health.live, "/readyz": health.ready}.get(path)
        if passed is None:
            self.send_error(404, explain="Use /healthz, /readyz or /metrics")
            return
        self._respond(200 if passed else 503, "application/json", json.dumps(dataclasses.asdict(health)))

    def _respond(self, status: int, content_type: str, text: str) -> None:
        body = text.encode()
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    def do_HEAD(self) -> None:
        self.do_GET()

    def log_message(self, format: str, *args: Any) -> None:
        _log.debug("health request %r", format % args)
