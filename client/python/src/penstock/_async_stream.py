"""What the broker streams, for event loops."""

from __future__ import annotations

import asyncio
import queue
import threading
from collections.abc import Callable
from typing import Any, Generic, TypeVar

from penstock._loop import waiter
from penstock._streams import Stream

S = TypeVar("S")


class AsyncStream(Generic[S]):
    """Iterate over it with `async for`, and close it when you have seen enough: it is an async context manager too."""

    def __init__(self, stream: Stream[S]) -> None:
        self._stream = stream
        # A thread of its own reads: those of the loop are few, and the interpreter waits for them when it ends.
        self._thread: threading.Thread | None = None
        self._lock = threading.Lock()  # orders a new request and the thread's exit
        self._wanted: queue.SimpleQueue[Callable[[Any], None]] = queue.SimpleQueue()

    def __aiter__(self) -> AsyncStream[S]:
        return self

    async def __anext__(self) -> S:
        future, done = waiter()
        with self._lock:
            if self._thread is None:
                self._thread = threading.Thread(target=self._read, name="penstock-stream", daemon=True)
                self._thread.start()
            self._wanted.put(done)
        try:
            values: list[S] = await future
        except asyncio.CancelledError:
            self._stream.close()
            raise
        if not values:
            raise StopAsyncIteration
        return values[0]

    def _read(self) -> None:
        """Reads one value for each that is wanted. None at the end, and then again whenever somebody asks."""
        while True:
            done = self._wanted.get()
            try:
                answer: Any = [next(self._stream)]
            except StopIteration:
                answer = []
            except Exception as error:
                answer = error
            done(answer)
            if isinstance(answer, list) and answer:
                continue
            with self._lock:
                if self._wanted.empty():
                    self._thread = None
                    return

    async def close(self) -> None:
        """Ends the iteration, also one that waits."""
        self._close()

    def _close(self) -> None:
        self._stream.close()
        self._wanted.put(lambda answer: None)  # so that the thread sees it

    async def __aenter__(self) -> AsyncStream[S]:
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()
