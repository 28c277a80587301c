"""Finds the application's objects by type."""

from __future__ import annotations

import gc
from typing import Any


def instances_of(*classes: type) -> list[Any]:
    """Omits objects from before `gc.freeze`. Unlike `isinstance`, it does not evaluate lazy proxies."""
    return [each for each in gc.get_objects() if issubclass(type(each), classes)]
