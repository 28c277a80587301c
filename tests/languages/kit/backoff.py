"""Checks that a library retries through an outage, and that it backs off."""

import time
from collections.abc import Callable

from kit.problem import LIMIT, Problem

_MIN_CALLS = 3
_MIN_SECONDS = 1.0
_BURST = 20
_CALLS_PER_SECOND = 10


def check_backoff(failed_calls: Callable[[], int], since: float) -> None:
    """Observes an outage that began at the monotonic time `since`. A busy machine can only lower the rate."""
    deadline = time.monotonic() + LIMIT
    while True:
        calls = failed_calls()
        seconds = time.monotonic() - since
        if calls > _BURST + _CALLS_PER_SECOND * seconds:
            raise Problem(f"the library does not back off: {calls} failed calls in {seconds:.1f} s")
        if calls >= _MIN_CALLS and seconds >= _MIN_SECONDS:
            return
        if time.monotonic() > deadline:
            raise Problem(f"the library does not retry: {calls} failed calls in {seconds:.1f} s")
        time.sleep(0.02)
