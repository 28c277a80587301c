"""Connects the transport to Celery's worker. Workers of other brokers are unaffected."""

from __future__ import annotations

import atexit
from typing import Any

from celery import signals

from penstock.celery import _request
from penstock.celery._keeper import keepers
from penstock.celery._message import Message
from penstock.celery._threads import log
from penstock.celery._transport import Transport


def install() -> None:
    signals.worker_init.connect(_on_worker_init)
    signals.task_received.connect(_on_task_received)
    atexit.register(_flush)


def _on_worker_init(sender: Any, **_: Any) -> None:
    transport = sender.app.connection_for_read().transport
    if isinstance(transport, Transport):
        keepers.get(transport.settings).worker_name = sender.hostname
        if sender.app.conf.worker_enable_remote_control:
            log.warning(
                "Penstock's Celery transport does not support remote control (revoke, inspect) or events (Flower). "
                "Set worker_enable_remote_control to False to hide this warning"
            )


def _on_task_received(sender: Any, request: Any, **_: Any) -> None:
    if isinstance(request.message, Message):
        _request.track(request, sender, request.message.lease)


def _flush() -> None:
    for keeper in keepers.all():
        keeper.flush()
