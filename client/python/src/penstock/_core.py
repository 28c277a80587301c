"""What a client has, whether it is called from threads or from an event loop."""

from __future__ import annotations

import os
import time
import weakref
from collections.abc import Iterable
from typing import Any, Unpack

from penstock import _at_exit, _tracing
from penstock._calls import Calls
from penstock._connection import Connection, Endpoint, Tls
from penstock._enqueue import Enqueuer
from penstock._frames import Part
from penstock._options import EnqueueOptions, varint, write_task
from penstock._times import Seconds, to_seconds
from penstock._token import Token
from penstock._waits import Waits
from penstock.errors import InvalidArgument


class NewTask:
    """A task for `enqueue_many`."""

    __slots__ = ("options", "payload", "queue", "type")

    def __init__(self, queue: str, type: str, payload: Any = None, **options: Unpack[EnqueueOptions]) -> None:
        self.queue = queue
        self.type = type
        self.payload = payload
        self.options = options


class Core:
    def __init__(
        self,
        endpoint: Endpoint | None,
        tls: Tls | None,
        token: Token,
        timeout: Seconds,
        fail_fast: bool,
        in_flight_bytes: int,
    ) -> None:
        self._endpoint = endpoint
        self.timeout = to_seconds(timeout, "timeout")
        if not 0.001 <= self.timeout <= 86_400:
            raise InvalidArgument(f"timeout: must be from 1 ms to 24 h, is {timeout}", field="timeout")
        self.fail_fast = fail_fast
        self._tls = tls
        self._token = token
        self.connection = self.connect()
        self.calls = Calls(self.connection, fail_fast=fail_fast)
        self.enqueuer = Enqueuer(self.calls, in_flight_bytes)
        self.waits = Waits(self.calls, self.connect)
        _cores.add(self)

    def connect(self) -> Connection:
        return Connection(self._endpoint, self._tls, self._token)

    def deadline(self, timeout: Seconds | None) -> float:
        return time.monotonic() + (self.timeout if timeout is None else to_seconds(timeout, "timeout"))

    def part(self, queue: str, type: str, payload: Any, options: EnqueueOptions, done: Any) -> Part:
        if _tracing.enabled:
            headers, done = _tracing.of_enqueue(queue, options, done)
            options = _tracing.with_headers(options, headers)
        data = write_task(queue, type, payload, options)
        # The field `tasks` of EnqueueManyRequest.
        data = b"\x12" + varint(len(data)) + data
        return Part(data, (queue,), self.deadline(options.get("timeout") if options else None), done)

    def part_of_many(self, tasks: Iterable[NewTask], timeout: Seconds | None, done: Any) -> Part:
        parts: list[bytes] = []
        queues: list[str] = []
        headers = None
        if _tracing.enabled:
            tasks = list(tasks)
            if tasks:
                headers, done = _tracing.of_enqueue(tasks[0].queue, tasks[0].options, done, len(tasks))
        for task in tasks:
            options = _tracing.with_headers(task.options, headers) if headers else task.options
            try:
                data = write_task(task.queue, task.type, task.payload, options)
            except InvalidArgument as error:
                place = f"tasks[{len(queues)}]"
                raise InvalidArgument(f"{place}.{error}", field=f"{place}.{error.field}") from None
            parts += (b"\x12", varint(len(data)), data)
            queues.append(task.queue)
        count = len(queues)
        if not 1 <= count <= 10_000:
            raise InvalidArgument(f"tasks: must be 1 to 10,000 in a call, are {count:,}", field="tasks")
        return Part(b"".join(parts), queues, self.deadline(timeout), done)

    def watch_exit(self) -> None:
        """Somebody goes on without waiting for an answer: the process waits for it when it ends."""
        if not self.enqueuer.watched:
            self.enqueuer.watched = True
            _at_exit.wait_for(self.enqueuer)

    def close(self) -> None:
        self.enqueuer.stop()
        self.waits.close()
        self.connection.close()
        self.enqueuer.end_senders()

    def after_fork_in_child(self) -> None:
        self.calls = Calls(self.connection, fail_fast=self.fail_fast)
        self.enqueuer = Enqueuer(self.calls, self.enqueuer.in_flight_bytes)
        self.waits = Waits(self.calls, self.connect)


_cores: weakref.WeakSet[Core] = weakref.WeakSet()


def _after_fork_in_child() -> None:
    for core in list(_cores):
        core.after_fork_in_child()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
