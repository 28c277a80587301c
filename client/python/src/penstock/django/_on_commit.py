"""Defers an enqueue until database transactions have committed."""

from __future__ import annotations

import contextvars
import copy
import functools
import logging
from collections.abc import Callable, Iterable
from typing import Any

from django.db import connections
from django.db.backends.base.base import BaseDatabaseWrapper
from django.utils.asyncio import async_unsafe

from penstock import _intercept
from penstock._client import Client
from penstock._defaults import default_client
from penstock._new_task import NewTask
from penstock.errors import Error, TaskDead

_log = logging.getLogger("penstock.django")


@async_unsafe("Django has no transactions in async code; use `await task.aenqueue(...)` instead of enqueue_on_commit")
def enqueue_on_commit(task: NewTask[Any], *, using: str | None = None, robust: bool = False) -> None:
    """Enqueues `task` once every open transaction of this thread has committed, or at once if there is none.

    A rollback discards the task. `using` waits for that database only. With `robust`, a failed enqueue is logged
    instead of raised; the transaction stays committed either way. A client with a spool uses it while no broker responds.
    """
    if not isinstance(task, NewTask):
        raise TypeError(
            f"enqueue_on_commit expects task.with_args(...), workflow.build(...) or a penstock.NewTask, got {task!r}"
        )
    task.write()  # an invalid task fails while the transaction can still roll back
    enqueue = functools.partial(_enqueue, task._client, copy.deepcopy(task), robust)
    databases = [connections[using]] if using is not None else connections.all(initialized_only=True)
    after_commit(databases, enqueue)


def after_commit(databases: Iterable[BaseDatabaseWrapper], enqueue: Callable[[], object]) -> None:
    pending = {database.alias for database in databases if in_transaction(database)}
    if not pending:
        enqueue()
    context = contextvars.copy_context()  # for the caller's trace and enqueue middleware
    for alias in pending:
        connections[alias].on_commit(OnCommit(alias, pending, lambda: context.run(enqueue)))


def in_transaction(database: BaseDatabaseWrapper) -> bool:
    """Under a `TestQueue`, the transaction that Django wraps around a test does not count."""
    if not database.in_atomic_block:
        return database.connection is not None and not database.autocommit
    return _intercept.current is None or not all(
        getattr(block, "_from_testcase", False) for block in database.atomic_blocks
    )


class OnCommit:
    """The callback for one database. The last of a task's callbacks enqueues it; repeated calls do nothing."""

    def __init__(self, alias: str, pending: set[str], enqueue: Callable[[], object]) -> None:
        self._alias = alias
        self._pending = pending
        self._enqueue = enqueue
        self.interceptor = _intercept.current

    def __call__(self) -> None:
        if self._alias in self._pending:
            self._pending.remove(self._alias)
            if not self._pending:
                self._enqueue()


def _enqueue(client: Client | None, task: NewTask[Any], robust: bool) -> None:
    try:
        client = client or default_client()
        if client._core.spool is None:
            client.enqueue(task)
        else:
            client.enqueue_or_spool(task)
    except Error as error:
        if not robust or isinstance(error, TaskDead):  # an inline task of a test
            raise
        _log.error("enqueue failed after the commit queue=%s type=%s: %s", task.queue, task.type, error)
