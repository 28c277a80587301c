"""Reports a shutdown that may repeat a step with a single attempt."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator

from penstock._context import Context
from penstock._warnings import warn_task


@contextlib.contextmanager
def warn_if_interrupted(context: Context, step: str) -> Iterator[None]:
    """Warns at the cancellation, because the step's function may never return."""
    lock = threading.RLock()  # keeps the run from ending before the line is in the task's log

    def report() -> None:
        with lock:
            if context.cancel_reason == "shutdown" and context.max_attempts != 1:
                warn_task(
                    "interrupted-step",
                    context,
                    f"a shutdown interrupted step {step!r}, which may run again despite max_attempts=1; to run it at "
                    "most once, call a child task with max_attempts=1",
                )

    context.on_cancel(report)
    try:
        yield
    except BaseException:
        report()  # the function can notice the cancellation before the callbacks run
        raise
    finally:
        with contextlib.suppress(ValueError):  # a cancellation has taken it
            context._callbacks.remove(report)
