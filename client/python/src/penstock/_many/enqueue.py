"""`enqueue_all`: stores tasks in order, in as many atomic requests as they need."""

from __future__ import annotations

import os
import time
from collections.abc import AsyncIterable, AsyncIterator, Sequence
from itertools import takewhile
from typing import TYPE_CHECKING, Any, NamedTuple

from penstock import _tracing
from penstock._clock import monotonic
from penstock._files.channel import ClientChannel
from penstock._files.models import File
from penstock._files.sources import check_paths, with_files
from penstock._files.upload import Uploads
from penstock._modes.mode import Mode
from penstock._modes.replies import start_call
from penstock._new_task import NewTask, require_new_task
from penstock._options import varint
from penstock._producer import outgoing
from penstock._producer.core import check_transaction
from penstock._producer.enqueue import ENQUEUE_MANY, SEND_AGAIN, is_of_broker
from penstock._producer.frames import Part, nobody
from penstock._proto import task_service_pb2 as pb
from penstock._rpc import intercept
from penstock._status import is_definite, is_refused_for_now, of_one_task, with_size_advice
from penstock._task_id import AsyncTaskId, TaskId, make_id
from penstock._times import Seconds
from penstock._worker.django_connections import ask_enclosing_thread
from penstock.errors import Error, PartialEnqueue, TaskDead, Unauthenticated

if TYPE_CHECKING:
    from penstock._producer.async_client import AsyncClient
    from penstock._producer.client import Client

_TASKS_MAX = 1_000
_BYTES_MAX = 1 << 20
# The most that the description of a file adds to a task.
_FILE_BYTES = 550
# An upload expires, so its task does not wait long for the tasks after it.
_UPLOAD_WAIT = 1.0
_IN_TRANSACTION = "call penstock.enqueue_all_in(connection, tasks)"
_END: Any = object()


class _Entry(NamedTuple):
    spec: bytes
    queue: str
    type: str
    result: Any
    files: Sequence[File]
    """Grows as the uploads are confirmed."""
    file_count: int

    def write(self) -> bytes:
        """The field `tasks` of EnqueueManyRequest."""
        spec = with_files(self.spec, self.files) if self.files else self.spec
        return b"\x12" + varint(len(spec)) + spec


class BulkEnqueue[Made: (TaskId[Any], AsyncTaskId[Any])]:
    """One call."""

    def __init__(self, client: Client | AsyncClient, kind: type[Made], mode: Mode, timeout: Seconds | None) -> None:
        self._client: Client | AsyncClient = client
        self._core = client._core
        self._kind: type[Made] = kind
        self._mode = mode
        self._timeout = self._core.deadline(timeout) - monotonic()
        self._stored: list[Made] = []
        self._batch: list[_Entry] = []
        self._bytes = 0  # with the content of files
        self._uploads = Uploads(ClientChannel(self._core, mode, self._timeout))
        self._has_uploads = False
        self._flush_time = monotonic()
        self._unknown = 0
        self._span: _tracing.EnqueueSpan | None = None

    async def run(self, tasks: Any) -> list[Made]:
        """Takes an iterable of tasks, which may be asynchronous if the mode is."""
        items = aiter(tasks) if self._mode.is_async and isinstance(tasks, AsyncIterable) else iter(tasks)
        outcome: object = ()
        try:
            async with self._uploads:
                await self._store_all(items)
        except Exception as error:
            if intercept.current is not None and isinstance(error, TaskDead | AssertionError):  # from an inline task
                raise
            outcome = error
            raise self._stopped(error) from error
        except BaseException as interruption:
            interruption.add_note(f"enqueue_all was interrupted: {self._counts()}")
            raise
        finally:
            if self._span is not None:
                self._span.end(outcome)
        return self._stored

    async def _store_all(self, items: Any) -> None:
        is_async = isinstance(items, AsyncIterator)
        try:
            while (task := await anext(items, _END) if is_async else next(items, _END)) is not _END:
                await self._add(require_new_task(task))
        except Exception:
            await self._flush()  # the tasks before the one that has failed
            raise
        await self._flush()

    async def _add(self, task: NewTask) -> None:
        check_transaction(task.type, _IN_TRANSACTION)
        if not self._stored and not self._batch:
            if self._mode.is_async and (is_open := ask_enclosing_thread()):
                await self._core.check_enclosing_transaction(is_open, task.type, self._timeout)
            self._span = _tracing.EnqueueSpan(task.queue, 1) if _tracing.enabled else None
        trace = self._span.headers if self._span else None
        queue, type_, spec, sources = outgoing.write(task.queue, task.type, task.payload, task.options, trace)
        file_count = len(sources or ())
        size = len(spec) + file_count * _FILE_BYTES
        if self._bytes + size > _BYTES_MAX:
            await self._flush()
        files: list[File] = []
        if sources:
            check_paths(sources)
            self._has_uploads = True
            for source in sources:
                size += await self._uploads.add(queue, source, files)
        self._batch.append(_Entry(spec, queue, type_, task._result, files, file_count))
        self._bytes += size
        is_late = self._has_uploads and monotonic() > self._flush_time + _UPLOAD_WAIT
        if is_late or len(self._batch) == _TASKS_MAX or self._bytes > _BYTES_MAX:
            await self._flush()

    async def _flush(self) -> None:
        batch, self._batch, self._bytes, self._has_uploads = self._batch, [], 0, False
        try:
            await self._uploads.settle()
        except Exception:
            await self._store_complete(batch)
            raise
        await self._store_complete(batch)
        self._flush_time = monotonic()

    async def _store_complete(self, batch: list[_Entry]) -> None:
        """Stops at the first task whose upload has failed."""
        if complete := list(takewhile(lambda entry: len(entry.files) == entry.file_count, batch)):
            await self._store(complete)

    async def _store(self, batch: list[_Entry]) -> None:
        """Halves a rejected batch, so that exactly the tasks before the first unacceptable one are stored."""
        part = Part(
            b"".join(map(_Entry.write, batch)),
            [entry.queue for entry in batch],
            monotonic() + min(self._timeout, SEND_AGAIN),
            nobody,
            [entry.type for entry in batch],
        )
        try:
            results = await self._send(part)
        except Error as error:
            if len(batch) == 1 or self._unknown or not _may_blame_task(error):
                raise with_size_advice(of_one_task(error), len(batch)) from None
        else:
            self._stored += [
                make_id(self._kind, enqueued, self._client, entry.result, part, index)
                for index, (entry, enqueued) in enumerate(zip(batch, results, strict=True))
            ]
            self._uploads.forget(file for entry in batch for file in entry.files)
            return
        await self._store(batch[: len(batch) // 2])
        await self._store(batch[len(batch) // 2 :])

    async def _send(self, part: Part) -> Any:
        if (backend := intercept.current) is not None:
            specs = list(pb.EnqueueManyRequest.FromString(part.data).tasks)
            return await backend.aenqueue(specs) if self._mode.is_async else backend.enqueue(specs)
        for pause in self._core.spool.pauses_before(part) if self._core.spool else ():
            await self._mode.run(time.sleep, pause)

        def gives_up(error: Error) -> bool:
            """A full queue may have room for a part of the batch."""
            return part.count > 1 and _may_blame_task(error) and error.limit != "quota.enqueue_rate"

        request = pb.EnqueueManyRequest(request_id=os.urandom(16).hex()).SerializeToString() + part.data
        reply = start_call(self._core.calls, ENQUEUE_MANY, request, part.deadline, gives_up)
        self._unknown = part.count
        try:
            response = await reply.receive(self._mode)
        except Error as error:
            # The broker may reject a retry for its own reasons before it looks up the request ID.
            may_be_stored = reply.call is not None and reply.call.in_doubt and not _may_blame_task(error)
            if is_definite(error) and not may_be_stored:
                self._unknown = 0
            raise
        self._unknown = 0
        return response.results

    def _counts(self) -> str:
        stored = f"the first {len(self._stored):,} tasks are stored"
        return f"{stored}, and the outcome of the next {self._unknown:,} is unknown" if self._unknown else stored

    def _stopped(self, cause: Exception) -> PartialEnqueue:
        place = f"tasks[{len(self._stored)}]"
        known = cause if isinstance(cause, Error) else Error(f"{type(cause).__name__}: {cause}")
        error = PartialEnqueue(
            f"enqueue_all stopped at {place}; {self._counts()}: {known}", self._stored, self._unknown
        )
        error.code, error.limit, error.retry_after = known.code, known.limit, known.retry_after
        error.field = known.field and f"{place}.{known.field}"
        return error


def _may_blame_task(error: Error) -> bool:
    if isinstance(error, TaskDead | Unauthenticated) or (is_refused_for_now(error) and is_of_broker(error)):
        return False
    return is_definite(error)
