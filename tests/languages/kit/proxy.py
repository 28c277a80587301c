"""An HTTP/2 proxy that can terminate TLS, and end calls in each of the ways in which real proxies do."""

import asyncio
import collections
import contextlib
import socket
import ssl
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any, cast

from h2 import events
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.exceptions import ProtocolError, StreamClosedError

from kit.backoff import check_backoff
from kit.problem import LIMIT, BadCase

Headers = list[tuple[str, str]]

_GRPC_HEADERS = [(":status", "200"), ("content-type", "application/grpc")]
_TLS_HANDSHAKE = b"\x16\x03"  # the C++ library probes for TLS after a disconnect
_ERROR_PAGE = b"<html><body>The upstream server is unavailable.</body></html>"
_ENDINGS: dict[str, bytes | Headers] = {
    "no trailers": b"",
    "half a message": b"\0\0\0\0\x10half",
    "OK trailers": [("grpc-status", "0")],
    "trailers without a status": [("x-proxy", "closing")],
}
_HTTP_ERRORS = [f"HTTP {status}" for status in (401, 403, 404, 502, 503, 504)]
_FAULTS = {"GOAWAY", *_HTTP_ERRORS, *_ENDINGS, *(f"RST_STREAM {c.name}" for c in ErrorCodes)}


class Proxy:
    """One address that leads to the broker, until close(). Its connections live on its own event loop."""

    def __init__(self, target: str) -> None:
        host, _, port = target.rpartition(":")
        self._target = (host, int(port))
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._listener.setblocking(False)
        self.endpoint = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self.fault = ""
        self.hidden_service = ""
        self.failed_calls = 0
        self.links: set[_Link] = set()
        self._failing_since = 0.0
        self._tls: ssl.SSLContext | None = None
        self._handshakes: set[asyncio.Task[None]] = set()
        self._loop = asyncio.new_event_loop()
        self._loop.add_reader(self._listener, self._accept)
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def do(self, what: str) -> None:
        """Does what cases ask for."""
        if what == "check backoff":
            check_backoff(lambda: self.failed_calls, self._failing_since)
        elif what.startswith("hide "):
            self.hidden_service = what.removeprefix("hide ")
        elif what == "forward":
            self.hidden_service = ""
            self._run(self._set_fault(""))
        elif what in _FAULTS:
            self._run(self._set_fault(what))
        else:
            raise BadCase(f"a proxy cannot {what}")

    def restart(self, tls: ssl.SSLContext) -> None:
        """Closes all connections. New ones need TLS."""
        self._tls = tls
        self._run(self._disconnect())

    def close(self) -> None:
        self._loop.call_soon_threadsafe(self._loop.remove_reader, self._listener)
        self._run(self._disconnect())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()
        self._listener.close()

    def _run(self, action: Coroutine[None, None, None]) -> None:
        asyncio.run_coroutine_threadsafe(action, self._loop).result(LIMIT)

    async def _set_fault(self, fault: str) -> None:
        self.fault, self.failed_calls, self._failing_since = fault, 0, time.monotonic()
        if fault:
            for link in list(self.links):
                link.fail_open_calls()

    async def _disconnect(self) -> None:
        for link in list(self.links):
            link.close()
        for handshake in self._handshakes:
            handshake.cancel()
        if self._handshakes:
            await asyncio.wait(self._handshakes)

    def _accept(self) -> None:
        accepted, _ = self._listener.accept()
        accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        handshake = self._loop.create_task(self._connect(accepted))
        self._handshakes.add(handshake)
        handshake.add_done_callback(self._handshakes.discard)

    async def _connect(self, accepted: socket.socket) -> None:
        link = _Link(self)
        self.links.add(link)
        try:
            await self._loop.create_connection(lambda: link.broker, *self._target)
            await self._loop.connect_accepted_socket(lambda: link.library, accepted, ssl=self._tls)
        except OSError:  # the broker is down, or one side rejected a certificate
            link.close()


class _Peer(asyncio.Protocol):
    """One HTTP/2 connection, with the output that waits for flow control."""

    def __init__(self, link: "_Link", client_side: bool, handle: Callable[[Any], None]) -> None:
        self.http = H2Connection(H2Configuration(client_side=client_side, header_encoding="utf-8"))
        self.http.initiate_connection()
        self._link = link
        self._handle = handle
        self._transport: asyncio.Transport | None = None
        self._output: dict[int, collections.deque[tuple[bytes | Headers, bool]]] = {}

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self.flush()

    def connection_lost(self, exc: Exception | None) -> None:
        self._link.close()

    def data_received(self, data: bytes) -> None:
        try:
            received = self.http.receive_data(data) if self._transport else []
        except ProtocolError:
            if not data.startswith(_TLS_HANDSHAKE):
                raise
            self._link.close()
            return
        if any(isinstance(event, events.ConnectionTerminated) for event in received):
            self._link.close()
        for event in received:
            if self._transport is None:
                return
            if isinstance(event, events.DataReceived):
                self.http.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
            self._handle(event)
        self._link.flush()

    def send(self, stream: int, content: bytes | Headers, end: bool = False) -> None:
        self._output.setdefault(stream, collections.deque()).append((content, end))

    def reset(self, stream: int, code: int) -> None:
        self.flush()
        with contextlib.suppress(StreamClosedError):
            self.http.reset_stream(stream, code)

    def flush(self) -> None:
        if self._transport is not None:
            self._output = {stream: rest for stream, rest in self._output.items() if not self._drain(stream)}
            self._transport.write(self.http.data_to_send())

    def _drain(self, stream: int) -> bool:
        """Returns whether nothing is left to send."""
        output = self._output[stream]
        while output and stream in self.http.streams and not self.http.streams[stream].closed:
            content, end = output.popleft()
            if not isinstance(content, bytes):
                self.http.send_headers(stream, content, end_stream=end)
                continue
            room = max(0, min(self.http.local_flow_control_window(stream), self.http.max_outbound_frame_size))
            if len(content) > room:
                output.appendleft((content[room:], end))
                if room == 0:
                    return False
            self.http.send_data(stream, content[:room], end_stream=end and len(content) <= room)
        return True

    def close(self) -> None:
        transport, self._transport = self._transport, None
        if transport is not None:
            transport.write(self.http.data_to_send())
            transport.abort()


class _Link:
    """A library's connection and its connection to the broker. A call has the same stream id on both."""

    def __init__(self, proxy: Proxy) -> None:
        self._proxy = proxy
        self._responded: dict[int, bool] = {}  # for each open call: whether the library has the response headers
        self.library = _Peer(self, False, self._from_library)
        self.broker = _Peer(self, True, self._from_broker)

    def flush(self) -> None:
        self.library.flush()
        self.broker.flush()

    def close(self) -> None:
        self._proxy.links.discard(self)
        self._responded.clear()
        self.library.close()
        self.broker.close()

    def fail_open_calls(self) -> None:
        while self._responded:
            stream, responded = self._responded.popitem()
            self.broker.reset(stream, ErrorCodes.CANCEL)
            self._fail(stream, responded)
        self.flush()

    def _from_library(self, event: Any) -> None:
        if not isinstance(event, events.RequestReceived):
            self._forward(event, self.broker)
        elif self._proxy.fault:
            self._fail(event.stream_id, responded=False)
        else:
            self._responded[event.stream_id] = False
            # The broker answers an unknown path with UNIMPLEMENTED.
            hidden = f"/penstock.v1.{self._proxy.hidden_service}/"
            headers = [(name, value.replace(hidden, "/Hidden/")) for name, value in event.headers]
            self.broker.http.send_headers(event.stream_id, headers)

    def _from_broker(self, event: Any) -> None:
        self._forward(event, self.library)
        if isinstance(event, events.StreamEnded):
            self._responded.pop(event.stream_id, None)

    def _forward(self, event: Any, to: _Peer) -> None:
        if getattr(event, "stream_id", None) not in self._responded:
            return
        if isinstance(event, events.ResponseReceived | events.TrailersReceived):
            self._responded[event.stream_id] = True
            to.send(event.stream_id, event.headers, event.stream_ended is not None)
        elif isinstance(event, events.DataReceived):
            to.send(event.stream_id, event.data, event.stream_ended is not None)
        elif isinstance(event, events.StreamReset):
            del self._responded[event.stream_id]
            to.reset(event.stream_id, event.error_code)

    def _fail(self, stream: int, responded: bool) -> None:
        self._proxy.failed_calls += 1
        kind, _, detail = self._proxy.fault.partition(" ")
        if kind == "GOAWAY":
            self.library.http.close_connection()
            self.close()
        elif kind == "RST_STREAM":
            self.library.reset(stream, ErrorCodes[detail])
        elif kind == "HTTP" and responded:
            self.library.reset(stream, ErrorCodes.INTERNAL_ERROR)  # too late for a status; nginx does the same
        else:
            if not responded:
                page = [(":status", detail), ("content-type", "text/html")]
                self.library.send(stream, page if kind == "HTTP" else _GRPC_HEADERS)
            self.library.send(stream, _ERROR_PAGE if kind == "HTTP" else _ENDINGS[self._proxy.fault], end=True)
            self.library.reset(stream, ErrorCodes.NO_ERROR)  # ends a request that is still open (RFC 9113, 8.1)
