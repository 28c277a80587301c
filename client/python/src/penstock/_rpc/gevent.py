"""Makes gRPC cooperate with gevent. Otherwise one call blocks every greenlet of the process."""

from __future__ import annotations

import functools
import importlib
import sys
import threading
from collections.abc import Callable

from penstock._rpc import fork

# Each call in flight occupies a thread of gevent's pool, which has 10 by default. Threads start only when needed.
_POOL_SIZE = 10_000


def is_patched() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def prepare() -> None:
    """Called before a channel is opened, because gunicorn applies gevent's patches only after it forks."""
    if is_patched():
        _initialize()


def start_daemon(name: str, target: Callable[[], None]) -> None:
    """Starts a thread while holding a lock. Thread.start() switches greenlets, which a lock from before the patches blocks."""
    if is_patched():
        importlib.import_module("gevent").spawn(target)
    else:
        threading.Thread(target=target, name=name, daemon=True).start()


@functools.cache
def _initialize() -> None:
    importlib.import_module("grpc.experimental.gevent").init_gevent()
    pool = importlib.import_module("gevent").get_hub().threadpool
    pool.maxsize = max(pool.maxsize, _POOL_SIZE)
    fork._one = threading.Lock()  # held while channels close, so it must be cooperative
