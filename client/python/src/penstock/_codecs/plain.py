"""The codec of `Any`. Without a type, only values that equal their JSON form come back, and tuples as lists."""

from __future__ import annotations

import datetime
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import Any

from penstock._codecs.base import Codec, reject
from penstock._codecs.untyped import to_plain
from penstock.errors import PayloadError, _hidden
lazy from penstock._files.models import File

_SCALARS = frozenset((str, int, float, bool, type(None)))
_TABLE_ROWS_MIN = 8
_SUGGESTION_DEPTH = 4


@_hidden
class MissingType(PayloadError):
    """Whoever knows where the type belongs catches this, and adds the line to write."""

    def with_remedy(self, remedy: str) -> PayloadError:
        return PayloadError(f"{self}; {remedy}", field=self.field)


class _Any(Codec):
    def encode(self, value: Any, place: str) -> Any:
        if type(value) not in _SCALARS and not is_plain(value):
            _reject_changed_part(value, place, ())
        return value


ANY: Codec = _Any()


def is_plain(value: Any) -> bool:
    kind = type(value)
    try:
        if kind is dict:
            for key, item in value.items():
                if type(key) is not str or (type(item) not in _SCALARS and not is_plain(item)):
                    return False
            return True
        if kind is list or kind is tuple:
            if _SCALARS.issuperset(map(type, value)):
                return True
            if len(value) >= _TABLE_ROWS_MIN and set(map(type, value)) == {dict}:
                return _is_plain_table(value)
            return all(map(is_plain, value))
    except RecursionError:
        return False
    return kind in _SCALARS


def _is_plain_table(rows: Sequence[dict[Any, Any]]) -> bool:
    """Checks many dicts without a call for each."""
    if not {str}.issuperset(map(type, set().union(*rows))):
        return False
    cells = list(chain.from_iterable(map(dict.values, rows)))
    return _SCALARS.issuperset(map(type, cells)) or all(is_plain(each) for each in cells if type(each) not in _SCALARS)


def require_string_key(key: Any, place: str) -> None:
    if not isinstance(key, str):
        raise MissingType(f"{place}: without a type, its {type(key).__name__} key would become a str", field=place)


def _reject_changed_part(value: Any, place: str, parents: tuple[int, ...]) -> None:
    kind = type(value)
    if id(value) in parents:
        reject(place, "it contains itself")
    if isinstance(value, dict):
        for key, item in value.items():
            require_string_key(key, place)
            _reject_changed_part(item, f"{place}.{key}", (*parents, id(value)))
    elif isinstance(value, list | tuple):
        for index, item in enumerate(value):
            _reject_changed_part(item, f"{place}[{index}]", (*parents, id(value)))
    elif kind not in _SCALARS and kind is not File:  # every call that takes a File also takes its JSON form
        # This raises the better error for a value that has no JSON form at all.
        plain = "" if isinstance(value, datetime.datetime) else to_plain(value, place)
        if type(plain) not in _SCALARS or plain != value:
            problem = f"without a type, this {kind.__name__} would become a plain {type(plain).__name__}"
            raise MissingType(f"{place}: {problem}", field=place)


def suggest_type(value: Any, depth: int = 0) -> str:
    """An annotation for an error message. Items of different types need a class with fields."""

    def common(items: Iterable[Any]) -> str | None:
        names = {suggest_type(item, depth + 1) for item in items} or {"Any"}
        return " | ".join(sorted(names, key=lambda name: name == "None")) if len(names - {"None"}) <= 1 else None

    name = "None" if value is None else type(value).__name__
    if depth < _SUGGESTION_DEPTH and type(value) is dict:
        keys, items = common(value), common(value.values())
        return f"dict[{keys}, {items}]" if keys and items else "YourTypedDict"
    if depth < _SUGGESTION_DEPTH and type(value) is tuple:
        items = common(value)
        return f"tuple[{items}, ...]" if items else "YourNamedTuple"
    if depth < _SUGGESTION_DEPTH and type(value) in (list, set, frozenset):
        return f"{name}[{common(value) or 'YourDataclass'}]"
    return name
