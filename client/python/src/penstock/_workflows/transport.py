"""Carries the step calls of handlers to the broker, directly or from a child process through its worker."""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections.abc import Callable
from typing import Any
lazy from multiprocessing.connection import Connection

from penstock import _timer
from penstock._clock import monotonic
from penstock._rpc.calls import Calls, Done, GivesUp, Method
from penstock._status import is_refused_for_now
from penstock.errors import DeadlineExceeded, Error, Unauthenticated, Unavailable

CALL_TIMEOUT = 30.0
RETRY_DELAY = 0.5


class Unparsed:
    FromString = bytes


def call_broker(
    calls: Calls, path: str, request: bytes, done: Done, wanted: Callable[[], bool], gives_up: GivesUp | None = None
) -> None:
    """Retries an idempotent call through outages and token rotations for as long as its response is wanted."""

    def on_response(response: bytes | Error) -> None:
        is_final = not isinstance(response, Error) or not is_transient(response) or (gives_up and gives_up(response))
        if is_final or not wanted():
            done(response)
        else:
            _timer.call_at(monotonic() + RETRY_DELAY, lambda: call_broker(calls, path, request, done, wanted, gives_up))

    calls.start(Method(path, Unparsed), request, monotonic() + CALL_TIMEOUT, on_response, gives_up)


def is_transient(error: Error) -> bool:
    return isinstance(error, Unavailable | DeadlineExceeded | Unauthenticated) or is_refused_for_now(error)


class ReplyReader:
    """The child's end of the pipe that carries responses. Its thread starts with the first call."""

    def __init__(self, pipe: Connection) -> None:
        self._pipe = pipe
        self._ids = itertools.count()
        self._pending: dict[int, Done] = {}

    def expect(self, done: Done) -> int:
        """Returns the id to send with the request."""
        call_id = next(self._ids)
        self._pending[call_id] = done
        if call_id == 0:
            threading.Thread(target=self._read, name="penstock-steps", daemon=True).start()
        return call_id

    def _read(self) -> None:
        with contextlib.suppress(EOFError):  # the worker has retired this child
            while True:
                call_id, response = self._pipe.recv()
                self._pending.pop(call_id)(response)


class ReplyWriter:
    """The worker's end of that pipe."""

    def __init__(self, pipe: Connection) -> None:
        self._pipe = pipe
        self._lock = threading.Lock()

    def send(self, call_id: int, response: Any) -> None:
        """Returns at once, because a child that is slow to read must not block gRPC's callback thread."""
        threading.Thread(target=self._write, args=(call_id, response), name="penstock-steps", daemon=True).start()

    def _write(self, *message: Any) -> None:
        with self._lock, contextlib.suppress(OSError):  # the child has died, which its attempt reports
            self._pipe.send(message)

    def close(self) -> None:
        with self._lock:
            self._pipe.close()
