"""The payload of the event that a queue emits for a dead task. See docs/guides/events.md."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

DEAD_EVENT = "penstock.task.dead"


@dataclass(frozen=True, kw_only=True, slots=True)
class DeadEvent:
    """A dead task, as an `on_dead_event` hook receives it."""

    id: str
    """Identifies the event, which is delivered at least once."""
    task_id: str
    queue: str
    type: str
    attempts: int
    dead_reason: str
    error_type: str
    """Empty, like the message, unless the last attempt failed."""
    error_message: str


def _read(event: dict[str, Any]) -> DeadEvent:
    data = event["data"]
    error = data.get("error", {})
    return DeadEvent(
        id=event["id"],
        task_id=data["task_id"],
        queue=data["queue"],
        type=data["type"],
        attempts=data["attempts"],
        dead_reason=data["dead_reason"],
        error_type=error.get("type", ""),
        error_message=error.get("message", ""),
    )


def handler_for(hook: Callable[[DeadEvent], Any]) -> Callable[..., Any]:
    def handle(event: dict[str, Any]) -> Any:
        value = hook(_read(event))
        return _discard(value) if inspect.isawaitable(value) else None

    return handle


async def _discard(awaitable: Any) -> None:
    await awaitable
