"""Connects the transport to Celery's worker, its callers and Flower. Applications on other brokers are unaffected."""

from __future__ import annotations

import atexit
import functools
from collections.abc import Callable
from typing import Any

from celery import signals
from celery.app.control import Control
from celery.backends.rpc import RPCBackend
from celery.worker.consumer import Gossip, Mingle
from celery.worker.control import Panel

from penstock.celery import _chords, _flower, _lost_results, _prefork, _request, _revocation, _scheduled
from penstock.celery._broadcast import event_senders
from penstock.celery._keeper import keepers
from penstock.celery._message import Message
from penstock.celery._threads import park_threads
from penstock.celery._transport import Transport


def install() -> None:
    signals.worker_init.connect(_on_worker_init)
    signals.task_received.connect(_on_task_received)
    signals.worker_shutdown.connect(_flush)
    signals.worker_process_shutdown.connect(_flush)
    atexit.register(park_threads)
    atexit.register(_flush)  # runs first
    Gossip.compatible_transports.add(Transport.driver_type)
    Mingle.compatible_transports.add(Transport.driver_type)
    Panel.data["scheduled"] = _scheduled.extend_command(Panel.data["scheduled"])
    Panel.data["query_task"] = _scheduled.extend_query(Panel.data["query_task"])
    for command in ("revoke", "terminate"):
        Panel.data[command] = _extend_revoke(Panel.data[command])
    Control.broadcast = _revocation.extend_broadcast(Control.broadcast)  # type: ignore[method-assign]
    backend: Any = RPCBackend
    backend._wait_for_pending = _lost_results.extend_wait(backend._wait_for_pending)
    backend.get_task_meta = _lost_results.extend_poll(backend.get_task_meta)
    _chords.install()
    _prefork.install()
    _flower.install()


def _extend_revoke(original: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(original)
    def revoke(*args: Any, **options: Any) -> Any:
        reply = original(*args, **options)
        _request.discard_revoked()
        return reply

    return revoke


def _on_worker_init(sender: Any, **_: Any) -> None:
    transport = sender.app.connection_for_read().transport
    if isinstance(transport, Transport):
        keeper = keepers.get(transport.settings)
        keeper.worker_name, keeper.is_worker = sender.hostname, True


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
