"""Polls for conditions that no event announces."""

import os
import time
from collections.abc import Callable
from typing import Any, TypeVar, overload

T = TypeVar("T")

# Seconds until a wait or a call fails. penstock_check lowers it for the default tier.
LIMIT = int(os.environ.get("PENSTOCK_WAIT_SECONDS", "300"))


class WaitTimeout(AssertionError):
    pass


@overload
def until(probe: Callable[[], T | None], /, *, seconds: float = ..., interval: float = ...) -> T: ...
@overload
def until(what: str, probe: Callable[[], T | None], /, *, seconds: float = ..., interval: float = ...) -> T: ...
def until(*arguments: Any, seconds: float = LIMIT, interval: float = 0.05) -> Any:
    """Returns the probe's first true result. `what` describes the condition in the error."""
    what, probe = ("the condition holds", *arguments) if len(arguments) == 1 else arguments
    deadline = time.monotonic() + seconds
    while not (result := probe()):
        if time.monotonic() > deadline:
            raise WaitTimeout(f"timed out after {seconds:g} s waiting until {what}")
        time.sleep(interval)
    return result
