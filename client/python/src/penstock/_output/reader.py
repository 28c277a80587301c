"""Reads a task's output stream, from threads and from event loops."""

from __future__ import annotations

import asyncio
import math
import weakref
from collections import deque
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack

from penstock import _payload, _timer
from penstock._clock import monotonic
from penstock._convert import assign, read
from penstock._models import TaskInfo
from penstock._output.models import OutputEnd, OutputEvent, OutputItem, OutputRestart, StreamLink
from penstock._producer.core import Core
from penstock._producer.operations import Operation
from penstock._proto import output_service_pb2 as pb
from penstock._rpc.async_stream import AsyncStream
from penstock._rpc.calls import Method
from penstock._times import Seconds
from penstock.errors import DeadlineExceeded

_CREATE_LINK = Method("OutputService/CreateStreamLink", pb.CreateStreamLinkResponse)


def create_link(task: str, lifetime: Seconds | None) -> Operation[StreamLink]:
    request = pb.CreateStreamLinkRequest(task_id=task)
    if lifetime is not None:
        assign(request, "lifetime", lifetime)
    return Operation(_CREATE_LINK, request, lambda response: read(StreamLink, response))


def _event(entry: pb.OutputEntry) -> OutputEvent:
    if not entry.HasField("restart"):
        return OutputItem(
            position=entry.position, value=_payload.decode_json(entry.json.encode(), "value"), step=entry.step
        )
    marker = entry.restart
    return OutputRestart(
        position=entry.position, attempt=marker.attempt, keep_through=marker.keep_through, steps=tuple(marker.steps)
    )


class _Reader:
    """Holds the events of one response at a time."""

    def __init__(self, core: Core, task: str, after: int, timeout: Seconds | None) -> None:
        request = pb.StreamOutputRequest(task_id=task)
        assign(request, "after_position", after, "after")
        self._task = task
        self._deadline = math.inf if timeout is None else core.deadline(timeout)
        self._events: deque[OutputEvent] = deque()
        self._closed = False

        def parse(message: bytes, after_gap: bool) -> tuple[list[OutputEvent], bool]:
            response = pb.StreamOutputResponse.FromString(message)
            if events := [_event(entry) for entry in response.entries]:
                request.after_position = response.entries[-1].position
            if finished := response.HasField("task"):
                events.append(OutputEnd(task=read(TaskInfo, response.task)))
            return events, finished

        self._cleanup = ExitStack()
        self._responses = core.stream("OutputService/StreamOutput", request, parse)
        self._cleanup.callback(self._responses.close)
        self._release = weakref.finalize(self, self._cleanup.close)
        self._release.atexit = False
        if timeout is not None:
            interrupt = weakref.WeakMethod(self._responses.close)
            _timer.call_at(self._deadline, lambda: close() if (close := interrupt()) else None)

    def _receive(self, events: list[OutputEvent] | None) -> None:
        if events is not None:
            self._events.extend(events)
        elif not self._closed and monotonic() >= self._deadline:
            raise DeadlineExceeded(f"timed out reading the output of task {self._task}; pass after= to continue")
        else:
            self._close()

    def _take(self) -> OutputEvent:
        if (event := self._events.popleft()).kind == "end":
            self._close()
        return event

    def _close(self) -> None:
        self._closed = True
        self._release()


class OutputStream(_Reader):
    """An iterator of events, and a context manager. Leaving a `for` loop closes it."""

    def __iter__(self) -> Iterator[OutputEvent]:
        with self:
            while (event := next(self, None)) is not None:
                yield event

    def __next__(self) -> OutputEvent:
        while not self._closed:
            if self._events:
                return self._take()
            try:
                self._receive(next(self._responses, None))
            except BaseException:  # continuing might skip a response
                self._close()
                raise
        raise StopIteration

    def close(self) -> None:
        """Ends the iteration. Any thread may call it."""
        self._close()

    def __enter__(self) -> OutputStream:
        return self

    def __exit__(self, *error: object) -> None:
        self._close()


class AsyncOutputStream(_Reader):
    """`OutputStream` for `async for`. A cancelled `anext` loses no event."""

    def __init__(self, core: Core, task: str, after: int, timeout: Seconds | None) -> None:
        super().__init__(core, task, after, timeout)
        self._async_responses = AsyncStream(self._responses)
        self._pending: asyncio.Future[list[OutputEvent] | None] | None = None

    async def __aiter__(self) -> AsyncIterator[OutputEvent]:
        async with self:
            while (event := await anext(self, None)) is not None:
                yield event

    async def __anext__(self) -> OutputEvent:
        while not self._closed:
            if self._events:
                return self._take()
            pending = self._pending = self._pending or asyncio.ensure_future(anext(self._async_responses, None))
            try:
                events = await asyncio.shield(pending)
                if pending is self._pending:
                    self._pending = None
                    self._receive(events)
            except Exception:
                self._close()
                raise
        raise StopAsyncIteration

    async def close(self) -> None:
        self._close()

    async def __aenter__(self) -> AsyncOutputStream:
        return self

    async def __aexit__(self, *error: object) -> None:
        self._close()
