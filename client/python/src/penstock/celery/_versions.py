"""Rejects untested versions of Celery, kombu and billiard, because the transport uses their internals."""

from __future__ import annotations

import importlib
import re

# The oldest version and the newest minor version. The extra `celery` in pyproject.toml has the same bounds.
_SUPPORTED = {"celery": ("5.4", "5.7"), "kombu": ("5.3.4", "5.7"), "billiard": ("4.2.1", "4.3")}
_ADVICE = "install penstock-queue[celery]"


def _numbers(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)]


def _check(name: str, oldest: str, newest: str) -> None:
    try:
        version = importlib.import_module(name).__version__
    except ModuleNotFoundError as error:
        raise ModuleNotFoundError(f"penstock.celery requires Celery; {_ADVICE}") from error
    if _numbers(version) < _numbers(oldest) or _numbers(version)[:2] > _numbers(newest):
        supported = ", ".join(f"{package} {first} to {last}" for package, (first, last) in _SUPPORTED.items())
        raise ImportError(f"penstock.celery does not support {name} {version}. It supports {supported}; {_ADVICE}")


for _name, _bounds in _SUPPORTED.items():
    _check(_name, *_bounds)
