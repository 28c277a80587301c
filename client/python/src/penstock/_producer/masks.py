"""Turns changes of maps and nested settings into the paths of an update mask. The broker merges them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def map_change(path: str, entries: Any) -> tuple[Any, list[str]]:
    """Returns the entries to send, and their paths. None removes an entry, and an empty map or None removes all."""
    if not isinstance(entries, Mapping) or None not in entries.values():
        return entries, [path]
    return {key: value for key, value in entries.items() if value is not None}, [f"{path}.{key}" for key in entries]


def nested_change(path: str, fields: Any) -> tuple[Any, list[str]]:
    """The same for a nested setting. Each field has its own path, so that False, 0 and None count too."""
    if not isinstance(fields, Mapping):
        return fields, [path]
    return (fields, [f"{path}.{name}" for name in fields]) if fields else (None, [path])
