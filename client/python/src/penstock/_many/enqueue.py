"""`enqueue_all`: stores tasks in order, in as many atomic requests as they need."""

from __future__ import annotations

import os
import time
from collections.abc import AsyncIterable, AsyncIterator
from typing import TYPE_CHECKING, Any, Generic, NamedTuple

from penstock import _intercept, _outgoing, _tracing
from penstock._clock import monotonic
from penstock._core import check_transaction
from penstock._django_connections import ask_enclosing_thread
from penstock._enqueue import ENQUEUE_MANY, SEND_AGAIN, is_of_broker
from penstock._files.channel import ClientChannel
from penstock._files.sources import check_paths, with_files
from penstock._files.upload import Uploads
from penstock._frames import Part, nobody
from penstock._modes.mode import Mode
from penstock._modes.replies import start_call
from penstock._new_task import NewTask, require_new_task
from penstock._options import varint
from penstock._proto import task_service_pb2 as pb
from penstock._status import is_definite, is_refused_for_now, of_one_task, with_size_advice
from penstock._task_id import Made, make_id
from penstock._times import Seconds
from penstock.errors import Error, PartialEnqueue, TaskDead, Unauthenticated

if TYPE_CHECKING:
    from penstock._async_client import AsyncClient
    from penstock._client import Client

_TASKS_MAX = 1_000
_BYTES_MAX = 1 << 20
_END: Any = object()


class _Entry(NamedTuple):
    data: bytes
    """The field `tasks` of EnqueueManyRequest."""
    queue: str
    type: str
    result: Any
    uploads: Uploads[ClientChannel] | None


class BulkEnqueue(Generic[Made]):
    """One call."""

    def __init__(self, client: Client | AsyncClient, kind: type[Made], mode: Mode, timeout: Seconds | None) -> None:
        self._client: Client | AsyncClient = client
        self._core = client._core
        self._kind: type[Made] = kind
        self._mode = mode
        self._timeout = self._core.deadline(timeout) - monotonic()
        self._stored: list[Made] = []
        self._batch: list[_Entry] = []
        self._bytes = 0
        self._unknown = 0
        self._span: _tracing.EnqueueSpan | None = None

    async def run(self, tasks: Any) -> list[Made]:
        """Takes an iterable of tasks, which may be asynchronous if the mode is."""
        items = aiter(tasks) if self._mode.is_async and isinstance(tasks, AsyncIterable) else iter(tasks)
        outcome: object = ()
        try:
            await self._store_all(items)
        except Exception as error:
            if _intercept.current is not None and isinstance(error, TaskDead | AssertionError):  # from an inline task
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
        while True:
            try:
                task = await anext(items, _END) if isinstance(items, AsyncIterator) else next(items, _END)
                entry = None if task is _END else await self._write(require_new_task(task))
            except Exception:
                await self._flush()  # the tasks before the one that has failed
                raise
            if entry is None:
                return await self._flush()
            if entry.uploads is not None:  # it must not expire while later tasks are read
                await self._store_with_files(entry, entry.uploads)
                continue
            if self._bytes + len(entry.data) > _BYTES_MAX:
                await self._flush()
            self._batch.append(entry)
            self._bytes += len(entry.data)
            if len(self._batch) == _TASKS_MAX:
                await self._flush()

    async def _write(self, task: NewTask) -> _Entry:
        check_transaction(task.type)
        if not self._stored and not self._batch:
            if self._mode.is_async and (is_open := ask_enclosing_thread()):
                await self._core.check_enclosing_transaction(is_open, task.type, self._timeout)
            self._span = _tracing.EnqueueSpan(task.queue, 1) if _tracing.enabled else None
        trace = self._span.headers if self._span else None
        queue, type_, data, sources = _outgoing.write(task.queue, task.type, task.payload, task.options, trace)
        uploads = None
        if sources and not all(source.stored() for source in sources):
            check_paths(sources)
            await self._flush()
            uploads = Uploads(ClientChannel(self._core, self._mode, self._timeout))
            async with uploads:
                data = with_files(data, await uploads.store_all(queue, sources))
        elif sources:
            data = with_files(data, filter(None, (source.stored() for source in sources)))
        return _Entry(b"\x12" + varint(len(data)) + data, queue, type_, task._result, uploads)

    async def _store_with_files(self, entry: _Entry, uploads: Uploads[ClientChannel]) -> None:
        try:
            await self._store([entry])
        except Error:
            if not self._unknown:
                await uploads.abort()
            raise

    async def _flush(self) -> None:
        batch, self._batch, self._bytes = self._batch, [], 0
        if batch:
            await self._store(batch)

    async def _store(self, batch: list[_Entry]) -> None:
        """Halves a rejected batch, so that exactly the tasks before the first unacceptable one are stored."""
        part = Part(
            b"".join(entry.data for entry in batch),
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
            return
        await self._store(batch[: len(batch) // 2])
        await self._store(batch[len(batch) // 2 :])

    async def _send(self, part: Part) -> Any:
        if (backend := _intercept.current) is not None:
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
