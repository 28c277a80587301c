"""A worker's connection to the broker. It outlives cuts and restarts of the broker, and so do the tasks it holds.

It has threads of its own, so that no handler, and no event loop that a handler blocks, keeps it from renewing its lease.
"""

from __future__ import annotations

import functools
import logging
import os
import socket
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

import grpc

from penstock import _timer
from penstock._clock import monotonic
from penstock._context import Context
from penstock._health import Health
from penstock._hooks import FailureHooks
from penstock._outcome import Limits, Outcome, clean
from penstock._output.sender import OutputSender
from penstock._proto import worker_service_pb2 as pb
from penstock._proto._built import __version__
from penstock._rpc import protocol
from penstock._rpc.calls import Calls, Done
from penstock._rpc.connection import Connection, Way
from penstock._rpc.gevent import start_daemon
from penstock._rpc.token import TokenUnavailable
from penstock._rpc.transport.standard import Duplex
from penstock._status import TokenExpired, WrongPort
from penstock._times import to_timedelta
from penstock._worker.attempt_log import is_failure, log_failure, log_loss
from penstock._worker.checkpoint import Checkpoint
from penstock._worker.executor import Executor, Write
from penstock._worker.metrics import Snapshot
from penstock._worker.worker_core import Cancel, Run, WorkerCore, timeout_outcome
from penstock._workflows.transport import call_broker
from penstock.errors import (
    Error,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    Unauthenticated,
    Unavailable,
    Unimplemented,
    WorkerStuck,
)
lazy from penstock._files.channel import lacks_space

_log = logging.getLogger("penstock.worker")
# Handlers that were cancelled get this long before their tasks are handed back.
_AFTER_CANCEL = 1.0
# At the end: for the last outcomes to be acknowledged (the broker may be away), and for the goodbye to be answered.
_FLUSH = 5.0
_GOODBYE = 2.0
_WAIT_SLICE = 0.1
_SCRAPE_WAIT = 0.25
_PREDECESSOR_WAIT = 2.0
_TOKEN_CHECK = 1.0
# How long it waits for a welcome. A connection that lives says nothing of who is behind it.
_WELCOME = 30.0
# The configuration of the worker or the broker has to change before a hello can succeed.
_REJECTIONS = (InvalidArgument, PermissionDenied, Unauthenticated, Unimplemented, protocol.OutdatedBroker, WrongPort)


@dataclass(frozen=True)
class SessionOptions:
    name: str
    queues: list[str]
    types: dict[str, int]  # with the most that run at once; 0: no limit of its own
    concurrency: int
    lease: float
    drain_grace: float
    labels: Mapping[str, str] = field(default_factory=dict)
    release: str = ""
    retiring: bool = False
    schedules: list[str] = field(default_factory=list)
    types_with_dead_hook: frozenset[str] = frozenset()


class Session:
    # Without slots, CPython looks up the attributes and methods of an object this large in a dictionary.
    __slots__ = (
        "_address", "_asked_to_drain", "_away_reasons", "_call", "_call_number", "_changed", "_closing", "_connection",
        "_connection_lost", "_drain_deadline", "_end_pause", "_ever_welcomed", "_goodbye", "_hooks", "_id",
        "_interrupted", "_leaving", "_options", "_output", "_predecessor", "_reconnects", "_scrapes", "_step_calls",
        "_stopping", "_thread", "_wakes_at", "_welcomed", "_writable", "core", "error", "executor", "lock", "refused",
    )  # fmt: skip

    def __init__(self, connection: Connection, options: SessionOptions, core: WorkerCore) -> None:
        self._connection = connection
        self._step_calls = Calls(connection, fail_fast=False)
        self._output = OutputSender(self._step_calls, core.limits, self.log)
        self._options = options
        self.core = core
        self.lock = threading.Lock()
        self._changed = threading.Condition(self.lock)
        self._call: Duplex | None = None
        self._call_number = 0  # callbacks of a stream that has ended carry a lower one
        self._writable = False  # no write is in flight
        self._address = ""  # of the broker that was called last
        self._id = ""
        self._welcomed = False
        self._ever_welcomed = False
        self._reconnects = 0
        self._scrapes = 0
        self._predecessor: threading.Thread | None = None
        self._connection_lost = False  # not set when the connection is closed for a fork
        self._interrupted = False
        self._away_reasons: dict[str, str] = {}  # by address: each is logged once, not at each attempt
        self._wakes_at = float("inf")  # the timer's next look
        self._end_pause = threading.Event()
        self._leaving = False  # only the goodbye remains; it is sent on each stream until the session has ended
        self._goodbye = False  # it is due on this stream
        self._closing = False
        self._asked_to_drain = False
        self._stopping = False
        self.refused: Error | None = None
        self.error: Error | None = None
        """Why the worker cannot continue."""
        self._drain_deadline = float("inf")
        self._hooks: FailureHooks | None = None
        self.executor: Executor
        self._thread = threading.Thread(target=self._serve, name="penstock-session", daemon=True)

    def attach(self, executor: Executor, hooks: FailureHooks | None) -> None:
        self._hooks = hooks
        self.executor = executor

    def start(self, after: threading.Thread | None = None) -> None:
        """The first hello waits briefly for `after`."""
        self._predecessor = after
        self._thread.start()
        self._refresh_token()

    def _refresh_token(self) -> None:
        """Keeps a valid token ready: a reconnect that waits for the function may outlast the session's grace."""
        function = self._connection.token.function
        if function is not None and not self._connection.closed:
            function.refresh()
            _timer.call_at(monotonic() + _TOKEN_CHECK, self._refresh_token)

    # The stream.

    def _serve(self) -> None:
        if self._predecessor is not None:
            self._predecessor.join(_PREDECESSOR_WAIT)
        while not self._closing and self.refused is None:
            while not self._connection.begin():
                self._connection.wait_for_fork()
            generation = self._connection.generation
            try:
                error = self._talk()
            except Exception as failure:  # a bug here must not look like a worker that has nothing to do
                _log.exception("the session failed")
                error = Error(f"{type(failure).__name__}: {failure}")
            finally:
                self._connection.end()
            pause = self._on_end(error, forked=generation != self._connection.generation)
            if not self._closing and self.refused is None:
                self._end_pause.wait(pause)
                self._end_pause.clear()
        with self.lock:
            self._changed.notify_all()

    def _talk(self) -> Error | None:
        """One stream, from hello to its end."""
        try:
            self._connection.token.renew(monotonic() + _WELCOME, lambda: self._closing)
        except Error as error:
            return error
        with self.lock:
            hello, number = self._hello(), self._call_number
        try:
            way = self._connection.way()
            self._address = way.turn.address
            _timer.call_at(monotonic() + _WELCOME, lambda: self._give_up_hello(number, way))
            metadata = (*(self._connection.token.metadata(fresh=True) or ()), *way.turn.forward)
            if checking := not self._connection.protocol_checked:
                self._check_protocol(way)
                checking = False
            call = way.link.transport.duplex("WorkerService/Work", hello, metadata, lambda: self._on_written(number))
            self._adopt(call)
            with way.link:
                call.read(functools.partial(self._on_response, way))
            self._connection.move_on(way)  # unless it follows a goodbye, only a proxy ends the stream with OK
            return None
        except grpc.RpcError as failure:
            cause = self._connection.failed(way, failure)
            if checking:
                cause = protocol.translate(cause)
            if not self._welcomed and isinstance(cause, _REJECTIONS):
                self._connection.move_on(way)  # each broker has its own access file
            return cause
        except protocol.OutdatedBroker as refusal:
            return refusal
        except Error as error:  # a token or certificate file that is being replaced
            return Unavailable(error.message)
        except ValueError:  # the channel was closed in this moment, for a fork
            return Unavailable("the connection was closed")
        finally:
            with self.lock:
                self._call_number += 1
                self._writable = False
                if self._call is not None:
                    self._call.cancel()
                self._call = None

    def _check_protocol(self, way: Way) -> None:
        """A unary call that is read as a stream, so that it can be cancelled like the session's."""
        responses: list[bytes] = []
        with way.link:
            call = way.link.transport.duplex(protocol.PATH, b"", self._connection.token.metadata() or (), lambda: None)
            self._adopt(call)
            call.read(responses.append)
        if not responses:
            self._connection.move_on(way)
            raise Unavailable("the call ended without a response")
        self._connection.check_protocol(responses[0])

    def _adopt(self, call: Duplex) -> None:
        with self.lock:
            self._call = call
            if self._closing:
                call.cancel()

    def _give_up_hello(self, number: int, way: Way) -> None:
        with self.lock:
            call = self._call if self._call_number == number and not self._welcomed else None
        if call is not None:
            self._connection.move_on(way)
            call.cancel()

    def _hello(self) -> bytes:
        options = self._options
        hello = pb.Hello(
            worker_name=clean(options.name, 256),
            queues=options.queues,
            types=[
                pb.HandledType(type=type_, max_concurrency=limit, dead_hook=type_ in options.types_with_dead_hook)
                for type_, limit in options.types.items()
            ],
            concurrency=options.concurrency,
            host=clean(socket.gethostname(), 256),
            pid=os.getpid(),
            version=f"penstock {__version__} python",
            late_acknowledgements=True,
            durable_steps=True,
            labels=options.labels,
            release=options.release,
            retiring=options.retiring,
            declared_schedules=pb.DeclaredSchedules(names=options.schedules),
        )
        hello.lease.seconds, hello.lease.nanos = int(options.lease), int(options.lease % 1 * 1e9)
        if self._id:
            hello.session_id = self._id
            for task, token, started in self.core.held():
                hello.held_tasks.add(task_id=task, fencing_token=token, started=started)
        return pb.WorkRequest(hello=hello).SerializeToString()

    def _on_written(self, number: int) -> None:
        with self.lock:
            if number != self._call_number:
                return
            self._writable = True
            self.executor.on_sent()
            write = self._next_write(now := monotonic())
            if write is None:
                return
            self._plan(now)
        write()

    def _next_write(self, now: float) -> Write | None:
        if not (self._writable and self._welcomed) or self._call is None:
            return None
        if self.core.wants_frame(now):
            if frame := self.core.build_frame(now):
                self.executor.on_sending()
        elif self._goodbye:
            self._goodbye = False
            frame = pb.WorkRequest(goodbye=True).SerializeToString()
        else:
            return None
        self._writable = False
        return functools.partial(self._call.write, frame)

    def _on_response(self, way: Way, message: bytes) -> None:
        way.link.heard()
        response = pb.WorkResponse.FromString(message)
        cancels: list[Cancel] = []
        # Protobuf ends the iteration of a repeated field with an IndexError, which costs more than a slice.
        runs = [Run(delivery) for delivery in response.deliveries[:]]
        if self._hooks is not None:
            for dead in response.dead_tasks:
                self._hooks.post_death(self._ended_context(dead.task), dead.error)
        with self.lock:
            now = monotonic()
            if response.HasField("welcome"):
                cancels += self._on_welcome(response.welcome, now)
            for run in runs:
                wanted, taken = self.core.on_delivery(run, now)
                cancels += taken
                if wanted:
                    self.executor.queue.add(run, now)
            for refusal in response.refusals[:]:
                failed = self.core.outbox.on_refused(refusal)
                if refusal.reason == pb.Refusal.REASON_INVALID and not failed:
                    _log.error("report rejected task=%s problem=%r", refusal.task_id, refusal.message)
                elif refusal.reason == pb.Refusal.REASON_STALE_LEASE:
                    cancels += self.core.on_stale(refusal.task_id, refusal.fencing_token)
            for task in response.cancelled_task_ids[:]:
                cancels += self.core.on_cancelled(task)
            if response.acknowledged_frame:
                self.core.on_acknowledged(response.acknowledged_frame)
            self._take_notices()
            if response.drain and not self._asked_to_drain:
                self._asked_to_drain = True
                _log.info("drain requested running=%d", self.core.running)
                self._drain()
            self.executor.assign(now)
            write = self.flush(now)
        if write is not None:
            write()
        if cancels:
            try:  # this thread also completes writes, so an on_cancel callback must not block it
                start_daemon("penstock-cancel", lambda: self._cancel(cancels))
            except RuntimeError:
                self._cancel(cancels)

    def _ended_context(self, delivery: pb.Delivery) -> Context:
        run = Run(delivery)
        run.ours = False
        context = Context(delivery, self, run)
        context._ended = True
        return context

    def _take_notices(self) -> None:
        outbox = self.core.outbox
        for task, size in outbox.unsaved_checkpoints:
            _log.error("checkpoint not saved task=%s: its %d bytes exceed the broker's limits.message", task, size)
        for run, failure in outbox.overruled:
            if failure is None:
                log_loss(run)
            else:
                log_failure(run, failure)
        for run, outcome in outbox.failures:
            if self._hooks is not None and not run.cancel_requested:
                self._hooks.post(run.context, outcome)
        outbox.unsaved_checkpoints.clear()
        outbox.overruled.clear()
        outbox.failures.clear()

    def _on_welcome(self, welcome: pb.Welcome, now: float) -> list[Cancel]:
        self._id = welcome.session_id
        limits = self.core.limits
        limits.result = welcome.max_result_bytes
        limits.error_text = welcome.max_error_bytes
        limits.log_line = welcome.max_log_line_bytes
        limits.checkpoint = welcome.max_checkpoint_bytes
        limits.message = welcome.max_message_bytes
        limits.log = welcome.max_log_bytes
        lost = list(welcome.lost_task_ids)
        # Others of them are finished: only their acknowledgement has not come.
        count = sum(task in self.core.tasks for task in lost)
        cancels = self.core.on_welcome(
            welcome.resumed, to_timedelta(welcome.lease).total_seconds(), lost, list(welcome.cancelled_task_ids), now
        )
        self._welcomed = self._ever_welcomed = True
        self._goodbye = self._leaving
        self._reconnects += self._connection_lost
        self._connection_lost = False
        self._away_reasons.clear()
        _log.info("connected broker=%s resumed=%s lost=%d", self._address, welcome.resumed, count)
        return cancels

    def _on_end(self, error: Error | None, forked: bool) -> float:
        """The stream is over, `forked`: because a handler forks. Returns how long to wait before the next."""
        cancels: list[Cancel] = []
        with self.lock:
            was_welcomed, self._welcomed = self._welcomed, False
            self._connection_lost |= was_welcomed and not forked
            self.core.on_disconnected()
            self.executor.on_disconnected()
            # OK answers a goodbye. NOT_FOUND may follow one whose answer was lost.
            if self._leaving and (error is None or isinstance(error, NotFound) or not self._id):
                self._id, self._closing = "", True
            if isinstance(error, NotFound) and self._id:
                # What we hold was given to others. A new session begins with the next hello.
                self._id = ""
                cancels = self.core.on_session_lost()
                _log.warning("session lost running=%d; starting a new one", len(cancels))
            pause = 0.0 if forked else self.core.next_pause(monotonic())
            if not was_welcomed and isinstance(error, _REJECTIONS):
                self._on_rejected(error)
            elif not (forked or self._closing):
                pause = self._connection.pause(pause)
                reason = str(error or "the broker ended the stream")
                level = logging.DEBUG if isinstance(error, TokenExpired) else logging.WARNING
                self._log_once(level, "disconnected broker=%s reason=%r; reconnecting", self._address, reason)
            self._changed.notify_all()
        self._cancel(cancels)
        return pause

    def _on_rejected(self, error: Error) -> None:
        message = f"the broker at {self._address} rejected this worker: {error.message}"
        if isinstance(error, TokenUnavailable | WrongPort):
            message = error.message
        if self._ever_welcomed:
            self._log_once(logging.ERROR, "%s; retrying", message)
            return
        error.args = (message,)
        _log.error("%s", error)  # nobody may be waiting for a worker in the background
        self.refused = self.error = error

    def _log_once(self, level: int, template: str, *values: str) -> None:
        message = template % values
        if message != self._away_reasons.get(self._address):
            self._away_reasons[self._address] = message
            _log.log(level, template, *values)

    def _cancel(self, cancels: list[Cancel]) -> None:
        for run, reason in cancels:
            if reason == "lease_lost":
                with self.lock:
                    self._count_abandoned(run, "lost")
                if not run.timed_out:
                    log_loss(run)
            self.executor.cancel(run, reason)
            self._output.confirm(run)

    def _count_abandoned(self, run: Run, kind: str) -> None:
        self.core.attempts[run.type].record(kind, monotonic() - run.start)

    # What is due by time.

    def told(self, now: float) -> None:
        """With the lock: something has changed that there may be a message for, or a time to look at."""
        if self._writable and self._welcomed and self._call and (self._goodbye or self.core.wants_frame(now)):
            self._writable = False
            self._call.write(None)  # _on_written builds the frame, with whatever this thread adds until then
        self._after_change(now)

    def flush(self, now: float) -> Write | None:
        """Like `told`, for a thread that has nothing else to do. It must call the result after releasing the lock."""
        try:
            write = self._next_write(now)
        except Exception:  # it must not end a handler's thread; the next stream resends the outcomes
            _log.exception("the session failed")
            write = self._call.cancel if self._call else None
        self._after_change(now)
        return write

    def _after_change(self, now: float) -> None:
        self._plan(now)
        if self.core.draining or self._scrapes:
            self._changed.notify_all()

    def _plan(self, now: float) -> None:
        moment = self.core.next_time(now)
        if self.executor.queue.has_batches:
            moment = min(moment, self.executor.queue.next_due(now))
        if moment < self._wakes_at:
            self._wakes_at = moment
            _timer.call_at(moment, lambda: self._on_time(moment))

    def _on_time(self, moment: float) -> None:
        with self.lock:
            if self._closing or moment != self._wakes_at:  # another look was planned since
                return
            now = monotonic()
            self._wakes_at = float("inf")
            cancels = self.core.on_time(now)
            if self.core.too_many_stuck and not self._stopping:
                self._fail(self._stuck_error())
            if self.core.congested:
                self.executor.queue.prune()
            self.executor.assign(now)
            self.told(now)
        for run, _ in cancels:
            log_failure(run, timeout_outcome(run))
        self._cancel(cancels)

    def _stuck_error(self) -> WorkerStuck:
        stuck = self.core.stuck
        types = ", ".join(sorted({run.type for run in stuck}))
        problem = "more handlers are stuck after their run timeout than max_stuck allows"
        if self.core.stuck_type:
            problem = f"stuck handlers hold all slots that max_concurrency allows for {self.core.stuck_type}"
        return WorkerStuck(
            f"{problem} (stuck: {len(stuck)}; types: {types}); "
            "restart the process, and add timeouts to blocking calls or use processes=True"
        )

    def health(self) -> Health:
        with self.lock:
            live, stuck = self.error is None and not self._closing, len(self.core.stuck)
            ready = live and self._welcomed and not self.core.draining
            return Health(live, ready, self._welcomed, self.core.running - stuck, stuck)

    def metrics(self) -> Snapshot:
        health = self.health()
        with self.lock:
            # The caller may already have seen the result of a task whose completion is not acknowledged yet.
            is_current = self.core.outbox.hasten_acknowledgement()
            self.told(monotonic())
            self._scrapes += 1
            self._wait_until(_SCRAPE_WAIT, lambda: is_current() or not self._welcomed)
            self._scrapes -= 1
            attempts = {type_: self.core.attempts[type_].copy() for type_ in sorted(self._options.types)}
            return Snapshot(self._options.concurrency, health, self.core.draining, self._reconnects, attempts)

    # The handlers' side.

    def progress(self, run: Run, percent: float, text: str) -> None:
        with self.lock:
            self.core.on_progress(run, percent, text)
            self.told(monotonic())

    def log(self, run: Run, line: str) -> None:
        with self.lock:
            self.core.on_log(run, time.time(), line)
            self.told(monotonic())

    def checkpoint(self, run: Run, checkpoint: Checkpoint) -> None:
        if self._output.checkpoint(run, checkpoint):
            return
        with self.lock:
            self.core.on_checkpoint(run, checkpoint)
            self.told(monotonic())

    def write_output(self, run: Run, write: bytes) -> None:
        self._output.write(run, write)

    def report_cost(self, run: Run, amounts: Mapping[str, int]) -> None:
        self._output.report_cost(run, amounts)

    def flush_output(self, run: Run, done: Done) -> None:
        self._output.flush(run, done)

    def step_call(self, run: Run, method: str, request: bytes, done: Done) -> None:
        call_broker(self._step_calls, f"WorkflowService/{method}", request, done, lambda: run.ours)

    def file_call(self, run: Run, method: str, request: bytes, done: Done) -> None:
        call_broker(self._step_calls, f"FileService/{method}", request, done, lambda: run.ours, lacks_space)

    def attempts_reset(self, run: Run) -> None:
        run.is_last = run.delivery.max_attempts == 1
        if (context := run.context) is not None:  # a child process has set this only on its own context
            context._attempts_reset = True

    def restart_timeout(self, run: Run, seconds: float) -> None:
        with self.lock:
            self.core.restart_timeout(run, (now := monotonic()) + seconds)
            self._plan(now)

    @property
    def draining(self) -> bool:
        return self.core.draining

    @property
    def limits(self) -> Limits:
        return self.core.limits

    # The end.

    def _drain(self) -> None:
        self.core.drain()
        self.executor.queue.clear()
        _timer.call_at(monotonic(), self.executor.announce_drain)  # which needs the lock
        self.told(monotonic())

    def drain(self) -> None:
        with self.lock:
            self._drain()

    def fail(self, error: Error) -> None:
        with self.lock:
            self._fail(error)

    def _fail(self, error: Error) -> None:
        if self.error is None:
            self.error = error
            self._drain_deadline = monotonic() + self._options.drain_grace
            _log.error("the worker stops taking tasks: %s", error)
            self._drain()

    def has_ended(self) -> bool:
        """Waits briefly for the end. On Windows, Ctrl-C does not interrupt a longer wait."""
        with self.lock:
            return self._wait_until(_WAIT_SLICE, self._ended)

    def wait(self) -> bool:
        """Waits until the worker ends, and raises its error. True: an operator has drained it."""
        while not self.has_ended():
            pass
        if self.error is not None:
            raise self.error
        return not self._stopping

    def _ended(self) -> bool:
        if self._stopping or self.refused is not None or monotonic() >= self._drain_deadline:
            return True
        return (self._asked_to_drain or self.error is not None) and self.core.idle

    def _wait_until(self, timeout: float, true: Callable[[], bool]) -> bool:
        limit = monotonic() + timeout
        while not true():
            left = limit - monotonic()
            if left <= 0 or self._interrupted:
                return False
            self._changed.wait(min(left, _WAIT_SLICE))
        return True

    def interrupt(self) -> bool:
        """Makes `stop` skip its waits, unless it is past them. Takes no lock, so a signal handler may call it."""
        self._interrupted = True
        return not self._closing

    def stop(self) -> None:
        """Finishes what runs, hands back what does not end in time, and says goodbye."""
        core = self.core
        with self.lock:
            self._stopping = True
            self._drain()
            if self._id:
                self._end_pause.set()
            cancels: list[Cancel] = []
            grace = min(self._options.drain_grace, self._drain_deadline - monotonic())
            if not self._wait_until(grace, lambda: core.active == 0):
                cancels = core.running_tasks()
                _log.warning("drain grace period expired running=%d; cancelling them", core.running)
        self._cancel(cancels)
        with self.lock:
            if cancels:
                self._wait_until(_AFTER_CANCEL, lambda: core.active == 0)
                for run, _ in core.running_tasks():
                    if not run.timed_out:
                        self._count_abandoned(run, "release")
                        if is_failure(run, outcome := Outcome("release", interrupted=True)):
                            log_failure(run, outcome)
                core.hand_back_running()
                self.told(monotonic())
            if not self._wait_until(_FLUSH, lambda: not core.unconfirmed or self.refused is not None):
                # It may have taken them all the same.
                _log.warning(
                    "the broker did not confirm the last outcomes; their tasks may run again outcomes=%d",
                    core.unconfirmed,
                )
            self._leaving = self._goodbye = True
            self.told(monotonic())
            self._wait_until(_GOODBYE, lambda: not self._id and self._call is None)
            self._closing = True
            self._end_pause.set()
            if self._call is not None:
                self._call.cancel()
            self.executor.stop()
        for run, _ in cancels:
            self._output.confirm(run)
        self._output.close()
        self._thread.join(5)
