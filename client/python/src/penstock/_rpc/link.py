"""The channel to one broker. It is closed when that broker is silent for too long.

A leader that stands still closes no connection, and is to be left within seconds. gRPC's pings cannot be given so little
time: their answers are not read while some code keeps the interpreter's lock, and a worker would lose its tasks over a
busy handler. So the library asks by itself, and counts only time in which its own threads could run.

Outside a cluster, a silent channel to a DNS name is closed early if a new channel to that name gets a response. The name
then has a new address, and the old one drops packets.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Any

import grpc

from penstock import _timer
from penstock._clock import GrpcTimeout, monotonic, wall_time
from penstock._rpc import fork
from penstock._rpc.transport import direct
from penstock._rpc.transport.standard import Transport

_TICK = 0.25
# After so many ticks of silence the broker is asked whether it lives (2 s), and after so many it is left (1.5 s later).
_ASK_AFTER = 8
_LEAVE_AFTER = 14
# The ticks that a health check gets before a new channel is tried.
_PROBE_EVERY = 3
# Outside a cluster there is no other broker to try, so silence may last this many seconds.
_STANDALONE_SILENCE = 21.0
# Just over the keepalive period. A frozen process sends no keepalives, so a NAT may have dropped its connection.
_STALE_AFTER = 11.0
# A timeout after a shorter silence says nothing about the connection.
_SUSPICIOUS_SILENCE = 0.5


def _check_health(channel: Any, timeout: float | None = None) -> Any:
    return channel.unary_unary("/grpc.health.v1.Health/Check").future(b"", timeout=timeout)


class Link:
    """Any thread may use it. A call is made, and waited for, inside `with link:`."""

    def __init__(self, open_channel: Callable[[], Any], *, in_cluster: bool, dns_name: bool) -> None:
        self.in_cluster = in_cluster
        self.closed = False
        self.inherited = False
        """It belongs to the parent process, and must be neither used nor closed."""
        self.stood_still = False
        self.opened_at = monotonic()
        self._open_channel = open_channel
        self._channel = open_channel()
        self.transport = (direct.DirectTransport if direct.supports(self._channel) else Transport)(self._channel)
        self._may_move = dns_name and not in_cluster
        self._period = _TICK if in_cluster or dns_name else _STANDALONE_SILENCE / _LEAVE_AFTER
        self._leave_after = _LEAVE_AFTER if in_cluster else _STANDALONE_SILENCE / self._period
        self._draining = False
        self._streams: set[Any] = set()
        self._probe_channel: Any = None
        self._probe: Any = None
        self._lock = threading.Lock()
        self._calls = 0
        self._used = False  # since the last tick: a call with a short deadline may be over by the next
        self._ticking = False
        self._silent_ticks = 0
        self._heard_at: float | None = None  # by the wall clock, which also counts a suspended machine
        self._question: Any = None

    @property
    def busy(self) -> bool:
        """Whether a call is in flight. It takes no lock, so a forked child may ask."""
        return self._calls > 0 or bool(self._streams)

    def method(self, kind: str, path: str) -> Any:
        return self.transport.method(kind, path)

    def connect(self, timeout: float, done: Callable[[bool], None]) -> None:
        """Connects in the background. `done` learns, on the timer's thread, whether the address responded."""

        def finished(call: Any) -> None:
            responded = call.code().name not in ("UNAVAILABLE", "CANCELLED", "DEADLINE_EXCEEDED")
            _timer.call_at(0.0, lambda: done(responded))

        with self._lock:
            if not self.closed:
                self._question = _check_health(self._channel, GrpcTimeout(timeout))
                self._question.add_done_callback(finished)

    def heard(self) -> None:
        """The broker has said something."""
        self._silent_ticks = 0
        self._heard_at = wall_time()

    def is_stale(self) -> bool:
        """Whether it has been silent for too long to trust. gRPC does not reveal the responses to its pings."""
        return self._heard_at is not None and abs(wall_time() - self._heard_at) > _STALE_AFTER

    def silent_for(self, seconds: float) -> bool:
        """False until the first response, so that short timeouts never interrupt a slow connect."""
        return self._heard_at is not None and wall_time() - self._heard_at >= max(seconds, _SUSPICIOUS_SILENCE)

    def enter(self) -> None:
        """Somebody waits for the broker from now on."""
        with self._lock:
            self._calls += 1
            self._used = True
            if not self._ticking:
                self._ticking = True
                _timer.call_at(monotonic() + self._period, self._tick)

    def leave(self, *error: object) -> None:
        with self._lock:
            self._calls -= 1
        if self._draining:
            self.drain()

    __enter__ = enter
    __exit__ = leave

    def keep_open_for(self, stream: Any) -> None:
        """Makes `drain` wait for a stream, also while nobody reads it."""
        with self._lock:
            self._streams.add(stream)
        stream.add_done_callback(self.stream_ended)

    def stream_ended(self, stream: Any) -> None:
        with self._lock:
            self._streams.discard(stream)
        if self._draining:
            self.drain()

    def drain(self) -> None:
        """Closes the channel once its calls have ended."""
        self._draining = True
        # Closing waits for the channel's callbacks, and this may be one of them.
        _timer.call_at(0.0, lambda: self.close(only_if_idle=True))

    def _tick(self) -> None:
        with self._lock:
            self._ticking = self._used and not self.closed
            self._used = self._calls > 0
            if not self._ticking:
                return
            self._silent_ticks += 1
            if self._silent_ticks == _ASK_AFTER:
                self._question = _check_health(self._channel)
                self._question.add_done_callback(self._answered)
            last_probe_channel = self._probe_channel
            self.stood_still = self._silent_ticks >= self._leave_after or (self._may_move and self._has_moved())
        if last_probe_channel not in (None, self._probe_channel):
            last_probe_channel.close()
        if self.stood_still:
            self.close()
        else:
            _timer.call_at(monotonic() + self._period, self._tick)

    def _has_moved(self) -> bool:
        """Whether a new channel got a response while this one got none. The caller closes a replaced probe channel."""
        overdue = self._silent_ticks - _ASK_AFTER
        if overdue <= 0:
            self._probe_channel = self._probe = None
        elif self._probe is not None and self._probe.done() and self._probe.code() is grpc.StatusCode.OK:
            return not self._question.done()
        elif overdue % _PROBE_EVERY == 0:
            self._probe_channel = self._open_channel()
            self._probe = _check_health(self._probe_channel)
        return False

    def _answered(self, question: Any) -> None:
        # A refusal is a sign of life too. If the connection broke, its calls have been told so.
        if question.code() is not grpc.StatusCode.CANCELLED:
            self.heard()

    def close(self, *, only_if_idle: bool = False) -> None:
        """Calls that are under way end with CANCELLED."""
        with self._lock:
            if only_if_idle and self.busy:
                return
            self.closed = True
            channels = (self._channel, self._probe_channel)
            self._channel = self._probe_channel = self._question = self._probe = None
            self.transport.detach()
        if fork.in_uwsgi_master():  # a thread that waits for the GIL during the fork would block the child
            _timer.cancel(self._tick)
        for channel in channels:
            if channel is not None:
                channel.close()
