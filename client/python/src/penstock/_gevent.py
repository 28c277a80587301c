"""Makes gRPC cooperate with gevent. Otherwise one call blocks every greenlet of the process."""

from __future__ import annotations

import functools
import importlib
import sys

# Each call in flight occupies a thread of gevent's pool, which has 10 by default. Threads start only when needed.
_POOL_SIZE = 10_000


def prepare() -> None:
    """Called before a channel is opened, because gunicorn applies gevent's patches only after it forks."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey is not None and monkey.is_module_patched("threading"):
        _initialize()


@functools.cache
def _initialize() -> None:
    importlib.import_module("grpc.experimental.gevent").init_gevent()
    pool = importlib.import_module("gevent").get_hub().threadpool
    pool.maxsize = max(pool.maxsize, _POOL_SIZE)
