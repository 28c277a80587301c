"""Reads and validates `settings.PENSTOCK`."""

from __future__ import annotations

import inspect
import os
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from penstock._names import nearest
from penstock._rpc.connection import Tls
from penstock._worker.worker import Worker

_CONNECTION = ("ENDPOINT", "TOKEN", "TOKEN_FILE", "TLS")
_CLIENT = ("TIMEOUT", "FAIL_FAST", "SPOOL_DIR", "SPOOL_MAX_BYTES", "SPOOL_TIMEOUT")


@dataclass(frozen=True)
class Settings:
    client: dict[str, Any]
    """Arguments of `Client`."""
    worker: dict[str, Any]
    """Arguments of `Worker`."""
    task_modules: Collection[str] | None


def read_settings() -> Settings:
    known = (*_CONNECTION, *_CLIENT, "WORKER", "TASK_MODULES")
    given = checked(getattr(settings, "PENSTOCK", {}), known, "PENSTOCK")
    # Values often come from environment variables, where empty means unset.
    given = {name: value for name, value in given.items() if value not in (None, "")}
    if not isinstance(given.get("TLS", False), Tls | bool):
        raise ImproperlyConfigured("settings.PENSTOCK['TLS'] must be a penstock.Tls(...), or False for plaintext")
    if isinstance(given.get("TASK_MODULES"), str):
        raise ImproperlyConfigured("settings.PENSTOCK['TASK_MODULES'] must be a list of module names, not a string")
    connection = {name.lower(): given[name] for name in _CONNECTION if name in given}
    if os.environ.get("PENSTOCK_TEST_BROKER"):  # set by the penstock_broker fixture
        connection = {}
    if "SPOOL_DIR" in given:  # the fixture also keeps the real spool away from its broker
        given["SPOOL_DIR"] = os.environ.get("PENSTOCK_TEST_SPOOL_DIR") or given["SPOOL_DIR"]
    worker_options = inspect.signature(Worker).parameters.keys() - {"include", "client", "endpoint", "tls"}
    return Settings(
        client=connection | {name.lower(): given[name] for name in _CLIENT if name in given},
        worker=connection | checked(given.get("WORKER", {}), worker_options, "PENSTOCK['WORKER']"),
        task_modules=given.get("TASK_MODULES"),
    )


def checked(value: object, known: Collection[str], setting: str) -> dict[str, Any]:
    """Returns a copy of a dict setting that has only known keys."""
    if not isinstance(value, Mapping):
        raise ImproperlyConfigured(f"settings.{setting} must be a dict, not {type(value).__name__}")
    spellings = {name.lower(): name for name in known}
    for name in value:
        if name not in known:
            near = nearest(str(name), spellings)
            advice = f"did you mean {spellings[near]!r}?" if near else f"valid keys: {', '.join(sorted(known))}"
            raise ImproperlyConfigured(f"settings.{setting} has an unknown key {name!r}; {advice}")
    return dict(value)
