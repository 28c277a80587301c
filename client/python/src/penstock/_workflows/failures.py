"""Converts the error of a step's function to its stored form and back."""

from __future__ import annotations

import contextlib
import sys
from typing import Any

from penstock._outcome import clean_middle
from penstock._proto import task_pb2
from penstock._workflows.exceptions import StepFailed

_MESSAGE_MAX = 4 << 10


def encode_error(error: Exception) -> task_pb2.TaskError:
    cls = type(error)
    name = f"{cls.__module__}:{cls.__qualname__}".removeprefix("builtins:")
    return task_pb2.TaskError(type=name, message=clean_middle(_text(error) or "", _MESSAGE_MAX))


def restore_error(stored: task_pb2.TaskError) -> Exception:
    """Imports nothing and calls no constructor."""
    module, _, name = stored.type.rpartition(":")
    cls: Any = sys.modules.get(module or "builtins")
    for part in name.split("."):
        cls = getattr(cls, "__dict__", {}).get(part)  # a module's __getattr__ might import
    if isinstance(cls, type) and issubclass(cls, Exception):
        with contextlib.suppress(Exception):  # some native classes cannot be created without their arguments
            return _instantiate(cls, stored.message)
    return StepFailed(stored.message)


def _instantiate(cls: type[Exception], message: str) -> Exception:
    native: Any = cls
    while native.__module__ != "builtins":
        native = native.__base__
    error: Exception = native.__new__(cls)
    error.args = (message,)
    if _text(error) != message:  # its __str__ adds text, or needs attributes that are lost
        members = {"__module__": cls.__module__, "__str__": lambda _: message, "__repr__": Exception.__repr__}
        error = native.__new__(type(cls.__name__, (cls,), members))
        error.args = (message,)
    return error


def _text(error: Exception) -> str | None:
    try:
        return str(error)
    except Exception:
        return None
