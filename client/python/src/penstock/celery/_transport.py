"""The kombu transport. Background threads reconnect by themselves, so a worker never has to restart its consumer."""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any

from celery.exceptions import ImproperlyConfigured
from kombu.transport import base

from penstock._clock import monotonic
from penstock._rpc.backoff import pause
from penstock.celery import _flower
from penstock.celery._channel import Channel
from penstock.celery._http import BrokerUnavailable, Http
from penstock.celery._publisher import is_in_task
from penstock.celery._role import is_in_worker
from penstock.celery._routing import Routes
from penstock.celery._settings import DEFAULT_PORT, TokenFunction, ignored_options, settings_of
from penstock.celery._threads import Waker, warn_once

# How long deliveries may keep the event loop from its other work, in seconds.
_DELIVERY_SLICE = 0.005


class Transport(base.Transport):
    driver_type = driver_name = "penstock"
    default_port = DEFAULT_PORT
    connection_errors = recoverable_connection_errors = (*base.Transport.connection_errors, BrokerUnavailable)
    implements = base.Transport.implements.extend(
        asynchronous=True, exchange_type=frozenset(["direct", "topic", "fanout"])
    )

    def __init__(self, client: Any, **options: Any) -> None:
        super().__init__(client, **options)
        self.settings = settings_of(client)
        self.settings.check_token()
        if callable(self.settings.token):
            client.transport_options = {**client.transport_options, "token": TokenFunction(self.settings.token)}
        for name in ("global_keyprefix", "queue_name_prefix"):
            if client.transport_options.get(name) and not self.settings.prefix:
                raise ImproperlyConfigured(f"{name} is not supported; put it in the URL: penstock://HOST:PORT/PREFIX")
        if ignored := ignored_options(client):
            warn_once(f"Penstock ignores these broker_transport_options: {', '.join(ignored)}; remove them")
        self.channels: list[Channel] = []
        self._channel_ids = itertools.count(1)
        self._idle_connections: list[Http] = []
        self._actions: deque[Callable[[], None]] = deque()
        self._loop: Any = None
        self._pid = os.getpid()
        _flower.attach(Transport)

    @functools.cached_property
    def routes(self) -> Routes:
        return Routes(self.settings)

    @functools.cached_property
    def waker(self) -> Waker:
        return Waker()

    @property
    def default_connection_params(self) -> dict[str, Any]:
        return {"hostname": "localhost", "port": DEFAULT_PORT}

    @contextlib.contextmanager
    def http(self, *, fails_fast: bool = False) -> Iterator[Http]:
        try:
            http = self._idle_connections.pop()
        except IndexError:
            http = Http(self.settings)
        http.fails_fast = fails_fast
        try:
            yield http
        finally:
            self._idle_connections.append(http)

    def http_for_send(self) -> contextlib.AbstractContextManager[Http]:
        """kombu does not pass on the option `retry`. A send that no broker answers therefore fails at once.

        If the option is set, kombu reconnects while it handles the error, and `establish_connection` does the waiting.
        """
        return self.http(fails_fast=not is_in_worker())

    def establish_connection(self) -> Any:
        if is_in_task():  # there, publishing waits for a broker
            return self
        cause = sys.exception()
        deadline = cause.retry_until if isinstance(cause, BrokerUnavailable) else 0
        failures = 0
        while problems := self._check_connection():
            failures += 1
            if monotonic() + (delay := pause(failures, longest=1)) >= deadline:
                raise BrokerUnavailable("; ".join(problems))
            time.sleep(delay)
        return self

    def close_connection(self, connection: Any) -> None:
        for channel in list(self.channels):
            channel.close()
        while self._idle_connections:
            self._idle_connections.pop().close()
        if self._loop is not None and self._pid == os.getpid():
            self.unregister_from_event_loop(connection, self._loop)

    def create_channel(self, connection: Any) -> Channel:
        channel = Channel(self, next(self._channel_ids))
        self.channels.append(channel)
        return channel

    def close_channel(self, channel: Any) -> None:
        channel.close()

    def drain_events(self, connection: Any, timeout: float | None = None, **_: Any) -> None:
        deadline = None if timeout is None else monotonic() + timeout
        while not self._deliver_one():
            if deadline is not None and monotonic() >= deadline:
                raise TimeoutError
            self.waker.wait(None if deadline is None else deadline - monotonic())
        if self._loop is not None:
            self.waker.wake()

    def register_with_event_loop(self, connection: Any, loop: Any) -> None:
        self._loop = loop
        loop.add_reader(self.waker.fileno(), self._on_wake)

    def unregister_from_event_loop(self, connection: Any, loop: Any) -> None:
        self._loop = None
        loop.remove(self.waker.fileno())

    def call_soon(self, action: Callable[[], None]) -> None:
        """Runs the action on the consumer's thread."""
        self._actions.append(action)
        self.waker.wake()

    def _check_connection(self) -> list[str]:
        """Returns the error of each broker, unless one answers."""
        problems = []
        with self.http() as http:
            for _ in self.settings.addresses:
                try:
                    http.call("AccessService/GetCaller", {})
                    return []
                except BrokerUnavailable as error:
                    if error.code:
                        return []  # a failover is in progress, which later calls wait for
                    problems.append(str(error))
        return problems

    def _on_wake(self) -> None:
        self.waker.clear()
        deadline = monotonic() + _DELIVERY_SLICE
        while self._deliver_one():
            if monotonic() >= deadline:
                self.waker.wake()
                return

    def _deliver_one(self) -> bool:
        # Broadcasts go first, so that a revocation overtakes its task.
        channels = list(self.channels)
        if any(map(Channel.deliver_broadcast, channels)) or any(map(Channel.deliver_task, channels)):
            return True
        # Actions go last, so that the tasks of one poll save their start markers in one call.
        while self._actions:
            self._actions.popleft()()
        return False
