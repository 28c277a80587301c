"""The connection to a broker, opened where it is used first, and anew after a fork."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc

from penstock import _fork
from penstock._token import Token
from penstock.errors import Cancelled, InvalidArgument

DEFAULT_ENDPOINT = "127.0.0.1:7420"
# How long a fork waits for calls under way to end, once their channel is closed.
_FORK_WAIT = 2.0
# How long an attempt to connect may take, in milliseconds.
_CONNECT_MS = 10_000
# How long a new channel is taken to be connecting, unless its calls end sooner.
_CONNECTING = 0.25


def default_endpoint() -> str:
    return os.environ.get("PENSTOCK_ENDPOINT") or DEFAULT_ENDPOINT


def _check_endpoint(endpoint: str) -> str:
    host, _, port = endpoint.rpartition(":")
    if not endpoint.startswith("unix:") and (not host or not port.isdigit()):
        raise InvalidArgument(f"endpoint: must be host:port, is {endpoint!r}", field="endpoint")
    return endpoint


@dataclass(frozen=True)
class Tls:
    """PEM files. With `ca_file` the broker's certificate is checked; the others, both or neither, show one of ours."""

    ca_file: str
    cert_file: str | None = None
    key_file: str | None = None

    def credentials(self) -> Any:
        if (self.cert_file is None) != (self.key_file is None):
            raise InvalidArgument("tls: cert_file and key_file go together", field="tls")
        return grpc.ssl_channel_credentials(
            _read("ca_file", self.ca_file), _read("key_file", self.key_file), _read("cert_file", self.cert_file)
        )


def _read(option: str, path: str | None) -> bytes | None:
    if path is None:
        return None
    try:
        return Path(path).read_bytes()
    except OSError as error:
        raise InvalidArgument(f"tls: {option}: cannot read {path}: {error.strerror}", field=f"tls.{option}") from None


def _is_this_machine(endpoint: str) -> bool:
    host = endpoint.rpartition("/")[2].rpartition(":")[0].strip("[]")
    return host in ("localhost", "::1") or host.startswith("127.") or endpoint.startswith("unix:")


class Connection:
    """One channel. Any thread may use it."""

    def __init__(self, endpoint: str | None, tls: Tls | None, token: Token) -> None:
        """Without an endpoint it follows PENSTOCK_ENDPOINT, which may change: each test may have a broker of its own."""
        self._follows = endpoint is None
        self.endpoint = _check_endpoint(endpoint or default_endpoint())
        self.token = token
        self._tls = tls
        self._credentials = tls.credentials() if tls else None
        self._reset()
        _fork.connections.add(self)

    def _reset(self) -> None:
        self._lock = threading.Condition(threading.Lock())
        self._channel: Any = None
        self._methods: dict[tuple[str, str], Any] = {}
        self._under_way = 0
        self._connected_by = 0.0
        self._forking = False
        self._parked: list[Callable[[], None]] = []
        self.closed = False
        self.closing = threading.Event()
        self.is_away = False
        """The last call found no broker, and said so in the log."""
        # Grows with every channel: a call that ended because its channel was closed for a fork is made again.
        self.generation = 0

    def method(self, kind: str, path: str) -> Any:
        """A callable of gRPC that takes and gives bytes. `kind` is the name of the channel's method that makes it.

        It, and this, raise ValueError if the channel is closed in this moment.
        """
        if self._follows and self.endpoint != default_endpoint():
            self._close_channel()
            self.endpoint = _check_endpoint(default_endpoint())
        found = self._methods.get((kind, path))
        if found is not None:
            return found
        with self._lock:
            if self._forking:
                raise ValueError("the process is being forked")  # as gRPC does for a closed channel
            if self.closed:
                raise Cancelled("the client was closed")
            if self._channel is None:
                self._channel = self._open()
                self._connected_by = time.monotonic() + _CONNECTING
            made = getattr(self._channel, kind)(f"/penstock.v1.{path}")
            self._methods[kind, path] = made
            return made

    def _open(self) -> Any:
        proxy = None if _is_this_machine(self.endpoint) else os.environ.get("grpc_proxy")
        options: list[tuple[str, Any]] = [
            ("grpc.max_receive_message_length", 64 << 20),
            ("grpc.keepalive_time_ms", 10_000),
            # Long, for the answer is only read when some code lets go of the interpreter's lock, or every few seconds.
            ("grpc.keepalive_timeout_ms", 20_000),
            ("grpc.keepalive_permit_without_calls", 1),
            ("grpc.http2.max_pings_without_data", 0),
            # Short: the library has pauses of its own, and gRPC fails calls in its pause without trying.
            ("grpc.initial_reconnect_backoff_ms", 50),
            ("grpc.max_reconnect_backoff_ms", 200),
            ("grpc.min_reconnect_backoff_ms", _CONNECT_MS),
            ("grpc.use_local_subchannel_pool", 1),
            # Otherwise gRPC would take http_proxy and https_proxy too, which are meant for the web.
            ("grpc.enable_http_proxy", int(proxy is not None)),
        ]
        if proxy is not None:
            options.append(("grpc.http_proxy", proxy))
        if self._credentials is None:
            return grpc.insecure_channel(self.endpoint, options=options)
        return grpc.secure_channel(self.endpoint, self._credentials, options=options)

    def begin(self) -> bool:
        """A call goes out on the channel. False: not now, for the process is being forked."""
        with self._lock:
            if self._forking:
                return False
            self._under_way += 1
            return True

    def end(self) -> None:
        """It is over, and nothing of gRPC's is held for it any more."""
        with self._lock:
            self._under_way -= 1
            if self._under_way == 0:
                self._lock.notify_all()

    def run(self, function: Callable[[], None]) -> None:
        """Now, or after the fork that is under way."""
        with self._lock:
            if self._forking:
                self._parked.append(function)
                return
        function()

    def wait_for_fork(self) -> None:
        """Until a fork that is under way is over."""
        with self._lock:
            while self._forking:
                self._lock.wait()

    def close(self) -> None:
        with self._lock:
            self.closed = True
        self.closing.set()
        self._close_channel()

    def _close_channel(self) -> None:
        with self._lock:
            channel, self._channel = self._channel, None
            self._methods.clear()
            self.generation += 1
        if channel is not None:
            channel.close()

    # Around a fork.

    def before_fork(self) -> bool:
        """Whether there was a channel to close."""
        with self._lock:
            self._forking = True
            was_open = self._channel is not None
            # Older gRPC keeps its threads if a channel is closed while it connects, as after the fork before this one.
            self._lock.wait_for(lambda: self._under_way == 0, self._connected_by - time.monotonic())
        self._close_channel()
        give_up = time.monotonic() + _FORK_WAIT
        with self._lock:
            while self._under_way > 0 and time.monotonic() < give_up:
                self._lock.wait(give_up - time.monotonic())
        return was_open

    def after_fork_in_parent(self) -> None:
        with self._lock:
            self._forking = False
            parked, self._parked = self._parked, []
            self._lock.notify_all()
        for function in parked:
            function()

    def after_fork_in_child(self) -> None:
        closed = self.closed
        self._reset()
        if closed:
            self.closed = True
            self.closing.set()
