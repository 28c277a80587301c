"""Calls to the broker, which are made again while it is away or busy.

A thread that waits for its answer makes its call itself: no other thread has to be woken for that. Calls of event loops
answer to a callback.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import threading
from collections.abc import Callable
from concurrent.futures import Future, InvalidStateError
from typing import Any

import grpc

from penstock import _timer
from penstock._clock import monotonic
from penstock._rpc import backoff, fork, intercept, protocol, token
from penstock._rpc.connection import Connection, Way
from penstock._rpc.gevent import start_daemon
from penstock._status import TokenExpired, WrongPort, in_doubt, is_not_taken, is_refused_for_now
from penstock.errors import (
    Cancelled,
    DeadlineExceeded,
    Error,
    FailedPrecondition,
    InvalidArgument,
    PermissionDenied,
    Unauthenticated,
    Unavailable,
)

_log = logging.getLogger("penstock")

# What a callback gets: a response, or an error.
Done = Callable[[Any], None]
# Says of a refusal that would pass whether to take it for an answer.
GivesUp = Callable[[Error], bool]
# Is told of each attempt that has failed, and where. What it raises ends the call.
OnFailure = Callable[[Error, Way], None]


class Method[Response]:
    """A method of the API. `once`: it must not be made again when its answer was lost."""

    __slots__ = ("once", "parse", "path")

    def __init__(self, path: str, response: type[Response], *, once: bool = False) -> None:
        self.path = path
        self.parse: Callable[[bytes], Response] = response.FromString  # type: ignore[attr-defined]
        self.once = once


class Calls:
    """What calls of one client share."""

    def __init__(self, connection: Connection, *, fail_fast: bool) -> None:
        self.connection = connection
        self.fail_fast = fail_fast
        self.lock = threading.Lock()
        self.budget = backoff.RetryBudget()

    def ask[Response](
        self,
        method: Method[Response],
        request: bytes,
        deadline: float,
        gives_up: GivesUp | None = None,
        on_failure: OnFailure | None = None,
    ) -> Response:
        """Makes a call on this thread. `deadline` is of time.monotonic."""
        if intercept.current is not None:
            return method.parse(intercept.current.call(method.path, request))
        connection = self.connection
        attempts: Attempts | None = None
        made: Any = None
        sent = False  # an attempt may have been applied
        while True:
            if connection.token.function is not None:
                try:
                    connection.token.renew(deadline, connection.closing.is_set)
                except token.TokenUnavailable as unavailable:
                    raise unavailable if attempts is None else attempts.qualify(unavailable) from unavailable.__cause__
            while not connection.begin():
                connection.wait_for_fork()
            try:
                generation = connection.generation
                way = connection.way()
                started = monotonic()
                timeout = max(deadline - started, 0.001)
                checking = not connection.protocol_checked
                path, body = (protocol.PATH, b"") if checking else (method.path, request)
                with way.link:
                    response, made = way.link.transport.call(path, body, timeout, connection.token.metadata())
            except grpc.RpcError as failure:
                error = connection.failed(way, failure, started)
                del failure
            except InvalidArgument:  # an environment variable has changed to an invalid value
                raise
            except ValueError:  # the channel was closed in this moment, and nothing was sent
                if connection.closed:
                    raise Cancelled("the client was closed") from None
                continue
            else:
                if response is not None:
                    connection.succeeded(way, made)
                    if checking:
                        connection.check_protocol(response)
                        continue
                    if attempts is not None:
                        attempts.on_taken()
                    return method.parse(response)
                error = connection.failed(way, made)
            finally:
                made = None  # nothing of gRPC's may be left when the process is forked
                connection.end()
            sent = sent or not (checking or is_not_taken(error))
            if connection.closed:
                raise Cancelled("the client was closed; the outcome is unknown")
            if isinstance(error, Cancelled) and connection.generation != generation:
                connection.wait_for_fork()
                if method.once and not checking:
                    raise Unavailable("the process was forked during the call; the outcome is unknown")
                continue
            if checking:
                error = protocol.translate(error)
            if on_failure is not None:
                on_failure(error, way)
            if attempts is None:
                attempts = Attempts(self, method, deadline, gives_up)
            try:
                again = attempts.after(error, way)
            except DeadlineExceeded as final:
                final._not_sent = not sent
                raise
            while True:
                if connection.closing.wait(again - monotonic()):
                    raise Cancelled("the client was closed; the outcome is unknown")
                wait = attempts.may_repeat()
                if wait == 0:
                    break
                again = monotonic() + wait

    def start(
        self, method: Method[Any], request: bytes, deadline: float, done: Done, gives_up: GivesUp | None = None
    ) -> Call:
        """`done` is called once, with the response or an Error, on a thread that must not be blocked."""
        call = Call(self, method, request, deadline, done, gives_up)

        def ask() -> None:
            done(intercept.answer(lambda: self.ask(method, request, deadline, gives_up)))

        if intercept.current is not None:
            ask()
        elif fork.in_uwsgi_master():  # a callback of gRPC cannot close its own channel
            start_daemon("penstock-call", ask)
        else:
            call.send()
        return call


class Attempts:
    """Whether and when a call is made again."""

    __slots__ = (
        "_calls",
        "_deadline",
        "_failures",
        "_first_way",
        "_gives_up",
        "_in_doubt",
        "_method",
        "_refusal",
        "_rejected",
    )

    def __init__(self, calls: Calls, method: Method[Any], deadline: float, gives_up: GivesUp | None) -> None:
        self._calls = calls
        self._method = method
        self._deadline = deadline
        self._gives_up = gives_up
        self._failures = 0
        self._first_way: Way | None = None
        self._in_doubt = False  # an attempt may have reached the broker, and got no answer
        self._refusal: Error | None = None  # the last answer, if the broker was busy
        self._rejected = False  # an attempt had a token that the broker did not accept
        with calls.lock:
            calls.budget.on_call()

    def after(self, error: Error, way: Way) -> float:
        """When to call again, by time.monotonic. Raises what the call ends with."""
        if isinstance(error, Cancelled):  # not by us: a broker that stops cancels what it has no time to answer
            error = Unavailable(f"the broker cancelled the call and may be shutting down: {error.message}")
        if isinstance(error, DeadlineExceeded) and self._refusal is not None:
            error = self._refusal  # says more, and nothing was done
        if isinstance(error, PermissionDenied) and self._in_doubt:
            raise in_doubt(error)
        if isinstance(error, WrongPort):
            raise error
        if isinstance(error, Unauthenticated) and self._calls.connection.token.function and not self._rejected:
            self._rejected = True
            return monotonic()  # nothing was done, and the function may have a newer token
        refused = is_refused_for_now(error)
        not_taken = is_not_taken(error)
        away = not_taken or (isinstance(error, Unavailable) and not self._method.once)
        self._in_doubt |= away and not not_taken
        connection = self._calls.connection
        self._first_way = self._first_way or way
        if not (refused or away) or (self._calls.fail_fast and (refused or connection.tried_all(self._first_way))):
            raise in_doubt(error) if not_taken and self._in_doubt else error
        if refused and self._gives_up is not None and self._gives_up(error):
            raise error
        self._refusal = error if refused else None
        self._failures += 1
        # An expired token, or a follower that is first in the list, is nothing to warn of.
        routine = isinstance(error, TokenExpired) or (not_taken and not connection.tried_all(self._first_way))
        if away and not routine and connection.is_news(way):
            _log.warning("%s; retrying until the call times out", error)
        pause = backoff.pause(self._failures)
        again = monotonic() + (error.retry_after or 0.0) + (connection.pause(pause) if away else pause)
        if again >= self._deadline:
            raise error if refused else DeadlineExceeded(error.message)
        return again

    @property
    def in_doubt(self) -> bool:
        return self._in_doubt

    def qualify(self, error: Error) -> Error:
        """For an error that prevents the next attempt."""
        return in_doubt(error) if self._in_doubt else error

    def may_repeat(self) -> float:
        """0: now. Otherwise after how many seconds to ask again. Raises the refusal if that is too late."""
        if self._refusal is None:
            return 0.0
        now = monotonic()
        with self._calls.lock:
            wait = self._calls.budget.take(now)
        if wait > 0 and now + wait >= self._deadline:
            raise self._refusal
        return wait

    def on_taken(self) -> None:
        if self._refusal is not None:
            with self._calls.lock:
                self._calls.budget.on_taken()


class Call:
    """One call that answers to a callback, with its repetitions."""

    __slots__ = (
        "_attempts",
        "_calls",
        "_cancelled",
        "_deadline",
        "_done",
        "_future",
        "_generation",
        "_method",
        "_request",
    )

    def __init__(
        self,
        calls: Calls,
        method: Method[Any],
        request: bytes,
        deadline: float,
        done: Done,
        gives_up: GivesUp | None,
    ) -> None:
        self._calls = calls
        self._method = method
        self._request = request
        self._deadline = deadline
        self._done = done
        self._attempts = Attempts(calls, method, deadline, gives_up)
        self._cancelled = False
        self._future: Any = None
        self._generation = 0

    @property
    def in_doubt(self) -> bool:
        """Whether an attempt without a response may have reached the broker."""
        return self._attempts.in_doubt

    def cancel(self) -> None:
        """The callback gets Cancelled, unless it has got something already."""
        self._cancelled = True
        future = self._future
        if future is not None:
            future.cancel()

    def send(self) -> None:
        connection = self._calls.connection
        if self._cancelled or connection.closed:
            return self._done(Cancelled("the client was closed; the outcome is unknown"))
        if connection.token.function is not None and (renewal := connection.token.renewal()) is not None:
            return self._await_token(renewal)
        if not connection.begin():
            return connection.run(self.send)
        try:
            self._generation = connection.generation
            way = connection.way()
            timeout = max(self._deadline - monotonic(), 0.001)
            with way.link:
                metadata = connection.token.metadata()
                checking = not connection.protocol_checked
                path, body = (protocol.PATH, b"") if checking else (self._method.path, self._request)
                future = way.link.transport.start(path, body, timeout, metadata)
                way.link.enter()  # until _answered
        except (InvalidArgument, FailedPrecondition) as error:
            connection.end()
            return self._done(error)
        except ValueError, Cancelled:  # the channel was closed in this moment
            connection.end()
            return connection.run(self.send)
        self._future = future
        future.add_done_callback(functools.partial(self._answered, way, monotonic(), checking))
        return None

    def _await_token(self, renewal: Future[BaseException | None]) -> None:
        first: Future[Error | None] = Future()  # of the function's end, the deadline and a cancellation

        def settle(error: Error | None) -> None:
            with contextlib.suppress(InvalidStateError):
                first.set_result(error)

        def renewed(_: object) -> None:
            cause = renewal.result()
            settle(None if cause is None else self._attempts.qualify(token.unavailable(cause)))

        def resume(_: object) -> None:
            self._future = None
            if first.cancelled() or (error := first.result()) is None:
                self.send()
            else:
                self._done(error)

        self._future = first
        first.add_done_callback(resume)
        _timer.call_at(self._deadline, lambda: settle(DeadlineExceeded(token.TOO_SLOW)))
        renewal.add_done_callback(renewed)

    def _answered(self, way: Way, started: float, checking: bool, future: Any) -> None:
        way.link.leave()
        connection = self._calls.connection
        self._future = None
        if future.code() is grpc.StatusCode.OK and (response := future.result()) is not None:
            connection.succeeded(way, future)
            del future
            connection.end()
            if checking:
                return self._checked(response)
            self._attempts.on_taken()
            return self._done(self._method.parse(response))
        error = connection.failed(way, future, started)
        del future
        closed_for_fork = isinstance(error, Cancelled) and connection.generation != self._generation
        connection.end()
        if closed_for_fork and not connection.closed and not self._cancelled:
            if checking or not self._method.once:
                return connection.run(self.send)
            error = Unavailable("the process was forked during the call; the outcome is unknown")
        if isinstance(error, Cancelled) and (connection.closed or self._cancelled):
            return self._done(error)
        try:
            again = self._attempts.after(protocol.translate(error) if checking else error, way)
        except Error as final:
            return self._done(final)
        return _timer.call_at(again, self._repeat)

    def _checked(self, response: bytes) -> None:
        try:
            self._calls.connection.check_protocol(response)
        except Error as refusal:
            return self._done(refusal)
        return self._calls.connection.run(self.send)

    def _repeat(self) -> None:
        try:
            wait = self._attempts.may_repeat()
        except Error as final:
            return self._done(final)
        if wait > 0:
            return _timer.call_at(monotonic() + wait, self._repeat)
        return self._calls.connection.run(self.send)
