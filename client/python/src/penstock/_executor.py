"""Runs handlers on threads and on the event loop, as many at once as there are slots.

Everything is guarded by the session's lock, which a thread takes once between two tasks: to tell how the last one ended,
and to get the next. A thread that finds more work waiting wakes one other thread, not all: with short handlers the first
is through with them before another has the interpreter's lock.
"""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping

from penstock import _timer
from penstock._batch import run_batch, run_batch_async
from penstock._context import Context, Reporter
from penstock._handlers import Handler, Middleware, ended_early, outcome_of, run_async, run_plain
from penstock._outcome import Outcome
from penstock._run_queue import RunQueue
from penstock._worker_core import CancelReason, Run, WorkerCore

_log = logging.getLogger("penstock.worker")

# After so long without a turn the threads that run are stuck in their handlers.
_LOOK = 0.005

Ended = list[tuple[Run, Outcome]]


def _log_failures(ended: Ended) -> None:
    for run, outcome in ended:
        if outcome.surprise:
            _log.error(
                "attempt failed task=%s type=%s attempt=%d/%d: %s",
                run.id,
                run.type,
                run.context.attempt,
                run.context.max_attempts,
                outcome.detail.rstrip() or outcome.message,
            )


class Executor:
    def __init__(
        self,
        core: WorkerCore,
        lock: threading.Lock,
        handlers: Mapping[str, Handler],
        middleware: list[Middleware],
        concurrency: int,
        reporter: Reporter,
        told: Callable[[float], None],
        run_in_process: Callable[[Handler, Context], Outcome],
    ) -> None:
        self._core = core
        self._lock = lock
        self._handlers = handlers
        self._middleware = middleware
        self._reporter = reporter
        self._told = told  # with the lock: there may be something to send
        self._run_in_process = run_in_process
        self.queue = RunQueue(
            {type_: (each.batch_size, each.batch_wait) for type_, each in handlers.items() if each.is_batch}
        )
        self._free = concurrency
        # Have a slot, and wait until their start is on its way.
        self._untold: list[list[Run]] = []
        self._telling: list[list[Run]] = []  # their message is being sent
        # Wait for a thread or for the loop.
        self._for_threads: deque[list[Run]] = deque()
        self._for_loop: deque[list[Run]] = deque()
        self._work = threading.Condition(lock)
        self._threads = 0
        self._sleeping = 0
        self._waking = False  # a thread was woken, or started, and is not there yet
        self._turns = 0  # that threads have taken
        self._looking = False  # whether they are stuck, soon
        self._turns_seen = 0
        self._stuck = False  # they were, and none has ended its handler since
        self._stopping = False
        self.loop: asyncio.AbstractEventLoop | None = None
        self._loop_called = False
        self._loop_thread = 0
        self._async_tasks: dict[Run, asyncio.Task[None]] = {}
        self._async_ended: Ended = []

    # With the lock.

    def assign(self, now: float) -> None:
        """Gives free slots to what waits."""
        while self._free > 0:
            runs = self.queue.take(self._free, now)
            if not runs:
                break
            runs = [run for run in runs if run.ours]  # others were handed back or lost
            if not runs:
                continue
            told = self._core.starts_may_wait
            runs = self._begin(runs, now)
            if told:
                self._hand_over(runs)
            else:
                self._untold.append(runs)
        self._call()

    def on_sending(self) -> None:
        """A message with all starts is being sent."""
        self._telling += self._untold
        self._untold = []

    def on_sent(self) -> None:
        """It is on its way."""
        if self._telling:
            for runs in self._telling:
                self._hand_over(runs)
            self._telling = []
            self._call()

    def on_disconnected(self) -> None:
        """The next hello tells of all starts."""
        self.on_sending()
        self.on_sent()

    def _hand_over(self, runs: list[Run]) -> None:
        (self._for_loop if self._handlers[runs[0].type].where == "loop" else self._for_threads).append(runs)

    def _call(self) -> None:
        if self._for_loop and not self._loop_called and self.loop is not None:
            self._loop_called = True
            # On the loop itself _finish_async goes on with them.
            if threading.get_ident() != self._loop_thread:
                self.loop.call_soon_threadsafe(self._start_async)
        if self._for_threads and not self._waking:
            self._call_thread()

    def _call_thread(self) -> None:
        """For what waits. While handlers are short, the threads that run will be through with it before another is
        there; so it is only called if they get stuck."""
        if self._stuck or self._threads == self._sleeping or not self._core.runs_are_short:
            self._wake_one()
        elif not self._looking:
            self._looking = True
            self._turns_seen = self._turns
            _timer.call_at(time.monotonic() + _LOOK, self._look)

    def _look(self) -> None:
        with self._lock:
            self._looking = False
            if self._for_threads and not self._waking:
                if self._turns == self._turns_seen:
                    self._stuck = True
                    self._wake_one()
                else:
                    self._call_thread()

    def _wake_one(self) -> None:
        if self._sleeping > 0:
            self._waking = True
            self._work.notify()
        elif not self._stopping:
            thread = threading.Thread(target=self._run_thread, name=f"penstock-{self._threads + 1}", daemon=True)
            try:
                thread.start()
            except RuntimeError as error:
                # The machine has no more threads to give. Those that there are do the work, later.
                _log.error("cannot start a thread for a handler threads=%d reason=%r", self._threads, str(error))
                return
            self._waking = True
            self._threads += 1

    def stop(self) -> None:
        self._stopping = True
        self._work.notify_all()

    def _begin(self, runs: list[Run], now: float) -> list[Run]:
        for run in runs:
            self._core.on_start(run, now)
            run.context = Context(run.delivery, self._reporter, run)
        self._free -= len(runs)
        return runs

    def _finish(self, ended: Ended, now: float) -> None:
        for run, outcome in ended:
            self._core.on_finish(run, outcome, now)
        self._free += len(ended)

    # Threads.

    def _run_thread(self) -> None:
        ended: Ended = []
        here = False
        while True:
            with self._lock:
                now = time.monotonic()
                if not here:
                    here = True
                    self._waking = False
                if ended:
                    self._stuck = False
                    self._finish(ended, now)
                    ended = []
                    self.assign(now)
                    self._told(now)
                while not self._for_threads:
                    if self._stopping:
                        self._threads -= 1
                        return
                    self._sleeping += 1
                    self._work.wait()
                    self._sleeping -= 1
                    self._waking = False
                runs = self._for_threads.popleft()
                self._turns += 1
                if self._for_threads and not self._waking:
                    self._call_thread()
            ended = self._run(runs)
            _log_failures(ended)

    def _run(self, runs: list[Run]) -> Ended:
        handler = self._handlers[runs[0].type]
        if handler.is_batch:
            return run_batch(handler, runs, self._middleware)
        run = runs[0]
        if handler.where == "process":
            try:
                outcome = self._run_in_process(handler, run.context)
            except Exception as error:
                outcome = outcome_of(error)
        else:
            outcome = run_plain(handler, run.context, self._middleware)
        return [(run, ended_early(run.context, outcome))]

    # The event loop.

    def _start_async(self) -> None:
        self._loop_thread = threading.get_ident()
        with self._lock:
            self._loop_called = False
            started = list(self._for_loop)
            self._for_loop.clear()
        for runs in started:
            task = asyncio.get_running_loop().create_task(self._run_async(runs))
            for run in runs:
                self._async_tasks[run] = task

    async def _run_async(self, runs: list[Run]) -> None:
        handler = self._handlers[runs[0].type]
        ended: Ended
        if handler.is_batch:
            ended = await run_batch_async(handler, runs, self._middleware)
        else:
            run = runs[0]
            ended = [(run, ended_early(run.context, await run_async(handler, run.context, self._middleware)))]
        _log_failures(ended)
        for run in runs:
            del self._async_tasks[run]
        # What ends in the same turn of the loop is told together.
        if not self._async_ended:
            asyncio.get_running_loop().call_soon(self._finish_async)
        self._async_ended += ended

    def _finish_async(self) -> None:
        ended, self._async_ended = self._async_ended, []
        with self._lock:
            now = time.monotonic()
            self._finish(ended, now)
            self.assign(now)
            self._told(now)
        if self._for_loop:
            self._start_async()

    # Without the lock.

    def cancel(self, run: Run, reason: CancelReason) -> None:
        context: Context | None = run.context
        if context is None or not context._cancel(reason):
            return
        if self.loop is not None and self._handlers[run.type].where == "loop":
            self.loop.call_soon_threadsafe(self._cancel_async, run)

    def _cancel_async(self, run: Run) -> None:
        task = self._async_tasks.get(run)
        # A batch is cancelled when all of its tasks are.
        if task is not None and all(
            each.context.cancelled for each, other in self._async_tasks.items() if other is task
        ):
            task.cancel()
