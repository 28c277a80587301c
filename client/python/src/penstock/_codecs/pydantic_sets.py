"""Sorts the sets in Pydantic's output, whose order would vary between processes and change the cache key."""

from __future__ import annotations

import functools
from collections import deque
from typing import Any


def sort_sets(value: Any, plain: Any) -> bool:
    """Sorts the arrays in `plain` that stand for sets in `value`. Returns whether any order has changed."""
    kind: Any = type(value)
    if getattr(kind, "__pydantic_root_model__", False):
        return sort_sets(value.root, plain)
    if isinstance(plain, list) and isinstance(value, list | tuple | deque | set | frozenset):
        pairs = list(zip(value, plain, strict=False))
    elif not isinstance(plain, dict):
        return False
    elif isinstance(value, dict):
        pairs = list(zip(value.values(), plain.values(), strict=False))
    else:
        pairs = [(getattr(value, name, None), plain[key]) for key, name in _field_names(kind).items() if key in plain]
    changed = False
    for part, written in pairs:
        if isinstance(written, list | dict):
            changed |= sort_sets(part, written)
    if isinstance(plain, list) and isinstance(value, set | frozenset):
        ordered = sorted(plain, key=lambda item: (item, "") if type(item) is int else (0, repr(item)))
        changed |= ordered != plain
        plain[:] = ordered
    return changed


@functools.lru_cache(4096)
def _field_names(kind: Any) -> dict[str, str]:
    """The attribute for each key that Pydantic may write."""
    fields = getattr(kind, "__pydantic_fields__", None) or getattr(kind, "model_fields", {})
    names = {name: name for name in (*getattr(kind, "__dataclass_fields__", ()), *fields)}
    return names | {field.serialization_alias: name for name, field in fields.items() if field.serialization_alias}
