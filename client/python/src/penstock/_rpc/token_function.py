"""Caches the token of an application's function, and renews it before it expires."""

from __future__ import annotations

import base64
import contextlib
import json
import logging
import math
import os
import time
from collections.abc import Callable
from concurrent.futures import Future, InvalidStateError
from typing import NamedTuple

from penstock import _timer
from penstock._clock import monotonic, wall_time
from penstock._rpc.gevent import start_daemon

_log = logging.getLogger("penstock")

Renewal = Future[BaseException | None]

# Times are in seconds. The function is invoked at most once per _INTERVAL.
_INTERVAL = 1.0
_TIMEOUT = 30.0
_ASSUMED_LIFETIME = 60.0
# A token is not sent this close to its expiry, because the call takes time and clocks differ.
_MARGIN = 10.0
# Between background attempts when no valid token is left.
_RETRY = 10.0


class _Cached(NamedTuple):
    token: str | None
    received_at: float
    renew_at: float
    usable_until: float


class TokenFunction:
    """Any thread may use it. It has no lock, which a fork could leave locked."""

    def __init__(self, function: Callable[[], str]) -> None:
        self._function = function
        self._cached = _Cached(None, -math.inf, math.inf, -math.inf)
        self._failed_at = -math.inf
        self._logged = ""
        self._renewals: dict[int, Renewal] = {}  # by process id, as a fork inherits no thread

    @property
    def token(self) -> str | None:
        """The last value, which may have expired."""
        return self._cached.token

    def renewal(self) -> Renewal | None:
        """None if `token` is usable. Otherwise the future of the function's shared invocation, with any error."""
        if monotonic() >= self._cached.usable_until:
            return self._start(background=False)
        self.refresh()
        return None

    def refresh(self) -> None:
        """Starts a renewal if one is due."""
        if monotonic() >= self._cached.renew_at:
            self._start(background=True)

    def discard(self) -> None:
        """The broker has rejected a token. One that has just arrived is kept, as it may be the replacement."""
        cached = self._cached
        if monotonic() - cached.received_at >= _INTERVAL:
            self._cached = cached._replace(usable_until=-math.inf)

    def _start(self, *, background: bool) -> Renewal:
        pid, created = os.getpid(), Renewal()
        if (renewal := self._renewals.setdefault(pid, created)) is not created:
            return renewal
        first: Future[str | BaseException] = Future()  # of the function's end and the timeout

        def settle(result: str | BaseException) -> None:
            with contextlib.suppress(InvalidStateError):
                first.set_result(result)

        def finish(_: object) -> None:
            result = first.result()
            if isinstance(result, str):
                self._store(result)
            else:
                self._note_failure(result, background=background)
            del self._renewals[pid]
            renewal.set_result(None if isinstance(result, str) else result)

        def time_out() -> None:
            settle(TimeoutError(f"it did not return within {_TIMEOUT:g} s"))

        def invoke() -> None:
            if (pause := self._failed_at + _INTERVAL - monotonic()) > 0:
                time.sleep(pause)
            _timer.call_at(monotonic() + _TIMEOUT, time_out)
            try:
                settle(self._function())
            except BaseException as error:
                settle(error)
            _timer.cancel(time_out)

        first.add_done_callback(finish)
        try:
            start_daemon("penstock-token", invoke)
        except RuntimeError:  # Python starts no thread during shutdown
            invoke()
        return renewal

    def _store(self, token: str) -> None:
        now, lifetime = monotonic(), _lifetime_of(token)
        usable = lifetime - min(lifetime / 10, _MARGIN)
        self._cached = _Cached(token, now, now + max(lifetime / 2, _INTERVAL), now + max(usable, _INTERVAL))
        self._logged = ""

    def _note_failure(self, cause: BaseException, *, background: bool) -> None:
        now = self._failed_at = monotonic()
        left = self._cached.usable_until - now
        self._cached = self._cached._replace(renew_at=now + (max(left / 2, _INTERVAL) if left > 0 else _RETRY))
        if background and (message := describe(cause)) != self._logged:
            self._logged = message
            _log.warning("%s; retrying in the background", message)


def describe(cause: BaseException) -> str:
    return f"the token function failed: {type(cause).__qualname__}: {cause}"


def _lifetime_of(token: str) -> float:
    """The seconds until a JWT expires. If this clock says that it has expired, the broker decides."""
    try:
        _, payload, _ = token.split(".")
        claims = json.loads(base64.urlsafe_b64decode(payload + "=="))
        # `iat` corrects a local clock that is behind.
        lifetime: float = claims["exp"] - max(wall_time(), claims.get("iat", 0))
    except ValueError, KeyError, TypeError, OverflowError:
        return _ASSUMED_LIFETIME
    return lifetime if lifetime > 0 else _ASSUMED_LIFETIME
