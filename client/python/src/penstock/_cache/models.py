"""What the result cache reports to a caller."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import timedelta
from typing import Literal


@dataclass(frozen=True, kw_only=True, slots=True)
class CacheLookup:
    """What an enqueue found in the cache."""

    status: Literal["miss", "hit", "stale", "joined"]
    key: str
    age: timedelta | None = field(metadata={"source": "cached.age"})
    """With "hit" and "stale": the time since the task completed."""
    refresh_task_id: str
    """With "stale": the task that refreshes the result. Empty if the queue rejected it."""
    fallback_max_age: timedelta | None
    """Set if an older result may replace this task's, as `stale_if_error` allows."""


@dataclass(frozen=True, slots=True)
class Fetched[T]:
    """A result and its origin."""

    value: T
    task_id: str
    """The task that produced the value."""
    stale: bool
    """Whether the value is older than its TTL."""
