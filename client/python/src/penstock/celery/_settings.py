"""The transport's settings, from the broker URL, Celery's configuration and the environment."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from celery.exceptions import ImproperlyConfigured
from kombu.utils.url import url_to_parts

from penstock._rpc.token import Token, TokenOption
from penstock._tls import Tls, check_plaintext, tls_from_environment
from penstock.errors import InvalidArgument

DEFAULT_PORT = 7423
INVALID_IN_NAME = re.compile(r"[^A-Za-z0-9._:/-]")
_OPTIONS = (
    "token_file",
    "lease_seconds",
    "publish_timeout",
    "priority_order",
    "priority_steps",
    "queue_order_strategy",
    "group_header",
    "keep_input",
)
# kombu applies these itself, or they tune a connection or a redelivery that works without tuning here.
_HARMLESS_OPTION = re.compile(
    "max_retries|interval_.*|connect_retries_timeout|retry_.*|errback|callback|"
    "visibility_timeout|confirm_publish|polling_interval|socket_.*|health_check_interval|fanout_.*|sep"
)


@dataclass(frozen=True)
class TokenFunction:
    """The option `token`, in a form that `celery inspect stats` can serialize with the other transport options."""

    function: Callable[[], str]

    def __call__(self) -> str:
        return self.function()

    def __json__(self) -> str:
        return "<function>"

    def __repr__(self) -> str:
        return repr(self.function)  # kombu finds the pool of a connection by the repr of its options


@dataclass(frozen=True, repr=False)
class Settings:
    addresses: tuple[tuple[str, int], ...]
    prefix: str
    tls: Tls | None
    token: TokenOption
    token_file: str | None = None
    lease_seconds: float = 60
    publish_timeout: float = 15
    priority_order: str | None = None
    priority_steps: tuple[int, ...] | None = None
    queue_order_strategy: str | None = "round_robin"
    group_header: str = "penstock_group"
    keep_input: bool = True

    def __post_init__(self) -> None:
        for name, low, high in (("lease_seconds", 2, 43_200), ("publish_timeout", 0, 120)):
            value = getattr(self, name)
            if not isinstance(value, int | float) or not low <= value <= high:
                raise ImproperlyConfigured(f"{name} must be a number of seconds from {low} to {high}, got {value!r}")
        if self.priority_order not in (None, "redis", "rabbitmq"):
            raise ImproperlyConfigured(f"priority_order must be 'redis' or 'rabbitmq', got {self.priority_order!r}")
        if self.queue_order_strategy not in (None, "round_robin", "priority", "sorted"):
            raise ImproperlyConfigured(
                f"queue_order_strategy must be 'round_robin', 'priority' or 'sorted', got {self.queue_order_strategy!r}"
            )
        if (given := self.priority_steps) is not None:
            steps = tuple(given) if isinstance(given, Iterable) else ()
            if not steps or not all(isinstance(step, int) for step in steps) or list(steps) != sorted(steps):
                raise ImproperlyConfigured(
                    f"priority_steps must be a list of integers in ascending order, got {given!r}"
                )
            object.__setattr__(self, "priority_steps", steps)  # settings must be hashable

    def check_token(self) -> None:
        try:
            check_plaintext(
                [f"{host}:{port}" for host, port in self.addresses], self.tls, Token(self.token, self.token_file)
            )
        except InvalidArgument as error:
            raise ImproperlyConfigured(str(error)) from None

    @property
    def call_timeout(self) -> float:
        """After this many seconds of silence, a call moves to the next broker."""
        return min(5, self.lease_seconds / 4)

    @property
    def poll_seconds(self) -> float:
        return 2 * self.call_timeout

    def queue_name(self, queue: str) -> str:
        """Escapes what Penstock does not allow, such as the @ of a worker's direct queue."""
        return INVALID_IN_NAME.sub(lambda found: ":" + found[0].encode().hex(), self.prefix + queue)

    def channel_name(self, exchange: str) -> str:
        return self.queue_name(f"celery.broadcast.{exchange}")


def ignored_options(connection: Any) -> list[str]:
    """The options of other transports whose absence an application could notice."""
    return [
        name
        for name in connection.transport_options
        if name not in (*_OPTIONS, "token") and not _HARMLESS_OPTION.fullmatch(name)
    ]


def settings_of(connection: Any) -> Settings:
    """Reads a kombu Connection."""
    urls: list[Any] = [url_to_parts(url if "://" in url else f"penstock://{url}") for url in connection.alt]
    token = next((url.password for url in urls if url.password), connection.password)
    if connection.userid and not token:
        raise ImproperlyConfigured("put the token in the password of the broker URL: penstock://:TOKEN@HOST:PORT")
    if (function := connection.transport_options.get("token")) is not None:
        if token or not callable(function):
            raise ImproperlyConfigured(
                "the option token must be a function, and the broker URL must then have no token"
            )
        token = function.function if isinstance(function, TokenFunction) else function
    path = next((url.path for url in urls if url.path), connection.virtual_host).strip("/")
    secure = "penstocks" in (connection.transport_cls, *(url.scheme for url in urls))
    return Settings(
        addresses=tuple((url.hostname or "localhost", int(url.port or DEFAULT_PORT)) for url in urls or [connection]),
        prefix=f"{path}." if path else "",
        tls=_tls_of(connection.ssl, secure),
        token=token,
        **{name: value for name, value in connection.transport_options.items() if name in _OPTIONS},
    )


def _tls_of(use_ssl: Any, secure: bool) -> Tls | None:
    if use_ssl and isinstance(use_ssl, dict):
        # Redis and RabbitMQ have the same keys in broker_use_ssl, apart from the prefix.
        values = {name.removeprefix("ssl_"): value for name, value in use_ssl.items()}
        return Tls(*map(values.get, ("ca_certs", "certfile", "keyfile", "server_hostname")))
    return tls_from_environment() or (Tls() if secure or use_ssl else None)
