"""What the broker streams, as an iterator that connects again when the broker was away."""

from __future__ import annotations

import functools
import math
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

import grpc
from google.protobuf.message import Message

from penstock._clock import monotonic
from penstock._rpc import backoff, fork, intercept, protocol
from penstock._rpc.connection import Connection, Way
from penstock._rpc.link import Link
from penstock._status import WrongPort, is_refused_for_now
from penstock.errors import Cancelled, Error, InvalidArgument, Unauthenticated, Unavailable

# A stream that lasted this many seconds resets the backoff. A message does not: a proxy may cut each stream after one.
_STABLE = 1.0


class Waiting:
    """Every way in which a stream waits. These methods block, so their coroutines never suspend."""

    def __init__(self, connection: Connection, closed: threading.Event) -> None:
        self._connection = connection
        self._closed = closed

    def _is_closed(self) -> bool:
        return self._closed.is_set() or self._connection.closed

    async def for_token(self) -> None:
        self._connection.token.renew(math.inf, self._is_closed)

    async def for_message(self, link: Link, call: Any) -> bytes | None:
        """None at the end of the call."""
        return next(call, None)

    async def for_test_queue(self, call: Callable[[], bytes]) -> bytes:
        return call()

    async def for_test_watch(self, watch: intercept.Watch) -> bytes:
        return watch.read()

    async def for_fork(self) -> None:
        self._connection.wait_for_fork()

    async def pause(self, seconds: float) -> None:
        self._closed.wait(seconds)

    def interrupt(self) -> None:
        """Any thread calls this after it has set `closed`."""


class Stream[T]:
    """Iterate over it, and close it when you have seen enough: it is a context manager too. Any thread may close it."""

    def __init__(
        self,
        connection: Connection,
        path: str,
        request: Message,
        read: Callable[[bytes, bool], tuple[T, bool]],
        fail_fast: bool,
        on_end: Callable[[], None] | None = None,
    ) -> None:
        self._on_end = {on_end} if on_end else set()  # the thread that takes it calls it
        # Takes a message, and whether it is the first after the broker was away. Gives the value, and whether it is the last.
        self._read = read
        self._connection = connection
        self._path = path
        self._request = request  # `read` may change it for the next connection
        self._fail_fast = fail_fast
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._waiting = Waiting(connection, self._closed)
        self._call: Any = None
        self._way: Way  # of the call
        self._checking = False  # the call is GetProtocol
        self._over = False
        self._failures = 0
        self._opened_at = 0.0
        self._heard_before = False
        self._test_watch: intercept.Watch | None = None

    def __iter__(self) -> Iterator[T]:
        return self

    def __next__(self) -> T:
        try:
            self._advance().send(None)
        except StopIteration as finished:
            values: list[T] = finished.value
        else:
            raise AssertionError("a synchronous stream was unexpectedly suspended")
        if not values:
            raise StopIteration
        return values[0]

    async def _advance(self) -> list[T]:
        """The next value, or an empty list at the end."""
        self._check_fork()
        try:
            return await self._next()
        finally:
            if self._over:
                self._end()
                if fork.in_uwsgi_master():
                    self.close()

    def _end(self) -> None:
        try:
            on_end = self._on_end.pop()
        except KeyError:
            return
        on_end()

    def __del__(self) -> None:
        if self._on_end and not sys.is_finalizing():
            self.close()

    def _check_fork(self) -> None:
        fork.check()
        if self._call is not None and self._way.link.inherited:
            self._call, self._lock = None, threading.Lock()

    async def _next(self) -> list[T]:
        first_way: Way | None = None
        rejected = False
        while not self._over and not self._closed.is_set():
            if intercept.current is not None:
                value, self._over = self._read(await self._intercepted(intercept.current), False)
                return [value]
            new = self._call is None
            try:
                if new:
                    await self._waiting.for_token()
                call = self._open()
                with self._way.link:
                    message = await self._waiting.for_message(self._way.link, call)
                    if message is None:
                        raise EOFError
                    if self._checking:
                        await self._waiting.for_message(self._way.link, call)
                        self._way.link.stream_ended(call)
            except EOFError:  # the broker stops
                error: Error = Unavailable("the broker ended the call")
            except grpc.RpcError as failure:
                error = self._connection.failed(self._way, failure)
                if self._checking:
                    error = protocol.translate(error)
            except (Cancelled, InvalidArgument, Unauthenticated) as final:
                self._over = True
                if self._closed.is_set():
                    break
                raise final from final.__cause__
            except ValueError:  # the channel was closed in this moment, for a fork
                await self._waiting.for_fork()
                self._call = None
                continue
            else:
                self._way.link.heard()
                if self._checking:
                    self._call, self._over = None, True  # a refusal ends the iteration
                    self._connection.check_protocol(message)
                    self._over = False
                    continue
                value, self._over = self._read(message, new and self._heard_before)
                self._heard_before = True
                return [value]
            self._call = None
            if self._closed.is_set():
                break
            was_rejected, rejected = rejected, isinstance(error, Unauthenticated)
            if rejected and not was_rejected and self._connection.token.function is not None:
                continue  # the function may have a newer token
            lost = isinstance(error, Unavailable) or error.code == "CANCELLED"
            # All readers reconnect at once after an outage, which can overload the broker.
            lost = lost or (self._heard_before and is_refused_for_now(error))
            first_way = first_way or self._way
            lost = lost and not isinstance(error, WrongPort)
            if not lost or (self._fail_fast and not self._heard_before and self._connection.tried_all(first_way)):
                self._over = True
                raise error
            self._failures = 1 if monotonic() - self._opened_at > _STABLE else self._failures + 1
            await self._waiting.pause(self._connection.pause(backoff.pause(self._failures)))
        return []

    async def _intercepted(self, backend: intercept.Backend) -> bytes:
        request = self._request.SerializeToString()
        if self._path != "TaskService/WatchTask":
            return await self._waiting.for_test_queue(functools.partial(backend.call, self._path, request))
        self._test_watch = self._test_watch or backend.watch(request)
        return await self._waiting.for_test_watch(self._test_watch)

    def _open(self) -> Any:
        with self._lock:
            if self._call is None:
                self._way, self._opened_at = self._connection.way(), monotonic()
                self._checking = not self._connection.protocol_checked
                path, body = (protocol.PATH, b"") if self._checking else (self._path, self._request.SerializeToString())
                with self._way.link:
                    method = self._way.link.method("unary_stream", path)
                    self._call = method(body, metadata=self._connection.token.metadata())
                    self._way.link.keep_open_for(self._call)
                if self._closed.is_set():  # `close` has found no call to cancel
                    self._call.cancel()
            return self._call

    def close(self) -> None:
        """Ends the iteration, also one that waits."""
        self._check_fork()
        self._closed.set()
        self._waiting.interrupt()
        with self._lock:
            if self._call is not None:
                self._call.cancel()
                if fork.in_uwsgi_master():
                    self._way.link.stream_ended(self._call)
                    self._call = None
        self._connection.release()
        self._end()

    def __enter__(self) -> Stream[T]:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()
