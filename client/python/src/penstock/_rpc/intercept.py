"""Lets the test helpers take the place of the broker for every client of the process."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from penstock._proto import task_pb2 as task_pb
from penstock._proto import task_service_pb2 as pb
from penstock.errors import Error


class Watch(Protocol):
    """The stream of a WatchTask call."""

    def read(self) -> bytes: ...

    async def aread(self) -> bytes: ...


class Backend(Protocol):
    """Called on the caller's thread."""

    def enqueue(self, specs: list[task_pb.TaskSpec], uids: Sequence[str] = ()) -> list[pb.EnqueueResult]:
        """With `uids`, the tasks are outbox rows, and calls can name them by these."""

    async def aenqueue(self, specs: list[task_pb.TaskSpec], uids: Sequence[str] = ()) -> list[pb.EnqueueResult]: ...

    async def before_wait(self, task_id: str) -> None:
        """Lets handlers run on the caller's event loop before an async client waits for the task."""

    def watch(self, request: bytes) -> Watch: ...

    def call(self, path: str, request: bytes) -> bytes:
        """Any other RPC, such as "TaskService/GetTask". For a stream, it is called once per message."""


current: Backend | None = None


def enqueue(backend: Backend, request: bytes) -> list[pb.EnqueueResult] | Error:
    return answer(lambda: backend.enqueue(list(pb.EnqueueManyRequest.FromString(request).tasks)))


async def aenqueue(backend: Backend, request: bytes) -> list[pb.EnqueueResult] | Error:
    try:
        return await backend.aenqueue(list(pb.EnqueueManyRequest.FromString(request).tasks))
    except Error as error:
        return error


def answer[T](call: Callable[[], T]) -> T | Error:
    """The argument for a completion callback."""
    try:
        return call()
    except Error as error:
        return error
