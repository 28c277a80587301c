"""Turns each `name=%s` in the library's log formats into a record attribute, which JSON formatters emit as a field.

Only the format is parsed, so a logged value cannot add a field. Unlike `extra`, this does not fail if the application's
record factory has already set the attribute.
"""

from __future__ import annotations

import functools
import logging
import re

_PLACEHOLDER = re.compile(r"(?:(\w+)=)?%[.\d]*[sdrf]")
_RENAMED = {"name": "worker"}  # a record's `name` is that of its logger


def install() -> None:
    for name in ("penstock", "penstock.worker", "penstock.django"):
        logging.getLogger(name).addFilter(_add_fields)


@functools.lru_cache(128)
def _fields(template: str) -> list[str]:
    return [_RENAMED.get(name) or name for name in _PLACEHOLDER.findall(template)]


def _add_fields(record: logging.LogRecord) -> bool:
    if isinstance(record.msg, str) and isinstance(record.args, tuple):
        attributes = vars(record)
        for name, value in zip(_fields(record.msg), record.args, strict=False):
            if name:
                attributes.setdefault(name, value)
    return True
