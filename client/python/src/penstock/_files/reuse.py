"""Remembers how far uploads have read their streams, because a second upload would store only the rest."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from typing import Any
from weakref import WeakKeyDictionary


@dataclass(slots=True)
class Progress:
    start: int | None
    """The stream's position before the upload. None if it has none."""
    size: int = 0

    def has_stopped_at(self, position: int | None) -> bool:
        return self.size > 0 and position == (None if self.start is None else self.start + self.size)


_by_stream: WeakKeyDictionary[Any, Progress] = WeakKeyDictionary()
# Built-in iterators have no weak references. This keeps them alive, so it holds only the latest.
_recent: deque[tuple[Any, Progress]] = deque(maxlen=8)


def find(stream: Any) -> Progress | None:
    try:
        return _by_stream.get(stream)
    except TypeError:
        return next((progress for each, progress in reversed(_recent.copy()) if each is stream), None)


def remember(stream: Any, progress: Progress) -> None:
    try:
        _by_stream[stream] = progress
    except TypeError:
        _recent.append((stream, progress))
