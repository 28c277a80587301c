"""Runs `__del__` methods at a child's exit, since they may write buffered data."""

from __future__ import annotations

import contextlib
import ctypes
import gc
import weakref
from multiprocessing.connection import Connection
from types import FunctionType


class Destructors:
    """Created in the template, before `gc.freeze` hides its objects."""

    def __init__(self) -> None:
        self._inherited: weakref.WeakValueDictionary[int, object] = weakref.WeakValueDictionary()
        for key, each in _find().items():
            with contextlib.suppress(TypeError):  # a strong reference would keep a discarded object alive
                self._inherited[key] = each

    def run(self) -> None:
        """Finalizes an object before those in its attributes. Python prints errors, and finalizes nothing twice."""
        pending = {**dict(self._inherited.items()), **_find()}
        while pending:
            attributes = gc.get_referents(*pending.values())
            attributes += gc.get_referents(*(each for each in attributes if type(each) is dict))
            owned = set(map(id, attributes))
            for key in [key for key in pending if key not in owned] or list(pending):
                ctypes.pythonapi.PyObject_CallFinalizer(ctypes.py_object(pending.pop(key)))


def _find() -> dict[int, object]:
    objects = gc.get_objects()
    classes = {id(type(each)): type(each) for each in objects}
    wanted = {
        key
        for key, class_ in classes.items()
        if class_ is not Connection  # the child's own threads still read from these
        and any(type(vars(base).get("__del__")) is FunctionType for base in class_.__mro__)
    }
    return {id(each): each for each in objects if id(type(each)) in wanted}
