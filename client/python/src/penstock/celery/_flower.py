"""Provides the queue lengths for Flower's Broker page, which by itself supports only Redis and RabbitMQ."""

from __future__ import annotations

import asyncio
import sys
from typing import Any

import click


def attach(transport_class: type) -> None:
    """Acts only in `celery flower` for an application on Penstock. Flower has no extension point for brokers."""
    if (brokers := sys.modules.get("flower.utils.broker")) is None:
        return
    context = click.get_current_context(silent=True)
    if context is None or context.command.name != "flower":
        return
    app = context.obj.app
    if issubclass(app.connection().get_transport_cls(), transport_class):
        brokers.Broker.__new__ = staticmethod(lambda *_, **__: _Broker(app))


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
