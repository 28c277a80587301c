"""Sends an enqueue to the broker, or else to the local disk."""

from __future__ import annotations

import os
import uuid
from collections.abc import Iterator
from pathlib import Path

from penstock._clock import monotonic, wall_time
from penstock._producer.enqueue import ENQUEUE_MANY
from penstock._producer.frames import Part
from penstock._proto import task_service_pb2 as pb
from penstock._rpc import intercept
from penstock._rpc.calls import Calls
from penstock._rpc.token import FilePath
from penstock._spool.directory import BLOCK_BYTES, Directory, SpoolStatus
from penstock._spool.drainer import Drainer
from penstock._spool.handover import await_handover
from penstock._status import of_one_task
from penstock._times import Seconds, to_seconds
from penstock.errors import Cancelled, DeadlineExceeded, Error, InvalidArgument, Unavailable

_ORDER_POLL = 0.01


def open_spool(calls: Calls, path: FilePath | None, max_bytes: int | None, timeout: Seconds | None) -> Spool:
    """Validates the client's options."""
    if path is None:
        raise InvalidArgument("spool_dir: is required with spool_max_bytes or spool_timeout", field="spool_dir")
    if not isinstance(path, str | os.PathLike) or path == "":
        raise InvalidArgument(f"spool_dir: must be the path of a directory, got {path!r}", field="spool_dir")
    max_bytes = 1 << 30 if max_bytes is None else max_bytes
    if not isinstance(max_bytes, int) or max_bytes < BLOCK_BYTES:
        raise InvalidArgument(
            f"spool_max_bytes: must be an integer of at least {BLOCK_BYTES}, got {max_bytes!r}", field="spool_max_bytes"
        )
    seconds = 1.0 if timeout is None else to_seconds(timeout, "spool_timeout")
    if not 0.001 <= seconds <= 60:
        raise InvalidArgument(f"spool_timeout: must be from 1 ms to 1 min, got {timeout}", field="spool_timeout")
    directory = Directory(Path(path).absolute(), max_bytes)
    try:
        directory.create()
    except OSError as error:
        raise directory.translate(error) from None
    spool = Spool(calls, directory, seconds)
    spool.drainer.start()
    return spool


class Spool:
    """Thread-safe. Its methods may block."""

    def __init__(self, calls: Calls, directory: Directory, timeout: float) -> None:
        self._calls = calls
        self._directory = directory
        self._timeout = timeout
        self.drainer = Drainer(directory, calls.connection, timeout)

    def for_child(self, calls: Calls) -> Spool:
        """A copy with new locks. Its drainer starts on first use, because most forked children never enqueue."""
        spool = Spool(calls, Directory(self._directory.path, self._directory.max_bytes), self._timeout)
        if self.drainer.deferred and not calls.connection.closed:
            spool.drainer.start()
        return spool

    def enqueue(self, part: Part) -> pb.EnqueueResult | None:
        """Returns None if the task was spooled."""
        try:
            result = self._enqueue(part)
        except (Error, OSError) as failure:
            error = of_one_task(failure) if isinstance(failure, Error) else self._directory.translate(failure)
            part.done(error)
            raise error from None
        part.done([] if result is None else [result])
        return result

    def _enqueue(self, part: Part) -> pb.EnqueueResult | None:
        if self._calls.connection.closed:
            raise Cancelled("the client was closed; nothing was sent")
        self.drainer.start()
        started = wall_time()
        request = pb.EnqueueManyRequest.FromString(part.data)
        request.request_id = uuid.uuid4().hex
        deadline = min(part.deadline, monotonic() + self._timeout)
        await_handover(self._directory.path, (monotonic() + deadline) / 2)
        if not self._directory.has_pending():
            request.spool.SetInParent()
            try:
                response = self._calls.ask(ENQUEUE_MANY, request.SerializeToString(), deadline)
            except Unavailable, DeadlineExceeded:
                request.ClearField("spool")  # The file keeps the request id, in case the broker has stored the task.
            else:
                self._directory.note_installation(response.installation)
                return response.results[0]
        request.spooled_for = self._calls.connection.endpoint
        for task in request.tasks:
            if (delay := task.delay.ToNanoseconds()) > 0:
                task.run_time.FromNanoseconds(int(started * 1e9) + delay)
        self._directory.append(request)
        return None

    def pauses_before(self, part: Part) -> Iterator[float]:
        """Keeps a plain enqueue with a FIFO key behind this client's spooled tasks. The caller sleeps for each value."""
        if (file := self._directory.own_pending()) is None or intercept.current is not None:
            return
        if not any(task.key for task in pb.EnqueueManyRequest.FromString(part.data).tasks):
            return
        while file.exists():
            if self._calls.connection.closed:
                raise Cancelled("the client was closed; nothing was sent")
            if (left := part.deadline - monotonic()) <= 0:
                raise DeadlineExceeded(
                    f"a task with a FIFO key must follow the tasks in the spool {self._directory.path}, which are still "
                    "pending; nothing was sent. Use enqueue_or_spool for all tasks of the key"
                )
            yield min(left, _ORDER_POLL)

    def status(self) -> SpoolStatus:
        try:
            return self._directory.status()
        except OSError as error:
            raise self._directory.translate(error) from None

    def flush(self, deadline: float) -> SpoolStatus:
        if intercept.current is None:
            self.drainer.flush(deadline)
        return self.status()
