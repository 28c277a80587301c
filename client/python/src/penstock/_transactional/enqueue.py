"""`enqueue_in`, `enqueue_all_in` and their asyncio forms."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from penstock import _intercept, _tracing
from penstock._modes.mode import AWAITING, BLOCKING, block_on
from penstock._new_task import NewTask, require_new_task
from penstock._transactional.check import check_row
from penstock._transactional.drivers import Writer, split_rows
from penstock._transactional.prepared import Prepared, prepare, uploading
from penstock._transactional.row import to_row
from penstock.errors import FailedPrecondition, InvalidArgument


def enqueue_in(tx: object, task: NewTask[Any], *, table: str = "penstock_outbox") -> str:
    """Inserts the task into the outbox table. If the transaction commits, penstock-relay enqueues it exactly once.

    `tx` is the connection, cursor or session that has the transaction. Returns the row's uid, which works wherever a
    task ID does. The call needs a broker only for files, never commits, and raises the driver's exceptions unchanged.
    """
    return block_on(_insert(_synchronous(tx, table, "enqueue_in"), [task], is_bulk=False))[0]


def enqueue_all_in(tx: object, tasks: Iterable[NewTask[Any]], *, table: str = "penstock_outbox") -> list[str]:
    """Like `enqueue_in`, for any number of tasks. It validates all before the first insert, and returns their uids."""
    return block_on(_insert(_synchronous(tx, table, "enqueue_all_in"), tasks, is_bulk=True))


async def aenqueue_in(tx: object, task: NewTask[Any], *, table: str = "penstock_outbox") -> str:
    """Like `enqueue_in`, for asyncpg and the asynchronous classes of psycopg and SQLAlchemy."""
    return (await _insert(_asynchronous(tx, table, "enqueue_in"), [task], is_bulk=False))[0]


async def aenqueue_all_in(tx: object, tasks: Iterable[NewTask[Any]], *, table: str = "penstock_outbox") -> list[str]:
    """Like `enqueue_all_in`, for the drivers of `aenqueue_in`."""
    return await _insert(_asynchronous(tx, table, "enqueue_all_in"), tasks, is_bulk=True)


def _synchronous(tx: object, table: str, function: str) -> Writer:
    if (writer := Writer(tx, table)).is_async:
        raise TypeError(f"{type(tx).__name__} is asynchronous; use await a{function}(...)")
    return writer


def _asynchronous(tx: object, table: str, function: str) -> Writer:
    if not (writer := Writer(tx, table)).is_async:
        raise TypeError(f"{type(tx).__name__} is synchronous; use {function}(...)")
    return writer


async def _insert(writer: Writer, tasks: Iterable[NewTask[Any]], *, is_bulk: bool) -> list[str]:
    """It yields only for an asynchronous writer."""
    tasks = [require_new_task(task) for task in tasks]
    if not tasks:
        return []
    span = _tracing.EnqueueSpan(tasks[0].queue, len(tasks)) if _tracing.enabled else None
    outcome: object = ()
    try:
        prepared = _prepare_all(tasks, span.headers if span else None, is_bulk)
        await _require_transaction(writer, tasks[0])
        async with uploading(prepared, AWAITING if writer.is_async else BLOCKING):
            return await _write(writer, prepared)
    except Exception as error:
        outcome = error
        raise
    finally:
        if span:
            span.end(outcome)


def _prepare_all(tasks: list[NewTask[Any]], trace: Mapping[str, str] | None, is_bulk: bool) -> list[Prepared]:
    """Validates the tasks while their transaction can still roll back."""
    prepared = []
    for index, task in enumerate(tasks):
        try:
            prepared.append(prepare(task, trace))
            check_row(prepared[-1].spec)
        except InvalidArgument as error:
            if not is_bulk:
                raise
            raise type(error)(f"tasks[{index}].{error}", field=f"tasks[{index}].{error.field}") from None
    return prepared


async def _require_transaction(writer: Writer, task: NewTask[Any]) -> None:
    if _intercept.current is not None and writer.django_connection is None:
        return
    if await writer.autocommits_async() if writer.is_async else writer.autocommits():
        raise FailedPrecondition(
            f"no transaction is open, so the outbox row of {task.type} would be committed on its own; call enqueue_in "
            "inside the transaction that changes your data, such as `with transaction.atomic():` or "
            "`with connection.transaction():`"
        )


async def _write(writer: Writer, prepared: list[Prepared]) -> list[str]:
    specs = [each.spec for each in prepared]
    rows = [to_row(spec) for spec in specs]
    uids = [row.uid for row in rows]
    if (test_queue := _intercept.current) is None:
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
