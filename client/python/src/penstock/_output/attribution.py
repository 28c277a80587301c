"""Finds the step of a thread or callback that lacks the step's context variable."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any

from penstock._current import running
from penstock._workflows.call import Body, Call
from penstock.errors import FailedPrecondition

if TYPE_CHECKING:
    from penstock._context import Context


class Attribution:
    def __init__(self, context: Context) -> None:
        self._context = context
        # A body that blocks the handler's own branch comes with the threads that are older.
        self._bodies: dict[Body, list[threading.Thread] | None] = {}
        self.stuck_bodies: set[Future[Any]] = set()
        """Code that still runs after the timeout of its step."""

    @contextlib.contextmanager
    def watching(self, call: Call, body: Body) -> Iterator[None]:
        self._bodies[body] = threading.enumerate() if call.branch is self._context._root else None
        try:
            yield
        finally:
            del self._bodies[body]

    def is_unassigned(self) -> bool:
        """Whether a caller without a step's context variable may work for a body that is running."""
        context, task = self._context, running.get()
        if not (self._bodies or self.stuck_bodies) or threading.current_thread() is context._root:
            return False
        return not (task is context or (isinstance(task, list) and context in task))

    def infer_body(self, action: str = "emit", thing: str = "item") -> Body | None:
        """Returns the body that an item belongs to, or raises if that is unknown."""
        if not self.is_unassigned():
            return None
        bodies = self._bodies.copy()
        if len(bodies) == 1 and not self.stuck_bodies:
            body, older_threads = bodies.popitem()
            if older_threads is not None and threading.current_thread() not in older_threads:
                return body
        raise FailedPrecondition(
            f"cannot {action} from this thread while a step runs, because the {thing}'s step is unknown; start the work "
            "with asyncio.to_thread or pool.submit(contextvars.copy_context().run, function)"
        )
