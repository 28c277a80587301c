"""Provides the queue lengths for Flower's Broker page, which by itself supports only Redis and RabbitMQ."""

from __future__ import annotations

import asyncio
import sys
from typing import Any

from penstock.celery._transport import Transport


def install() -> None:
    # The celery command imports its plug-ins before the application.
    handler: Any = getattr(sys.modules.get("flower.views"), "BaseHandler", None)
    if (original := getattr(handler, "get_broker", None)) is None:
        return

    def get_broker(view: Any) -> Any:
        return _Broker(view.capp) if view.application.transport == Transport.driver_type else original(view)

    handler.get_broker = get_broker


class _Broker:
    def __init__(self, app: Any) -> None:
        self._app = app

    async def queues(self, names: list[str]) -> list[dict[str, Any]]:
        return await asyncio.to_thread(self._read, names)

    def _read(self, names: list[str]) -> list[dict[str, Any]]:
        with self._app.connection_for_read() as connection:
            channel = connection.channel()
            return [_row(name, channel.queue_stats(name)) for name in names]


def _row(name: str, stats: dict[str, Any]) -> dict[str, Any]:
    counts = {state: int(stats.get(state, 0)) for state in ("scheduled", "available", "running", "retryable")}
    return {
        "name": name,
        "messages": sum(counts.values()),
        "messages_ready": counts["available"],
        "messages_unacknowledged": counts["running"],
    }
