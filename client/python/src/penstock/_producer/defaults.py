"""The client that is used where none is named."""

from __future__ import annotations

import threading
from collections.abc import Callable

from penstock._producer.client import Client

_lock = threading.Lock()
_client: Client | None = None
_create: Callable[[], Client] = Client


def configure(create: Callable[[], Client]) -> None:
    """Replaces the default client with one that is created on first use. Holders of the old one can keep using it."""
    global _client, _create
    with _lock:
        _client, _create = None, create


def default_client() -> Client:
    """Connects to PENSTOCK_ENDPOINT, or else 127.0.0.1:7420. In a Django project, `settings.PENSTOCK` applies."""
    global _client
    if _client is None:
        with _lock:
            if _client is None:
                _client = _create()
    return _client
