"""Manages Django's database connections around an attempt, as Django does around a request.

Nothing here imports Django unless the application has set it up.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import sys
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any

_log = logging.getLogger("penstock.worker")

enqueues_immediately = ContextVar("penstock.enqueues_immediately", default=False)
"""Whether a plain enqueue is allowed inside a transaction."""


def is_set_up() -> bool:
    module = sys.modules.get("django.apps")
    return module is not None and hasattr(module, "apps") and bool(module.apps.ready)


def in_atomic_block() -> bool:
    """Whether this thread has a transaction open, other than the one that Django wraps around a test."""
    if not is_set_up():
        return False
    from django.db import connections

    blocks = (block for connection in connections.all(initialized_only=True) for block in connection.atomic_blocks)
    return not all(getattr(block, "_from_testcase", False) for block in blocks)


def loop_runs_in_atomic_block() -> bool:
    """Whether this thread has entered its event loop inside a transaction. Django hides that connection from the loop."""
    if (loop := asyncio._get_running_loop()) is None:
        return False
    asyncio._set_running_loop(None)
    try:
        return in_atomic_block()
    finally:
        asyncio._set_running_loop(loop)


def ask_enclosing_thread() -> Future[bool] | None:
    """Runs `in_atomic_block` on the thread that waits in `async_to_sync` for the caller. None if there is none."""
    if not is_set_up():
        return None
    if (executor := getattr(sys.modules["asgiref.sync"].AsyncToSync.executors, "current", None)) is None:
        return None
    try:
        answer: Future[bool] = executor.submit(in_atomic_block)
    except RuntimeError:  # `async_to_sync` has returned, or this is its own thread
        return None
    return answer


def around[R](function: Callable[..., R], *arguments: Any) -> R:
    """Calls the function, and closes the thread's broken or expired connections before and after."""
    if not is_set_up():
        return function(*arguments)
    _close()
    try:
        return function(*arguments)
    finally:
        _close()


async def around_async[R](awaitable: Awaitable[R]) -> R:
    """Gives the async ORM a thread for this attempt alone, as under ASGI, and closes that thread's connections.

    On asgiref's shared thread, one attempt would close a connection that another is using.
    """
    if not is_set_up():
        return await awaitable
    from asgiref.sync import SyncToAsync, ThreadSensitiveContext

    async with ThreadSensitiveContext() as scope:
        try:
            return await awaitable
        finally:
            if (executor := SyncToAsync.context_to_thread_executor.get(scope)) is not None:
                closed = asyncio.wrap_future(executor.submit(_close, everything=True))
                # The handler has ended, so a late cancellation must not discard its outcome.
                while not closed.done():
                    with contextlib.suppress(asyncio.CancelledError):
                        await asyncio.shield(closed)


def close_for_fork() -> None:
    """Closes this thread's connections, and the pools. Django reopens them on demand."""
    if not is_set_up():
        return
    from django.core.cache import caches
    from django.db import connections

    for cache in caches.all(initialized_only=True):
        cache.close()
    for connection in connections.all(initialized_only=True):
        connection.close()
        if hasattr(connection, "close_pool"):
            connection.close_pool()


def _close(everything: bool = False) -> None:
    from django.db import connections

    for connection in connections.all(initialized_only=True):
        connection.queries_log.clear()
        try:
            if everything or connection.in_atomic_block:
                connection.close()
            else:
                connection.close_if_unusable_or_obsolete()
            # Django never reconnects inside a transaction, so one that a handler left open would fail all later tasks.
            if connection.in_atomic_block:
                _log.error("rolled back a transaction that a handler left open database=%s", connection.alias)
                del connections[connection.alias]
        except Exception:
            _log.exception("cannot close a Django connection database=%s", connection.alias)
            del connections[connection.alias]
