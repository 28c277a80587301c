"""How a coroutine waits. With `BLOCKING` it never yields, so `block_on` can run it on the caller's thread."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, Protocol, cast


class Mode(Protocol):
    is_async: bool

    async def wait[T](self, future: Future[T]) -> T: ...

    async def run[T](self, function: Callable[..., T], /, *args: Any) -> T:
        """Calls a function that may block, such as a read from a disk."""


class _Blocking:
    is_async = False

    async def wait[T](self, future: Future[T]) -> T:
        return future.result()

    async def run[T](self, function: Callable[..., T], /, *args: Any) -> T:
        return function(*args)


class _Awaiting:
    is_async = True

    async def wait[T](self, future: Future[T]) -> T:
        return await asyncio.wrap_future(future)

    async def run[T](self, function: Callable[..., T], /, *args: Any) -> T:
        return await asyncio.to_thread(function, *args)


BLOCKING: Mode = _Blocking()
AWAITING: Mode = _Awaiting()


def block_on[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that never yields to an event loop."""
    try:
        coroutine.send(None)
    except StopIteration as finished:
        return cast(T, finished.value)
    raise AssertionError("a blocking call yielded")
