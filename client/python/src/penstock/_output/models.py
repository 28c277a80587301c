"""The events of an output stream."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal

from penstock._models import TaskInfo


@dataclass(frozen=True, kw_only=True, slots=True)
class OutputItem:
    """A value that the handler has emitted."""

    kind: Literal["item"] = "item"
    position: int
    value: Any
    step: str = ""
    """The step whose function emitted it, if any."""


@dataclass(frozen=True, kw_only=True, slots=True)
class OutputRestart:
    """The handler or one of its steps runs again."""

    kind: Literal["restart"] = "restart"
    position: int
    attempt: int
    keep_through: int = 0
    steps: tuple[str, ...] = ()

    def discards(self, item: OutputItem) -> bool:
        """Whether this marker makes the item obsolete."""
        repeated = item.step in self.steps if item.step else item.position > self.keep_through
        return repeated and item.position < self.position


@dataclass(frozen=True, kw_only=True, slots=True)
class OutputEnd:
    """The last event. The task is completed, dead or cancelled."""

    kind: Literal["end"] = "end"
    task: TaskInfo


OutputEvent = OutputItem | OutputRestart | OutputEnd


@dataclass(frozen=True, kw_only=True, slots=True)
class StreamLink:
    """A signed URL that serves a task's output as server-sent events."""

    url: str
    expire_time: datetime
