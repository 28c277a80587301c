"""Lets a child process find the exact function that was registered in the worker.

The function's name is not enough, because decorators may have put a different object under it. So the child imports the
module whose import registered the function, and takes what that import registers.
"""

from __future__ import annotations

import importlib
import inspect
import pickle
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from penstock._task import Task

Function = Callable[..., Any]
# The registering module, the role (a task type, "middleware", ...) and the function's name.
_Key = tuple[str, str, str]

_registered: dict[_Key, list[Function]] = {}


def importing_module() -> str | None:
    """The module whose top-level code led to this call. Calls through functions of the main program do not count."""
    frame, direct = inspect.currentframe(), True
    while frame is not None:
        name: str = frame.f_globals.get("__name__", "")
        if frame.f_code.co_name == "<module>":
            if name in ("__main__", "__mp_main__"):
                return "__main__" if direct else None
            return name if getattr(sys.modules.get(name), "__spec__", None) else None
        direct = direct and name.startswith("penstock.")
        frame = frame.f_back
    return None


def remember(role: str, function: Function) -> None:
    if module := importing_module():
        _registered.setdefault((module, role, getattr(function, "__qualname__", "")), []).append(function)


def refer(role: str, function: Function) -> bytes:
    """Returns what `resolve` needs in the child, or raises TypeError."""
    module, name = getattr(function, "__module__", ""), getattr(function, "__qualname__", "")
    try:
        return pickle.dumps(partial(pickle.loads, pickle.dumps(function)))
    except Exception as error:
        problem = error
    named = getattr(sys.modules.get(module), name, None)
    if isinstance(named, Task) and named.function is function:
        return pickle.dumps(partial(_of_task, module, name))
    for key, functions in _registered.items():
        if key[1:] == (role, name) and function in functions:
            return pickle.dumps(partial(_of_import, key, functions.index(function)))
    raise TypeError(
        f"{role}: a child process cannot import {name or function!r}; define and register it at the top of a module"
    ) from problem


def resolve(reference: bytes) -> Function:
    function: Function = pickle.loads(reference)()
    return function


def _of_task(module: str, name: str) -> Any:
    return getattr(importlib.import_module(module), name).function


def _of_import(key: _Key, index: int) -> Function:
    module, role, name = key
    importlib.import_module(module)
    functions = _registered.get(key, [])
    if index >= len(functions):
        raise LookupError(
            f"{role}: importing {module} does not register {name}; register it outside `if __name__ == '__main__'`"
        )
    return functions[index]
