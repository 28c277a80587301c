"""The client that is used where none is named."""

from __future__ import annotations

import threading

from penstock._client import Client

_lock = threading.Lock()
_client: Client | None = None


def default_client() -> Client:
    """Connects to PENSTOCK_ENDPOINT, or else 127.0.0.1:7420."""
    global _client
    if _client is None:
        with _lock:
            if _client is None:
                _client = Client()
    return _client
