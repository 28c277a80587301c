"""Finds what Pydantic has dropped or misread, by comparing its input with its output."""

from __future__ import annotations

import datetime
import functools
from collections import deque
from typing import Any

from penstock._codecs import hazards


def compare(sent: Any, received: Any, place: str) -> None:
    kind: Any = type(received)
    if kind is datetime.timedelta:
        hazards.check_seconds(sent, place)
    elif not isinstance(sent, dict | list):
        return
    elif getattr(kind, "__pydantic_root_model__", False):
        compare(sent, received.root, place)
    elif isinstance(received, list | tuple | deque):
        for index, (before, after) in enumerate(zip(sent, received, strict=False)):
            compare(before, after, f"{place}[{index}]")
    elif isinstance(sent, dict) and isinstance(received, dict):
        for key, item in received.items():
            compare(sent.get(str(key)), item, f"{place}.{key}")
    elif isinstance(sent, dict) and (attributes := _attributes_of(kind)):
        for key in sent.keys() & attributes.keys():
            compare(sent[key], getattr(received, attributes[key], None), f"{place}.{key}")
        if (unknown := sent.keys() - attributes.keys()) and not _expects_others(kind):
            hazards.note_dropped(kind.__name__, unknown, by_convention=True)


@functools.lru_cache(4096)
def _attributes_of(kind: Any) -> dict[str, str]:
    """The attribute for each key that a model knows, or "" if none holds that key's value."""
    attributes = {name: name for name in getattr(kind, "__dataclass_fields__", ())}
    for name, field in getattr(kind, "model_computed_fields", {}).items():
        attributes[field.alias or name] = ""
    for name, field in (getattr(kind, "__pydantic_fields__", None) or getattr(kind, "model_fields", {})).items():
        for alias in (name, *getattr(field.validation_alias, "choices", [field.validation_alias])):
            if isinstance(alias, str):
                attributes[alias] = name
            elif alias is not None:
                attributes[alias.path[0]] = ""
    return attributes


def _expects_others(kind: Any) -> bool:
    """A model states this with `extra`, or with a validator that sees the raw object."""
    config = getattr(kind, "model_config", None) or getattr(kind, "__pydantic_config__", {})
    validators = getattr(getattr(kind, "__pydantic_decorators__", None), "model_validators", {})
    return bool(config.get("extra")) or any(each.info.mode != "after" for each in validators.values())
