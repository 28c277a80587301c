"""Makes calls on briefly reused streams. A message on an open stream costs both ends much less than a new call.

A stream has no deadline in gRPC, because its calls have their own. The timer instead retires it after a second, and then
watches the deadline of its last call. So no stream stays idle for long enough to be dropped by a proxy.
"""

from __future__ import annotations

import threading
from collections.abc import Hashable

from penstock import _timer
from penstock._clock import monotonic
from penstock._rpc import fork
from penstock._rpc.token import Metadata
from penstock._rpc.transport.direct import DirectTransport, Lockstep

LIFETIME = 1.0


class _Stream:
    __slots__ = ("deadline", "identity", "lockstep", "retired")

    def __init__(self, lockstep: Lockstep, identity: Hashable, deadline: float) -> None:
        self.lockstep = lockstep
        self.identity = identity
        self.deadline = deadline  # of its latest call
        self.retired = False


def _has_timer() -> bool:
    """The timer starts no thread at exit, and must be idle when uWSGI forks."""
    return threading.main_thread().is_alive() and not fork.in_uwsgi_master()


class StreamPool:
    """The idle streams of one channel. Any thread may use it."""

    def __init__(self, transport: DirectTransport) -> None:
        self._transport = transport
        self._lock = threading.Lock()
        self._idle: list[_Stream] = []
        self._closed = False

    def call(self, path: str, key: str, request: bytes, timeout: float, metadata: Metadata) -> bytes | None:
        """Only calls with the same `key` share a stream. None: nothing was sent, because the timeout cannot be enforced."""
        if timeout <= LIFETIME or (stream := self._take((path, key, metadata), monotonic() + timeout)) is None:
            return None
        response = stream.lockstep.call(request)
        with self._lock:
            if not (stream.retired or self._closed or stream.lockstep.ended):
                self._idle.append(stream)
                return response
        stream.lockstep.close()
        return response

    def _take(self, identity: tuple[str, str, Metadata], deadline: float) -> _Stream | None:
        with self._lock:
            stream = self._idle.pop() if self._idle else None
            if stream is not None and stream.identity == identity:
                stream.deadline = deadline
                return stream
        if stream is not None:
            stream.lockstep.close()
        if not _has_timer():
            return None
        opened = _Stream(self._transport.lockstep(identity[0], identity[2]), identity, deadline)
        _timer.call_at(monotonic() + LIFETIME, lambda: self._retire(opened))
        return opened

    def _retire(self, stream: _Stream) -> None:
        with self._lock:
            stream.retired = True
            if is_idle := stream in self._idle:
                self._idle.remove(stream)
        if is_idle:
            stream.lockstep.close()
        elif not stream.lockstep.ended:
            _timer.call_at(stream.deadline, stream.lockstep.time_out)

    def close(self) -> None:
        """A stream that is in use ends with its channel."""
        with self._lock:
            self._closed = True
            idle, self._idle = self._idle, []
        for stream in idle:
            stream.lockstep.close()
