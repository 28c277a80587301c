"""Runs steps on a thread."""

from __future__ import annotations

import contextlib
import contextvars
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import Future
from typing import Any

from penstock._context import Context
from penstock._modes.mode import block_on
from penstock._outcome import Cancelled
from penstock._worker import django_connections
from penstock._workflows.call import Branch
from penstock._workflows.runtime import Runtime, timed_out


def wait_unless_cancelled(context: Context, future: Future[Any]) -> None:
    if not future.done():
        woken = threading.Event()
        future.add_done_callback(lambda _: woken.set())
        context._wait(woken, None)


class Blocking(Runtime):
    def _branch(self) -> Branch:
        return threading.current_thread()

    def _is_replayable(self, branch: Branch) -> bool:
        return branch is self._journal.context._root

    async def _wait[T](self, future: Future[T], grace: float = 0) -> T:
        with contextlib.suppress(Cancelled):  # a child process raises it from a signal handler
            wait_unless_cancelled(self._journal.context, future)
        with contextlib.suppress(TimeoutError):
            return future.result(grace)
        self._journal.context.check()
        return future.result()

    async def _yield(self) -> None:
        """A blocking handler has no other branch."""

    async def _await[T](self, name: str, value: Awaitable[T]) -> T:
        if isinstance(value, Coroutine):
            value.close()
        self._journal.refuse(name, "the function returned an awaitable; make the handler async and await the step")

    async def _within[T](self, name: str, seconds: float, body: Coroutine[Any, Any, T]) -> T:
        """A thread cannot be stopped safely, so the function gets its own, which is left behind at the timeout."""
        result: Future[T] = Future()

        def run() -> None:
            try:
                result.set_result(block_on(body))
            except BaseException as error:
                result.set_exception(error)
            finally:
                if django_connections.is_set_up():
                    django_connections._close(everything=True)

        thread = threading.Thread(target=contextvars.copy_context().run, args=(run,), name="penstock-step", daemon=True)
        thread.start()
        thread.join(seconds)
        if not result.done():
            self._leave_running(result)
            raise timed_out(name, seconds)
        return result.result()

    async def _feed(self, items: Iterable[Any], add: Callable[[Any], Awaitable[bool]]) -> bool:
        for item in items:
            if not await add(item):
                return False
        return True
