"""The channel to one broker. In a cluster it is closed when that broker stands still.

A leader that stands still closes no connection, and is to be left within seconds. gRPC's pings cannot be given so little
time: their answers are not read while some code keeps the interpreter's lock, and a worker would lose its tasks over a
busy handler. So the library asks by itself, and counts only time in which its own threads could run.
"""

from __future__ import annotations

import threading
import time
from typing import Any

import grpc

from penstock import _timer

_TICK = 0.25
# After so many ticks of silence the broker is asked whether it lives (2 s), and after so many it is left (1.5 s later).
_ASK_AFTER = 8
_LEAVE_AFTER = 14
SILENCE = _LEAVE_AFTER * _TICK


class Link:
    """Any thread may use it. A call is made, and waited for, inside `with link:`."""

    def __init__(self, channel: Any, *, in_cluster: bool) -> None:
        self.in_cluster = in_cluster
        self.closed = False
        self.stood_still = False
        self._channel = channel
        self._lock = threading.Lock()
        self._methods: dict[tuple[str, str], Any] = {}
        self._calls = 0
        self._used = False  # since the last tick: a call with a short deadline may be over by the next
        self._ticking = False
        self._silent_ticks = 0
        self._question: Any = None

    def method(self, kind: str, path: str) -> Any:
        """A callable of gRPC that takes and gives bytes. `kind` is the name of the channel's method that makes it.

        It, and this, raise ValueError if the channel is closed in this moment.
        """
        found = self._methods.get((kind, path))
        if found is not None:
            return found
        with self._lock:
            if self.closed:
                raise ValueError("the channel is closed")
            made = self._methods[kind, path] = getattr(self._channel, kind)(f"/penstock.v1.{path}")
            return made

    def heard(self) -> None:
        """The broker has said something."""
        self._silent_ticks = 0

    def enter(self) -> None:
        """Somebody waits for the broker from now on."""
        if self.in_cluster:
            with self._lock:
                self._calls += 1
                self._used = True
                if not self._ticking:
                    self._ticking = True
                    _timer.call_at(time.monotonic() + _TICK, self._tick)

    def leave(self, *error: object) -> None:
        if self.in_cluster:
            with self._lock:
                self._calls -= 1

    __enter__ = enter
    __exit__ = leave

    def _tick(self) -> None:
        with self._lock:
            self._ticking = self._used and not self.closed
            self._used = self._calls > 0
            if not self._ticking:
                return
            self._silent_ticks += 1
            if self._silent_ticks < _LEAVE_AFTER:
                if self._silent_ticks == _ASK_AFTER:
                    self._question = self._channel.unary_unary("/grpc.health.v1.Health/Check").future(b"")
                    self._question.add_done_callback(self._answered)
                _timer.call_at(time.monotonic() + _TICK, self._tick)
                return
            self.stood_still = True
        self.close()

    def _answered(self, question: Any) -> None:
        # A refusal is a sign of life too. If the connection broke, its calls have been told so.
        if question.code() is not grpc.StatusCode.CANCELLED:
            self.heard()

    def close(self) -> None:
        """Calls that are under way end with CANCELLED."""
        with self._lock:
            self.closed = True
            channel, self._channel, self._question = self._channel, None, None
            self._methods.clear()
        if channel is not None:
            channel.close()
