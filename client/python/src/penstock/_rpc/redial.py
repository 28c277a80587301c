"""Reconnects to an unreachable broker of a cluster in the background.

Calls to that broker keep failing at once on its old channel, so a long connect timeout never delays a failover.
"""

from __future__ import annotations

from collections.abc import Callable

from penstock._clock import monotonic
from penstock._rpc.link import Link

FIRST_TIMEOUT = 1.0
LONGEST_TIMEOUT = 10.0
# Calls wait for a new channel to connect. This limit is below the time after which Link gives up on a silent broker.
_LONGEST_FOREGROUND_TIMEOUT = 3.0


class Redial:
    """The attempts to reach one address. Its owner guards it."""

    def __init__(self) -> None:
        self.attempt: Link | None = None
        self.foreground_timeout = FIRST_TIMEOUT
        """The connect timeout of channels that calls wait for. It is longer only after a slow success."""
        self._timeout = FIRST_TIMEOUT
        self._next_start = 0.0

    def start(self, open_link: Callable[[float], Link]) -> Link | None:
        """Opens a channel with a doubled connect timeout, unless the previous attempt is in flight or recent."""
        if self.attempt is not None or monotonic() < self._next_start:
            return None
        self._timeout = min(2 * self._timeout, LONGEST_TIMEOUT)
        self._next_start = monotonic() + FIRST_TIMEOUT
        self.attempt = open_link(self._timeout)
        return self.attempt

    def finish(self, link: Link, *, connected: bool) -> None:
        self.attempt = None
        elapsed = monotonic() - link.opened_at
        if connected or elapsed < FIRST_TIMEOUT / 2:  # a refused connection needs no longer timeout
            self._timeout = FIRST_TIMEOUT
        if connected:
            self.foreground_timeout = min(max(2 * elapsed, FIRST_TIMEOUT), _LONGEST_FOREGROUND_TIMEOUT)
