"""Finds the step of an item from a thread or callback that lacks the step's context variable."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from penstock._current import running
from penstock._warnings import warn_task
from penstock._workflows.branches import Branch, thread_branch
from penstock._workflows.call import Body, Call

if TYPE_CHECKING:
    from penstock._context import Context


@dataclass(slots=True)
class _RootBody:
    """A body that blocks the handler's own branch."""

    body: Body
    older_threads: list[threading.Thread]
    overlaps_items: bool = False


class Attribution:
    def __init__(self, context: Context, open_calls: dict[str, Call], branches: dict[Branch, None]) -> None:
        self._context = context
        self._open_calls = open_calls
        self._branches = branches
        self._root_body: _RootBody | None = None

    @contextlib.contextmanager
    def watching(self, call: Call, body: Body) -> Iterator[None]:
        if call.branch is not self._context._root:
            yield
            return
        root = self._root_body = _RootBody(body, threading.enumerate())
        try:
            yield
        except Exception:
            if root.overlaps_items:  # as from the callback of a session that the handler has opened
                self._warn()
            raise
        finally:
            self._root_body = None

    def infer_body(self) -> Body | None:
        """Returns the body that the caller works for, or warns if that is uncertain."""
        root, thread = self._root_body, threading.current_thread()
        if not self._open_calls or thread is self._context._root:
            return None
        if running.get(None) is self._context:
            if root is not None:
                root.overlaps_items = True
            return None
        if self._branches and thread_branch(self._context._root) in self._branches:
            return None
        if root is None or len(self._open_calls) > 1 or thread in root.older_threads:
            self._warn()  # a replay would repeat an item of the handler's own code that had a step
            return None
        return root.body

    def _warn(self) -> None:
        warn_task(
            "unordered-output",
            self._context,
            "a retry or replay may repeat or skip items, because the step of a thread or callback that emits is "
            "unknown; emit in the step's function, or call contextvars.copy_context() there and emit through its run()",
        )
