"""What a client has, whether it is called from threads or from an event loop."""

from __future__ import annotations

import asyncio
import weakref
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from google.protobuf.message import Message

from penstock import _tracing
from penstock._clock import monotonic
from penstock._options import EnqueueOptions, varint, without_timeout
from penstock._producer import at_exit, outgoing
from penstock._producer.enqueue import Enqueuer
from penstock._producer.frames import Part
from penstock._producer.waits import Waits
from penstock._rpc import fork
from penstock._rpc.calls import Calls
from penstock._rpc.connection import Connection, Endpoint
from penstock._rpc.token import Token
from penstock._times import Seconds, to_seconds
from penstock._tls import TlsOption
from penstock._worker import django_connections, log_fields
from penstock.errors import DeadlineExceeded, FailedPrecondition, InvalidArgument
lazy from penstock._files.inputs import Inputs
lazy from penstock._rpc.streams import Stream
lazy from penstock._spool.spool import Spool

log_fields.install()


class Core:
    def __init__(
        self,
        endpoint: Endpoint | None,
        tls: TlsOption,
        token: Token,
        timeout: Seconds,
        fail_fast: bool,
        in_flight_bytes: int,
    ) -> None:
        self._endpoint = endpoint
        self.timeout = to_seconds(timeout, "timeout")
        if not 0.001 <= self.timeout <= 86_400:
            raise InvalidArgument(f"timeout: must be from 1 ms to 24 h, got {timeout}", field="timeout")
        self.fail_fast = fail_fast
        self._tls = tls
        self._token = token
        self.connection = self.connect()
        self._reset(in_flight_bytes)
        self.spool: Spool | None = None
        _cores.add(self)

    def _reset(self, in_flight_bytes: int) -> None:
        self._calls = Calls(self.connection, fail_fast=self.fail_fast)
        self._enqueuer = Enqueuer(self._calls, in_flight_bytes)
        self._waits = Waits(self._calls, self.connect)

    @property
    def calls(self) -> Calls:
        fork.check()
        return self._calls

    @property
    def enqueuer(self) -> Enqueuer:
        fork.check()
        return self._enqueuer

    @property
    def waits(self) -> Waits:
        fork.check()
        return self._waits

    def require_spool(self) -> Spool:
        fork.check()
        if self.spool is None:
            raise FailedPrecondition("this client has no spool; create it with spool_dir=...")
        return self.spool

    def connect(self) -> Connection:
        return Connection(self._endpoint, self._tls, self._token)

    def stream[T](self, path: str, request: Message, read: Callable[[bytes, bool], tuple[T, bool]]) -> Stream[T]:
        """Streams share their connections with the waits."""
        connection, release = self.waits.reserve()
        return Stream(connection, path, request, read, self.fail_fast, release)

    def deadline(self, timeout: Seconds | None) -> float:
        return monotonic() + (self.timeout if timeout is None else to_seconds(timeout, "timeout"))

    async def check_enclosing_transaction(self, is_open: Future[bool], type: str, timeout: Seconds | None) -> None:
        """Takes the result of `ask_enclosing_thread`."""
        if django_connections.enqueues_immediately.get():
            return
        try:
            refused = await asyncio.wait_for(asyncio.wrap_future(is_open), self.deadline(timeout) - monotonic())
        except TimeoutError:
            raise DeadlineExceeded(
                f"{type} was not enqueued: timed out checking for a transaction, because the thread that called "
                "async_to_sync is busy"
            ) from None
        if refused:
            raise _in_transaction(type, "await sync_to_async(penstock.django.enqueue_on_commit)(task.with_args(...))")

    def part(self, queue: str, type: str, payload: Any, options: EnqueueOptions, done: Any) -> Part:
        check_transaction(type)
        timeout: Any = None
        if "timeout" in options:
            timeout, options = options.get("timeout"), without_timeout(options)
        deadline = self.deadline(timeout)
        span = _tracing.EnqueueSpan(queue, 1) if _tracing.enabled else None
        try:
            queue, type, data, sources = outgoing.write(queue, type, payload, options, span.headers if span else None)
            inputs = None
            if sources:
                inputs = Inputs()
                inputs.add(0, queue, sources)
        except Exception as error:
            if span:
                span.end(error)
            raise
        # The field `tasks` of EnqueueManyRequest.
        return Part(
            b"\x12" + varint(len(data)) + data, (queue,), deadline, span.before(done) if span else done, (type,), inputs
        )

    def watched_enqueuer(self) -> Enqueuer:
        """For callers that may not wait for their response. It is flushed when the main thread ends."""
        enqueuer = self.enqueuer
        if not enqueuer.watched and not fork.in_uwsgi_master():  # its workers would wait for a missing thread
            at_exit.wait_for(enqueuer)
            enqueuer.watched = True
        return enqueuer

    def submit(self, part: Part) -> None:
        """The process waits for the response before it exits. Once it is exiting, this call waits instead."""
        enqueuer = self.watched_enqueuer()
        if at_exit.exiting or not enqueuer.watched:
            enqueuer.send_now(part)
            return
        enqueuer.add(part, wait_for_room=True)
        if at_exit.exiting:  # the final flush may have just missed it
            enqueuer.flush(self.timeout)

    def finish_sending(self) -> None:
        """Blocks for the enqueues and the spooled task that are in flight."""
        self.enqueuer.flush(self.timeout)
        if self.spool is not None:
            self.spool.drainer.close(wait=True)

    def close(self) -> None:
        fork.check()
        if self.spool is not None:
            self.spool.drainer.close(wait=False)
        self.enqueuer.stop()
        self.waits.close()
        self.connection.close()
        self.enqueuer.end_senders()

    def after_fork_in_child(self) -> None:
        self._reset(self._enqueuer.in_flight_bytes)
        if self.spool is not None:
            self.spool = self.spool.for_child(self._calls)


def check_transaction(type_: str, remedy: str = "call penstock.django.enqueue_on_commit(task.with_args(...))") -> None:
    if not django_connections.is_set_up() or django_connections.enqueues_immediately.get():
        return
    if django_connections.in_atomic_block():
        raise _in_transaction(type_, remedy)
    if django_connections.loop_runs_in_atomic_block():
        raise _in_transaction(type_, f"outside the event loop, {remedy}")


def _in_transaction(type_: str, remedy: str) -> FailedPrecondition:
    return FailedPrecondition(
        f"{type_} cannot be enqueued inside transaction.atomic(), because it could run before the commit or despite "
        f"a rollback; {remedy}, or enqueue it inside `with penstock.django.enqueue_immediately():`"
    )


_cores: weakref.WeakSet[Core] = weakref.WeakSet()


def finish_all_sending() -> None:
    """For a process that only forks from now on."""
    for core in list(_cores):
        core.finish_sending()


def _after_fork_in_child() -> None:
    for core in list(_cores):
        core.after_fork_in_child()


fork.reset_in_child(_after_fork_in_child)
