"""Runs handlers on threads and on the event loop, as many at once as there are slots.

Everything is guarded by the session's lock, which a thread takes once between two tasks: to tell how the last one ended,
and to get the next. A thread that finds more work waiting wakes one other thread, not all: with short handlers the first
is through with them before another has the interpreter's lock.
"""

from __future__ import annotations

import asyncio
import functools
import logging
import threading
from collections import deque
from collections.abc import Callable, Mapping
from typing import Protocol

from penstock import _timer
from penstock._clock import monotonic
from penstock._context import Context, Reporter
from penstock._handlers.binding import BoundHandler
from penstock._outcome import Outcome
from penstock._worker.attempt import run_on_thread, start_on_loop
from penstock._worker.attempt_log import is_failure, log_end, log_failure
from penstock._worker.event_loop import EventLoop
from penstock._worker.run_queue import RunQueue
from penstock._worker.verdict import of_error, settle
from penstock._worker.worker_core import CancelReason, Run, WorkerCore
lazy from penstock._processes.processes import Processes

_log = logging.getLogger("penstock.worker")

# After so long without a turn the threads that run are stuck in their handlers.
_LOOK = 0.005

Ended = list[tuple[Run, Outcome]]
Write = Callable[[], None]


class Sender(Reporter, Protocol):
    """The session. Both methods need the lock."""

    def told(self, now: float) -> None: ...
    def flush(self, now: float) -> Write | None: ...


def _contexts(runs: list[Run]) -> list[Context]:
    return [runs[0].context] if len(runs) == 1 else [each.context for each in runs]


class Executor:
    def __init__(
        self,
        core: WorkerCore,
        lock: threading.Lock,
        handlers: Mapping[str, BoundHandler],
        reporter: Sender,
        loop: EventLoop,
        processes: Processes | None,
        log_level: int,
    ) -> None:
        self._core = core
        self._lock = lock
        self._handlers = handlers
        self._log_level = log_level  # for attempts that do not fail
        self._reporter = reporter
        self._told = reporter.told  # with the lock: there may be something to send
        self._processes = processes
        self.queue = RunQueue(
            {
                type_: (min(each.batch_size, core.slots), each.batch_wait)
                for type_, each in handlers.items()
                if each.is_batch
            }
        )
        self._busy = 0  # slots
        # Have a slot, and wait until the broker has recorded their start.
        self._announced: deque[list[Run]] = deque()
        # Have a slot, and wait until their start is on its way.
        self._untold: list[list[Run]] = []
        self._telling: list[list[Run]] = []  # their message is being sent
        # Wait for a thread or for the loop.
        self._for_threads: deque[list[Run]] = deque()
        self._for_loop: deque[list[Run]] = deque()
        self._threads = 0
        self._sleeping: list[threading.Lock] = []  # each idle thread waits for its own lock
        self._waking = False  # a thread was woken, or started, and is not there yet
        self._turns = 0  # that threads have taken
        self._looking = False  # whether they are stuck, soon
        self._turns_seen = 0
        self._stuck = False  # they were, and none has ended its handler since
        self._stopping = False
        self._loop = loop
        self._loop_called = False
        self._async_tasks: dict[Run, tuple[asyncio.Task[list[Outcome]], list[Run]]] = {}
        self._async_ended: Ended = []

    # With the lock.

    def assign(self, now: float) -> None:
        """Gives free slots to what waits."""
        self._fill_slots(now)
        self._call()

    def _fill_slots(self, now: float) -> None:
        core = self._core
        while self._announced and not any(map(core.awaits_broker, self._announced[0])):
            self._busy -= len(self._announced[0])
            if runs := [run for run in self._announced.popleft() if run.ours]:
                self._hand_over(self._begin(runs, now))
        while self._busy < core.slots:
            runs = self.queue.take(core.slots - self._busy, now)
            if not runs:
                break
            if len(runs) > 1 or not runs[0].ours:
                runs = [run for run in runs if run.ours]  # others were handed back or lost
                if not runs:
                    continue
            if runs[0].is_last or (len(runs) > 1 and any(run.is_last for run in runs)):
                for run in runs:
                    core.announce(run)
                self._busy += len(runs)
                self._announced.append(runs)
                continue
            told = core.starts_may_wait
            runs = self._begin(runs, now)
            if told:
                self._hand_over(runs)
            else:
                self._untold.append(runs)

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
        self._call_loop()
        if self._for_threads and not self._waking:
            self._call_thread()

    def _call_loop(self) -> None:
        if self._for_loop and not self._loop_called:
            self._loop_called = True
            self._loop.call_soon(self._start_async)

    def _call_thread(self) -> None:
        """For what waits. While handlers are short, the threads that run will be through with it before another is
        there; so it is only called if they get stuck."""
        if self._stuck or self._threads == len(self._sleeping) or not self._core.runs_are_short:
            self._wake_one()
        elif not self._looking:
            self._looking = True
            self._turns_seen = self._turns
            _timer.call_at(monotonic() + _LOOK, self._look)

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
        if self._sleeping:
            self._waking = True
            self._sleeping.pop().release()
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
        while self._sleeping:
            self._sleeping.pop().release()

    def _begin(self, runs: list[Run], now: float) -> list[Run]:
        for run in runs:
            self._core.on_start(run, now)
            run.context = Context(run.delivery, self._reporter, run)
        self._busy += len(runs)
        return runs

    def _finish(self, ended: Ended, now: float) -> None:
        for run, outcome in ended:
            self._core.on_finish(run, outcome, now)
        self._busy -= len(ended)

    # Threads.

    def _run_thread(self) -> None:
        ended: Ended = []
        wakeup = threading.Lock()
        wakeup.acquire()
        while True:
            write = None
            with self._lock:
                now = monotonic()
                if ended:
                    self._stuck = False
                    self._finish(ended, now)
                    self._fill_slots(now)
                    self._call_loop()  # raises if the loop is closed, so it must not come between flush and write
                    if self._for_threads:
                        self._told(now)
                    else:
                        write = self._reporter.flush(now)
                    ended = []
                else:
                    self._waking = False
                runs = self._for_threads.popleft() if self._for_threads else None
                exits = self._stopping
                if runs:
                    self._turns += 1
                    if self._for_threads and not self._waking:
                        self._call_thread()
                elif exits:
                    self._threads -= 1
                else:
                    self._sleeping.append(wakeup)
            if write is not None:
                write()
            if runs:
                ended = self._ended(runs, self._run(runs, now))
            elif exits:
                return
            else:
                wakeup.acquire()

    def _run(self, runs: list[Run], now: float) -> list[Outcome]:
        for run in runs:
            run.entered = now
        handler = self._handlers[runs[0].type]
        contexts = _contexts(runs)
        try:
            if handler.where == "process" and self._processes is not None:
                outcome = self._processes.run(handler, contexts[0])
                # A child that reports an outcome knows whether its handler ended before a shutdown's request.
                interrupted = contexts[0]._interrupted and outcome.error_type == "process"
                return [settle(contexts[0], outcome, interrupted, ran_here=False)]
            return run_on_thread(handler, contexts, self._loop)
        except BaseException as error:
            return [settle(context, of_error(error), context._interrupted, ran_here=False) for context in contexts]

    def _ended(self, runs: list[Run], outcomes: list[Outcome]) -> Ended:
        ended = [(runs[0], outcomes[0])] if len(runs) == 1 else list(zip(runs, outcomes, strict=True))
        for run, outcome in ended:
            if outcome.kind != "done" and is_failure(run, outcome):
                if run.ours and not run.timed_out:  # otherwise the session has logged the attempt's end
                    log_failure(run, outcome)
            elif _log.isEnabledFor(self._log_level):
                log_end(run, outcome, self._log_level)
            if run.context._detached and (outcome.kind != "done" or run.context._scheduler is not None):
                ended = [each for each in ended if each[0] is not run]
                self._keep_slot(run, outcome)
        return ended

    def _keep_slot(self, run: Run, outcome: Outcome) -> None:
        """Reports the outcome, and frees the slot only when the code that has outlived the handler has ended."""
        pending, scheduler = list(run.context._detached.copy()), run.context._scheduler
        with self._lock:
            now = monotonic()
            self._core.on_left_running(
                run, outcome, now, overdue=bool(scheduler and scheduler.attribution.stuck_bodies)
            )
            self._told(now)

        def await_next(_: object = None) -> None:
            while pending:
                if not (work := pending.pop()).done():
                    work.add_done_callback(await_next)
                    return
            with self._lock:
                now = monotonic()
                self._finish([(run, outcome)], now)
                self.assign(now)
                self._told(now)

        await_next()

    # The event loop.

    def _start_async(self) -> None:
        with self._lock:
            self._loop_called = False
            started = list(self._for_loop)
            self._for_loop.clear()
        now = monotonic()
        for runs in started:
            task = start_on_loop(self._handlers[runs[0].type], _contexts(runs))
            task.add_done_callback(functools.partial(self._on_async_done, runs))
            for run in runs:
                run.entered = now
                self._async_tasks[run] = (task, runs)
            if runs[0].context.cancelled:  # before it had a task
                self._cancel_async(runs[0])

    def _on_async_done(self, runs: list[Run], task: asyncio.Task[list[Outcome]]) -> None:
        try:
            outcomes = task.result()
        except BaseException as error:  # a task that is cancelled before its first step runs none of its code
            outcomes = [settle(run.context, of_error(error), run.context._interrupted) for run in runs]
        ended = self._ended(runs, outcomes)
        for run in runs:
            del self._async_tasks[run]
        # What ends in the same turn of the loop is told together.
        is_first = not self._async_ended
        self._async_ended += ended
        if is_first and self._async_tasks:
            asyncio.get_running_loop().call_soon(self._finish_async)
        elif is_first:
            self._finish_async()

    def _finish_async(self) -> None:
        ended, self._async_ended = self._async_ended, []
        with self._lock:
            now = monotonic()
            self._loop_called = True  # directly below
            self._finish(ended, now)
            self.assign(now)
            write = None
            if self._for_loop:
                self._told(now)
            else:
                write = self._reporter.flush(now)
        if write is not None:
            write()
        self._start_async()

    # Without the lock.

    def announce_drain(self) -> None:
        """Tells durable handlers, which then stop waiting for a held poll."""
        with self._lock:
            contexts = [run.context for run in self._core.tasks.values()]
        for context in contexts:
            if context is not None and context._scheduler is not None:
                context._scheduler.wake()
        if self._processes is not None:
            self._processes.drain()

    def cancel(self, run: Run, reason: CancelReason) -> None:
        context: Context | None = run.context
        if context is None or not context._cancel(reason):
            return
        if self._handlers[run.type].where == "loop":
            self._loop.cancel_soon(self._cancel_async, run)

    def _cancel_async(self, run: Run) -> None:
        if run in self._async_tasks:
            task, runs = self._async_tasks[run]
            # A batch is cancelled when all of its tasks are.
            if all(each.context.cancelled for each in runs):
                task.cancel()
