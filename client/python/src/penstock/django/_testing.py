"""Prepares a Django project for a `TestQueue`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from unittest import mock

from django.apps import apps
from django.db import transaction

from penstock._handlers.registry import Handlers
from penstock._rpc import intercept
from penstock.django._discovery import discover, project
from penstock.django._on_commit import OnCommit, in_transaction


@contextmanager
def test_project() -> Iterator[Handlers]:
    """Yields the project's handlers, and makes `enqueue_on_commit` work inside a test's transaction.

    That transaction never commits, and Django has no signal for the end of the application's outermost atomic block.
    """
    original_exit = transaction.Atomic.__exit__

    def exit_block(block: transaction.Atomic, *error: Any) -> None:
        original_exit(block, *error)
        database = transaction.get_connection(block.using)
        if not in_transaction(database) and not database.needs_rollback:
            # Django has already dropped the callbacks of blocks that rolled back.
            for _, callback, _ in list(database.run_on_commit):
                if isinstance(callback, OnCommit) and callback.interceptor is intercept.current:
                    callback()

    with mock.patch.object(transaction.Atomic, "__exit__", exit_block):
        yield discover() if apps.is_installed("penstock.django") else project
