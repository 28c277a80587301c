"""A worker's health."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Health:
    """A snapshot from `Worker.health`."""

    live: bool = False
    """The worker is starting or started, and has not ended with an error. A broker outage does not affect this."""
    ready: bool = False
    """The worker is live and connected, and is not draining."""
    connected: bool = False
    running: int = 0
    """The number of running handlers, without the stuck ones."""
    stuck: int = 0
    """The number of handlers that still run after their run timeout."""
