"""Clocks that keep running while a test freezes time with freezegun or time-machine."""

from __future__ import annotations

import functools
import sys
import time
from collections.abc import Callable


def _real(name: str) -> Callable[[], float]:
    # freezegun replaces these functions in every module, but not inside a partial. It may be active already.
    return functools.partial(getattr(sys.modules.get("freezegun.api"), f"real_{name}", getattr(time, name)))


monotonic = _real("monotonic")
_wall = _real("time")


def real_class[T](kind: type[T]) -> type[T]:
    """The class of `datetime` itself. A module may be imported while freezegun has put a subclass in its place."""
    return next(base for base in kind.__mro__ if base.__module__ == "datetime")


def wall_time() -> float:
    escape = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
    real: float = escape.time.time() if escape is not None and escape.is_travelling() else _wall()
    return real


class GrpcTimeout(float):
    """A timeout in seconds. gRPC computes `time.time() + timeout`, and its C core compares that with the real clock."""

    def __radd__(self, now: float) -> float:
        return wall_time() + float(self)
