"""Defers an enqueue until database transactions have committed."""

from __future__ import annotations

import contextvars
import copy
import functools
import logging
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from django.db import connections
from django.db.backends.base.base import BaseDatabaseWrapper
from django.utils.asyncio import async_unsafe

from penstock import _tracing
from penstock._modes.mode import BLOCKING, block_on
from penstock._new_task import NewTask
from penstock._producer.client import Client
from penstock._producer.defaults import default_client
from penstock._producer.enqueue import Waiter
from penstock._producer.frames import Part
from penstock._proto.task_pb2 import TaskSpec
from penstock._proto.task_service_pb2 import EnqueueManyRequest
from penstock._rpc import intercept
from penstock._transactional.prepared import prepare, upload
from penstock._worker.django_connections import enqueues_immediately
from penstock.errors import DeadlineExceeded, Error, ResourceExhausted, TaskDead, Unavailable

_log = logging.getLogger("penstock.django")
# Once an enqueue has waited in vain, the other tasks of its commit do not each wait for the whole timeout.
_TIMEOUT_IN_OUTAGE = 1.0

Enqueue = Callable[[bool], object]
"""Its argument says whether an earlier enqueue of the commit found the broker down or busy."""


@async_unsafe("Django has no transactions in async code; use `await task.aenqueue(...)` instead of enqueue_on_commit")
def enqueue_on_commit(task: NewTask[Any], *, using: str | None = None, robust: bool = False) -> None:
    """Enqueues `task` once every open transaction of this thread has committed, or at once if there is none.

    A rollback discards the task. `using` waits for that database only. With `robust`, a failed enqueue is logged
    instead of raised; the transaction stays committed either way. A client with a spool uses it while no broker responds.
    Files are uploaded at once, because their sources may be gone at the commit.
    """
    if not isinstance(task, NewTask):
        raise TypeError(
            f"enqueue_on_commit expects task.with_args(...), workflow.build(...) or a penstock.NewTask, got {task!r}"
        )
    # An invalid task fails while the transaction can still roll back.
    if task.options.get("files"):
        prepared = prepare(task, _tracing.current_headers() if _tracing.enabled else None)
        block_on(upload(prepared, BLOCKING))
        enqueue = functools.partial(enqueue_committed, task._client, prepared.spec, robust)
    else:
        task.write()
        enqueue = functools.partial(enqueue_committed, task._client, copy.deepcopy(task), robust)
    databases = [connections[using]] if using is not None else connections.all(initialized_only=True)
    after_commit(databases, enqueue)


@contextmanager
def enqueue_immediately() -> Iterator[None]:
    """Allows plain enqueues inside a transaction. Their tasks may run before the commit, and survive a rollback."""
    token = enqueues_immediately.set(True)
    try:
        yield
    finally:
        enqueues_immediately.reset(token)


def after_commit(
    databases: Iterable[BaseDatabaseWrapper], enqueue: Enqueue, *, in_tests: bool = False, note: Any = None
) -> None:
    """With `in_tests`, the end of the application's outermost block counts as the commit even without a `TestQueue`.

    `pending_notes` has the `note` until the commit or a rollback.
    """
    pending = {database.alias for database in databases if in_transaction(database)}
    if not pending:
        enqueue(False)
    context = contextvars.copy_context()  # for the caller's trace and enqueue middleware
    for alias in pending:
        database = connections[alias]
        database.on_commit(OnCommit(alias, pending, lambda in_outage: context.run(enqueue, in_outage), in_tests, note))
        vars(database).setdefault("run_and_clear_commit_hooks", functools.partial(_run_commit_hooks, database))
        if in_tests and database.atomic_blocks and _is_of_test(database.atomic_blocks[0]):
            vars(database).setdefault("savepoint_commit", functools.partial(_commit_savepoint, database))


def pending_notes() -> Iterator[Any]:
    """The notes of the enqueues that wait for a transaction of this thread."""
    for database in connections.all(initialized_only=True):
        for _, callback, _ in database.run_on_commit:
            if isinstance(callback, OnCommit) and callback.note is not None and callback.is_pending:
                yield callback.note


def awaits_commit(database: BaseDatabaseWrapper) -> bool:
    """Whether the application has a block open whose end `after_commit` notices with `in_tests`."""
    own = [block for block in database.atomic_blocks if not _is_of_test(block)]
    return bool(own) and (own[0] is database.atomic_blocks[0] or own[0].savepoint or intercept.current is not None)


def _commit_savepoint(database: BaseDatabaseWrapper, savepoint: str) -> None:
    """Inside a test's transaction, the application's outermost block is a savepoint."""
    type(database).savepoint_commit(database, savepoint)
    if intercept.current is None and database.atomic_blocks and all(map(_is_of_test, database.atomic_blocks)):
        for _, callback, _ in list(database.run_on_commit):
            if isinstance(callback, OnCommit) and callback.in_tests:
                callback()


def _is_of_test(block: object) -> bool:
    return bool(getattr(block, "_from_testcase", False))


def _run_commit_hooks(database: BaseDatabaseWrapper) -> None:
    """Raises a failed enqueue after the last callback. Django drops those after an error, and has no hook for the end."""
    database.validate_no_atomic_block()
    errors: list[Exception] = []
    callbacks = [entry[1] for entry in database.run_on_commit if isinstance(entry[1], OnCommit)]
    for callback in callbacks:
        callback.errors = errors
    try:
        type(database).run_and_clear_commit_hooks(database)
    except Exception:  # from a callback of the application
        for callback in callbacks:
            callback()
        raise
    if errors:
        raise errors[0]


def in_transaction(database: BaseDatabaseWrapper) -> bool:
    """Under a `TestQueue`, the transaction that Django wraps around a test does not count."""
    if not database.in_atomic_block:
        return database.connection is not None and not database.autocommit
    return intercept.current is None or not all(map(_is_of_test, database.atomic_blocks))


class OnCommit:
    """The callback for one database. The last of a task's callbacks enqueues it; repeated calls do nothing."""

    def __init__(self, alias: str, pending: set[str], enqueue: Enqueue, in_tests: bool, note: Any) -> None:
        self.in_tests = in_tests
        self.note = note
        self._alias = alias
        self._pending = pending
        self._enqueue = enqueue
        self.interceptor = intercept.current
        self.errors: list[Exception] | None = None  # shared by the callbacks of a real commit

    @property
    def is_pending(self) -> bool:
        return self._alias in self._pending

    def __call__(self) -> None:
        if self.is_pending:
            self._pending.remove(self._alias)
            if not self._pending:
                self._run()

    def _run(self) -> None:
        in_outage = any(
            isinstance(each, Unavailable | DeadlineExceeded | ResourceExhausted) for each in self.errors or ()
        )
        try:
            self._enqueue(in_outage)
        except Exception as error:
            if self.errors is None:
                raise
            self.errors.append(error)


@enqueue_immediately()  # another database may still have a transaction
def enqueue_committed(client: Client | None, task: NewTask[Any] | TaskSpec, robust: bool, in_outage: bool) -> None:
    try:
        client = client or default_client()
        if not isinstance(task, NewTask):
            _send_prepared(client, task, min(_TIMEOUT_IN_OUTAGE, client._core.timeout) if in_outage else None)
        elif client._core.spool is not None:
            client.enqueue_or_spool(task)
        elif in_outage:
            client.enqueue(task, timeout=min(_TIMEOUT_IN_OUTAGE, client._core.timeout))
        else:
            client.enqueue(task)
    except TaskDead:  # an inline task of a test
        raise
    except Exception as error:
        _log.error("enqueue failed after the commit queue=%s type=%s: %s", task.queue, task.type, error)
        if not (robust and isinstance(error, Error)):
            raise


def _send_prepared(client: Client, spec: TaskSpec, timeout: float | None) -> None:
    """For a task that has passed the middleware."""
    waiter, data = Waiter(), EnqueueManyRequest(tasks=[spec]).SerializeToString()
    client._ask(Part(data, (spec.queue,), client._core.deadline(timeout), waiter), waiter)
