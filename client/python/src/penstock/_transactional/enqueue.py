"""`enqueue_in`, `enqueue_all_in` and their asyncio forms."""

from __future__ import annotations

from collections.abc import AsyncIterable, Iterable, Mapping
from operator import length_hint
from typing import Any

from penstock import _tracing
from penstock._modes.mode import AWAITING, BLOCKING, block_on
from penstock._new_task import NewTask, require_new_task
from penstock._producer.client import Client
from penstock._proto import task_pb2 as task_pb
from penstock._rpc import intercept
from penstock._task_id import AsyncTaskId, TaskId
from penstock._transactional.check import check_row
from penstock._transactional.drivers import Writer, split_rows
from penstock._transactional.prepared import LastingUploads, Prepared, prepare
from penstock._transactional.row import to_row
from penstock._transactional.uid import AsyncUid, Uid, make_uid
from penstock.errors import FailedPrecondition, InvalidArgument

_END: Any = object()


def enqueue_in[T](tx: object, task: NewTask[T], *, table: str = "penstock_outbox") -> TaskId[T]:
    """Inserts the task into the outbox table. If the transaction commits, penstock-relay enqueues it exactly once.

    `tx` is the connection, cursor or session that has the transaction. Returns the row's uid, which works wherever a
    task ID does. The call needs a broker only for files, never commits, and raises the driver's exceptions unchanged.
    """
    return block_on(_insert(_synchronous(tx, table, "enqueue_in"), [task], Uid, is_bulk=False))[0]


def enqueue_all_in[T](tx: object, tasks: Iterable[NewTask[T]], *, table: str = "penstock_outbox") -> list[TaskId[T]]:
    """Like `enqueue_in`, for any number of tasks. It validates all before the first insert, and returns their uids."""
    return list(block_on(_insert(_synchronous(tx, table, "enqueue_all_in"), tasks, Uid, is_bulk=True)))


async def aenqueue_in[T](tx: object, task: NewTask[T], *, table: str = "penstock_outbox") -> AsyncTaskId[T]:
    """Like `enqueue_in`, for asyncpg and the asynchronous classes of psycopg and SQLAlchemy."""
    return (await _insert(_asynchronous(tx, table, "enqueue_in"), [task], AsyncUid, is_bulk=False))[0]


async def aenqueue_all_in[T](
    tx: object, tasks: Iterable[NewTask[T]] | AsyncIterable[NewTask[T]], *, table: str = "penstock_outbox"
) -> list[AsyncTaskId[T]]:
    """Like `enqueue_all_in`, for the drivers of `aenqueue_in`."""
    return list(await _insert(_asynchronous(tx, table, "enqueue_all_in"), tasks, AsyncUid, is_bulk=True))


def _synchronous(tx: object, table: str, function: str) -> Writer:
    if (writer := Writer(tx, table)).is_async:
        raise TypeError(f"{type(tx).__name__} is asynchronous; use await a{function}(...)")
    return writer


def _asynchronous(tx: object, table: str, function: str) -> Writer:
    if not (writer := Writer(tx, table)).is_async:
        raise TypeError(f"{type(tx).__name__} is synchronous; use {function}(...)")
    return writer


async def _insert[AnyUid: (Uid, AsyncUid)](
    writer: Writer, tasks: Any, kind: type[AnyUid], *, is_bulk: bool
) -> list[AnyUid]:
    """It yields only for an asynchronous writer. It reads the files of a task before it takes the next task."""
    is_async = writer.is_async and isinstance(tasks, AsyncIterable)
    items: Any = aiter(tasks) if is_async else iter(tasks)
    origins: list[tuple[Client | None, Any]] = []  # a task would keep its sources in memory
    specs: list[task_pb.TaskSpec] = []
    span: _tracing.EnqueueSpan | None = None
    outcome: object = ()
    try:
        async with LastingUploads(AWAITING if writer.is_async else BLOCKING) as uploads:
            while (item := await anext(items, _END) if is_async else next(items, _END)) is not _END:
                index, task = len(specs), require_new_task(item)
                if index == 0 and _tracing.enabled:
                    span = _tracing.EnqueueSpan(task.queue, length_hint(tasks))
                prepared = _validated(task, span.headers if span else None, index if is_bulk else None)
                if index == 0:
                    await _require_transaction(writer, task)
                await uploads.add(prepared)
                origins.append((task._client, task._result))
                specs.append(prepared.spec)
            await uploads.settle()
            uids = await _write(writer, specs) if specs else []
    except Exception as error:
        outcome = error
        raise
    finally:
        if span:
            span.end(outcome)
    return [make_uid(kind, uid, *origin) for uid, origin in zip(uids, origins, strict=True)]


def _validated(task: NewTask[Any], trace: Mapping[str, str] | None, index: int | None) -> Prepared:
    """Validates the task while its transaction can still roll back."""
    try:
        prepared = prepare(task, trace)
        check_row(prepared.spec)
    except InvalidArgument as error:
        if index is None:
            raise
        raise type(error)(f"tasks[{index}].{error}", field=f"tasks[{index}].{error.field}") from None
    return prepared


async def _require_transaction(writer: Writer, task: NewTask[Any]) -> None:
    if intercept.current is not None and writer.django_connection is None:
        return
    if await writer.autocommits_async() if writer.is_async else writer.autocommits():
        raise FailedPrecondition(
            f"no transaction is open, so the outbox row of {task.type} would be committed on its own; call enqueue_in "
            "inside the transaction that changes your data, such as `with transaction.atomic():` or "
            "`with connection.transaction():`"
        )


async def _write(writer: Writer, specs: list[task_pb.TaskSpec]) -> list[str]:
    rows = [to_row(spec) for spec in specs]
    uids = [row.uid for row in rows]
    if (test_queue := intercept.current) is None:
        for chunk in split_rows(rows):
            inserted = writer.insert(chunk)
            if writer.is_async:
                await inserted
    elif writer.is_async:
        await test_queue.aenqueue(specs, uids)
    elif writer.django_connection is None:
        test_queue.enqueue(specs, uids)
    else:
        from penstock.django._on_commit import after_commit

        after_commit([writer.django_connection], lambda _: test_queue.enqueue(specs, uids))
    return uids
