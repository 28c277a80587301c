"""Calls through grpcio's public API. It works with every channel, including those with interceptors."""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Iterator
from typing import Any, Protocol

from penstock._clock import GrpcTimeout
from penstock._rpc import gevent
from penstock._rpc.token import Metadata

PACKAGE = "/penstock.v1."


class Duplex(Protocol):
    """A bidirectional stream. Only `read` blocks, and no other method runs a callback on its caller's thread."""

    def write(self, message: bytes | None) -> None:
        """Starts a write from any thread. The next one must wait for `on_written`. None only triggers that callback."""

    def read(self, on_message: Callable[[bytes], None]) -> None:
        """Runs the stream to its end, and raises grpc.RpcError unless the status is OK. Call it exactly once."""

    def cancel(self) -> None: ...


class Transport:
    """Messages are bytes. Every method raises ValueError, and sends nothing, if the channel is closed."""

    def __init__(self, channel: Any) -> None:
        self._channel = channel
        self._lock = threading.Lock()
        self._methods: dict[tuple[str, str], Any] = {}

    def detach(self) -> None:
        """Drops the references to the channel. Call it before closing the channel."""
        with self._lock:
            self._channel = None
            self._methods.clear()

    def _require_channel(self) -> Any:
        if (channel := self._channel) is None:
            raise ValueError("the channel is closed")
        return channel

    def method(self, kind: str, path: str) -> Any:
        """Returns grpcio's callable. `kind` names the channel's method that creates it."""
        if (method := self._methods.get((kind, path))) is None:
            with self._lock:
                method = self._methods[kind, path] = getattr(self._require_channel(), kind)(PACKAGE + path)
        return method

    def call(self, path: str, request: bytes, timeout: float, metadata: Metadata | None) -> tuple[bytes | None, Any]:
        """Like grpcio's `with_call`."""
        method = self.method("unary_unary", path)
        response, call = method.with_call(request, timeout=GrpcTimeout(timeout), metadata=metadata)
        return response, call

    def start(self, path: str, request: bytes, timeout: float, metadata: Metadata | None) -> Any:
        """Like grpcio's `future`. The caller must add exactly one done callback."""
        return self.method("unary_unary", path).future(request, timeout=GrpcTimeout(timeout), metadata=metadata)

    def read(self, call: Any, done: Callable[[Any], None]) -> None:
        """Starts reading one message of a `unary_stream` call. `done` gets it, an exception, or None at the end."""
        on_own_thread(lambda: next(call, None), done)

    def duplex(self, path: str, first: bytes, metadata: Metadata, on_written: Callable[[], None]) -> Duplex:
        """Opens a stream and starts writing its first message."""
        return _IteratorDuplex(self.method("stream_stream", path), first, metadata, on_written)


def on_own_thread(function: Callable[[], Any], done: Callable[[Any], None]) -> None:
    """Passes the result or the exception to `done`. An executor has few threads, and would delay the process's exit."""

    def run() -> None:
        try:
            result = function()
        except Exception as error:
            result = error
        done(result)

    gevent.start_daemon("penstock-stream", run)


class _IteratorDuplex:
    def __init__(self, method: Any, first: bytes, metadata: Metadata, on_written: Callable[[], None]) -> None:
        self._writes: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._writes.put(first)
        self._ended = False
        self._call = method(self._requests(on_written), metadata=metadata)

    def _requests(self, on_written: Callable[[], None]) -> Iterator[bytes]:
        while not self._ended:
            if (message := self._writes.get()) is not None:
                yield message  # grpcio resumes the generator once the message is written
            on_written()

    def write(self, message: bytes | None) -> None:
        self._writes.put(message)

    def read(self, on_message: Callable[[bytes], None]) -> None:
        try:
            for message in self._call:
                on_message(message)
        finally:
            self.cancel()
            self._ended = True
            self._writes.put(None)

    def cancel(self) -> None:
        self._call.cancel()
