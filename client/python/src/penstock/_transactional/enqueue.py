"""`enqueue_in` and its asyncio form."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from penstock import _intercept, _tracing
from penstock._new_task import NewTask, require_new_task
from penstock._proto import task_pb2 as task_pb
from penstock._transactional.drivers import Writer
from penstock._transactional.row import OutboxRow, to_row, to_spec
from penstock.errors import FailedPrecondition


def enqueue_in(tx: object, task: NewTask[Any], *, table: str = "penstock_outbox") -> str:
    """Inserts the task into the outbox table. If the transaction commits, penstock-relay enqueues it exactly once.

    `tx` is the connection, cursor or session that has the transaction. Returns the row's uid, which becomes a tag of
    the task. The call needs no broker, never commits, and raises the driver's exceptions unchanged.
    """
    writer, test_queue = Writer(tx, table), _intercept.current
    if writer.is_async:
        raise TypeError(f"{type(tx).__name__} is asynchronous; use await aenqueue_in(...)")
    with _traced(require_new_task(task)) as (row, spec):
        if (test_queue is None or writer.django_connection is not None) and writer.autocommits():
            raise _no_transaction(task)
        if test_queue is None:
            writer.insert(row)
        elif writer.django_connection is None:
            test_queue.enqueue([spec])
        else:
            from penstock.django._on_commit import after_commit

            after_commit([writer.django_connection], lambda _: test_queue.enqueue([spec]))
    return row.uid


async def aenqueue_in(tx: object, task: NewTask[Any], *, table: str = "penstock_outbox") -> str:
    """Like `enqueue_in`, for asyncpg and the asynchronous classes of psycopg and SQLAlchemy."""
    writer, test_queue = Writer(tx, table), _intercept.current
    if not writer.is_async:
        raise TypeError(f"{type(tx).__name__} is synchronous; use enqueue_in(...)")
    with _traced(require_new_task(task)) as (row, spec):
        if test_queue is None:
            if await writer.autocommits_async():
                raise _no_transaction(task)
            await writer.insert(row)
        else:
            await test_queue.aenqueue([spec])
    return row.uid


def _no_transaction(task: NewTask[Any]) -> FailedPrecondition:
    return FailedPrecondition(
        f"no transaction is open, so the outbox row of {task.type} would be committed on its own; call enqueue_in inside "
        "the transaction that changes your data, such as `with transaction.atomic():` or `with connection.transaction():`"
    )


@contextmanager
def _traced(task: NewTask[Any]) -> Iterator[tuple[OutboxRow, task_pb.TaskSpec]]:
    """Yields the task as a row and as a spec, within an enqueue span."""
    span = _tracing.EnqueueSpan(task.queue, 1) if _tracing.enabled else None
    outcome: object = ()
    try:
        spec = to_spec(task, span.headers if span else None)
        yield to_row(spec), spec
    except Exception as error:
        outcome = error
        raise
    finally:
        if span:
            span.end(outcome)
