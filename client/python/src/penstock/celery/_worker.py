"""Connects the transport to Celery's worker, through signals and a bootstep that only workers on Penstock get."""

from __future__ import annotations

import atexit
import functools
from collections import ChainMap
from typing import Any

from celery import bootsteps, signals
from celery.worker.consumer import Control, Gossip, Mingle, Tasks
from celery.worker.control import Panel

from penstock.celery import _prefork, _request, _scheduled, _slots
from penstock.celery._broadcast import event_senders
from penstock.celery._keeper import keepers
from penstock.celery._message import Message
from penstock.celery._threads import park_threads
from penstock.celery._transport import Transport


def install() -> None:
    signals.worker_init.connect(_on_worker_init)
    # A worker on another broker may also send to Penstock.
    signals.worker_shutdown.connect(_flush)
    signals.worker_process_shutdown.connect(_flush)
    atexit.register(park_threads)
    atexit.register(_flush)  # runs first


def _on_worker_init(sender: Any, **_: Any) -> None:
    if issubclass(sender.app.connection_for_read().get_transport_cls(), Transport):
        Gossip.compatible_transports.add(Transport.driver_type)
        Mingle.compatible_transports.add(Transport.driver_type)
        sender.app.steps["consumer"].add(Penstock)


class Penstock(bootsteps.StartStopStep):
    requires = (Control, Tasks)

    def include_if(self, parent: Any) -> bool:
        return isinstance(parent.conninfo.transport, Transport)  # the application may have changed its broker

    def create(self, parent: Any) -> None:
        keeper = keepers.get(parent.conninfo.transport.settings)
        keeper.worker_name, keeper.is_worker = parent.hostname, True
        signals.task_received.connect(_on_task_received, sender=parent)
        commands = {
            "scheduled": _scheduled.scheduled,
            "query_task": _scheduled.query_task,
            "revoke": functools.partial(_revoke, "revoke"),
            "terminate": functools.partial(_revoke, "terminate"),
        }
        parent.blueprint[Control.name].box.node.handlers = ChainMap(commands, Panel.data)
        _slots.prepare(parent)

    def start(self, parent: Any) -> None:
        _slots.attach(parent)
        _prefork.attach(parent)


def _revoke(command: str, state: Any, **arguments: Any) -> Any:
    reply = Panel.data[command](state, **arguments)
    _request.discard_revoked()
    return reply


def _on_task_received(sender: Any, request: Any, **_: Any) -> None:
    # Another strategy may run the task without its request, so only the acknowledgement shows that it is done.
    is_ordinary = request.task.Strategy == "celery.worker.strategy:default"
    if is_ordinary and isinstance(request.message, Message) and request.message.lease is not None:
        _request.track(request, sender, request.message.lease)


def _flush(**_: Any) -> None:
    for keeper in keepers.all():
        for lease in keeper.held():
            if lease.awaits_process:  # the pool has stopped without running it
                lease.release()
        keeper.flush()
    for sender in event_senders.all():
        sender.flush()
