"""What the broker streams, for event loops."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from penstock._rpc.intercept import Watch
from penstock._rpc.link import Link
from penstock._rpc.loop import waiter
from penstock._rpc.streams import Stream, Waiting
from penstock._rpc.token import unavailable
from penstock._rpc.transport.standard import on_own_thread
from penstock.errors import Cancelled

# How often a stream that waits for the token function checks whether its client was closed, in seconds.
_POLL = 0.5


async def _result_of(start: Callable[[Callable[[Any], None]], None]) -> Any:
    future, done = waiter()
    start(done)
    return await future


class _WaitingOnLoop(Waiting):
    """Suspends instead of blocking, so that a stream needs no thread."""

    _wake: Callable[[Any], None] | None = None

    async def for_token(self) -> None:
        if (renewal := self._connection.token.renewal()) is None:
            return
        renewal.add_done_callback(lambda _: self.interrupt())
        while not renewal.done():
            if self._is_closed():
                raise Cancelled("the client was closed")
            await self._sleep(_POLL, unless=renewal.done)
        if (cause := renewal.result()) is not None:
            raise unavailable(cause)

    async def for_message(self, link: Link, call: Any) -> bytes | None:
        message: bytes | None = await _result_of(lambda done: link.transport.read(call, done))
        return message

    async def for_test_queue(self, call: Callable[[], bytes]) -> bytes:
        message: bytes = await _result_of(lambda done: on_own_thread(call, done))  # it may run handlers
        return message

    async def for_test_watch(self, watch: Watch) -> bytes:
        return await watch.aread()

    async def for_fork(self) -> None:
        await _result_of(lambda done: self._connection.run(lambda: done(None)))

    async def pause(self, seconds: float) -> None:
        await self._sleep(seconds, unless=self._is_closed)

    async def _sleep(self, seconds: float, unless: Callable[[], bool]) -> None:
        woken, self._wake = waiter()
        try:
            if not unless() and not self._closed.is_set():
                await asyncio.wait([woken], timeout=seconds)
        finally:
            self._wake = None

    def interrupt(self) -> None:
        if (wake := self._wake) is not None:
            wake(None)


class AsyncStream[S]:
    """Iterate over it with `async for`, and close it when you have seen enough: it is an async context manager too."""

    def __init__(self, stream: Stream[S]) -> None:
        self._stream = stream
        stream._waiting = _WaitingOnLoop(stream._connection, stream._closed)
        self._reading = asyncio.Lock()

    def __aiter__(self) -> AsyncStream[S]:
        return self

    async def __anext__(self) -> S:
        try:
            async with self._reading:
                values = await self._stream._advance()
        except asyncio.CancelledError:
            self._stream.close()
            raise
        if not values:
            raise StopAsyncIteration
        return values[0]

    async def close(self) -> None:
        """Ends the iteration, also one that waits."""
        self._stream.close()

    async def __aenter__(self) -> AsyncStream[S]:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()
