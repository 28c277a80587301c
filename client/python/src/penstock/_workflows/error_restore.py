"""Rebuilds an exception from the description of `error_capture`.

Stored data must not run code. This imports nothing, calls no application constructor, restores no function, and gives no
attribute a class with a finalizer.
"""

from __future__ import annotations

import base64
import contextlib
import datetime
import enum
import inspect
import io
import sys
import types
from typing import Any

from penstock._workflows.error_capture import DESCRIPTORS, TEXT_TYPES, blank, class_name, message_of
from penstock._workflows.exceptions import StepFailed
from penstock._workflows.http_body import StoredResponse, attach_body

_BUILTINS = {cls.__name__: cls for cls in (dict, tuple, set, frozenset, str, int, float)}
_STAND_IN = "_penstock_stand_in"


class Restorer:
    def __init__(self) -> None:
        self.missing: list[str] = []
        """Exception classes that were replaced by their bases."""

    def error(self, state: dict[str, Any]) -> BaseException:
        args, fields = tuple(self._value(state["args"]) or ()), dict(self._value(state.get("fields", [])))
        name, *bases = state["classes"]
        error = None
        with contextlib.suppress(Exception):  # a native class may need its constructor
            if classes := _error_classes(name):
                cls = classes[0] if len(classes) == 1 else _stand_in(name, classes)
                if "validation" in state:
                    return _validation_error(*self._value(state["validation"]))
                error = _instantiate(cls, args, fields, state["text"])
        if error is None:
            self.missing.append(name)
            error = _approximate(name, bases, args, fields, state["text"])
        if "body" in state:
            attach_body(error, io.BytesIO(self._value(state["body"]) or b""))
        cause = self._value(state.get("cause"))
        BaseException.__setattr__(error, "__context__", self._value(state.get("context")) or cause)
        if cause is not None:
            BaseException.__setattr__(error, "__cause__", cause)
        return error

    def _value(self, state: Any) -> Any:
        if isinstance(state, list):
            return [self._value(item) for item in state]
        if not isinstance(state, dict):
            return state
        kind, value = state["kind"], self._value(state.get("value"))
        if kind == "error":
            return self.error(state)
        if kind == "bytes":
            return base64.b64decode(value)
        if kind == "response":
            return StoredResponse(*value)
        if kind == "timedelta":
            return datetime.timedelta(*value)
        with contextlib.suppress(TypeError, ValueError, AttributeError):  # such as a key that has lost its hash
            if kind in TEXT_TYPES:
                return getattr(TEXT_TYPES[kind], "fromisoformat", TEXT_TYPES[kind])(value)
            if kind in _BUILTINS:
                value = _BUILTINS[kind](value)
            if kind == "enum" and (enums := _subclasses(enum.Enum, state["classes"][0])):
                return enums[-1](value)
        if "fields" not in state:
            return value
        # Only Penstock 0.1 stored other objects.
        return _object(_lookup(state["classes"][0]), value, dict(self._value(state["fields"])))


class _Attributes(types.SimpleNamespace):
    """Replaces an object whose class is unavailable."""

    def close(self) -> None:
        """The original may have been a file, which its owner closes."""


def _object(cls: Any, value: Any, fields: dict[str, Any]) -> Any:
    if cls is not None and not hasattr(cls, "__del__") and (value is None or issubclass(cls, type(value))):
        with contextlib.suppress(TypeError):  # a native class
            made = blank(cls) if value is None else blank(cls, value)
            if isinstance(value, dict | set):
                type(value).update(made, value)
            if not _assign(made, fields):
                return made
    return _Attributes(**fields) if value is None else value


def _lookup(name: str) -> Any:
    module, _, path = name.rpartition(":")
    found: Any = sys.modules.get(module or "builtins")
    for part in path.split("."):
        found = getattr(found, "__dict__", {}).get(part)  # a module's __getattr__ might import
    return found if isinstance(found, type) else None


def _subclasses(base: type, name: str) -> list[Any]:
    """A class that is defined in a function exists once per call, and the handler may be using any of these."""
    if (cls := _lookup(name)) is not None:
        return [cls] if issubclass(cls, base) else []
    known = [base]
    for each in known:
        children: list[type] = type.__subclasses__(each)
        known += [cls for cls in children if _STAND_IN not in vars(cls)]
    return list(dict.fromkeys(cls for cls in known if class_name(cls) == name))


def _error_classes(name: str) -> list[Any]:
    return _subclasses(BaseException, name)[::-1]


def _stand_in(name: str, bases: list[Any], members: dict[str, Any] | None = None) -> Any:
    module, _, path = name.rpartition(":")
    names = {"__module__": module or "builtins", "__qualname__": path, _STAND_IN: True}
    return type(path.rpartition(".")[2], tuple(bases), names | (members or {}))


def _approximate(name: str, bases: list[str], args: tuple[Any, ...], fields: dict[str, Any], text: str) -> Any:
    found = [cls for base in bases for cls in _error_classes(base) if cls not in (Exception, BaseException)]
    for first in range(len(found)):
        with contextlib.suppress(Exception):  # try without this base
            return _instantiate(_stand_in(name, [*found[first:], StepFailed]), args, fields, text)
    return _instantiate(_stand_in(name, [StepFailed]), args, fields, text)


def _instantiate(cls: Any, args: tuple[Any, ...], fields: dict[str, Any], text: str) -> BaseException:
    def create(cls: Any) -> tuple[BaseException, dict[str, Any]]:
        error = blank(cls, *args) if issubclass(cls, BaseExceptionGroup) else blank(cls)
        vars(BaseException)["args"].__set__(error, args)
        return error, _assign(error, fields)

    error, members = create(cls)
    if message_of(error) != text:  # its __str__ needs something that was not stored
        members |= {"__str__": lambda _: text, "__repr__": Exception.__repr__}
    return create(_stand_in(class_name(cls), [cls], members))[0] if members else error


def _assign(target: Any, fields: dict[str, Any]) -> dict[str, Any]:
    """Bypasses __setattr__ and properties. Returns the fields that are read-only."""
    refused = {}
    for name, value in fields.items():
        member: Any = inspect.getattr_static(type(target), name, None)
        try:
            if type(member) in DESCRIPTORS:
                member.__set__(target, value)
            else:
                vars(target)[name] = value
        except AttributeError, TypeError:
            refused[name] = value
    return refused


def _validation_error(title: str, details: list[dict[str, Any]]) -> BaseException:
    """Pydantic's error is native and has only this constructor."""
    core = sys.modules["pydantic_core"]
    for each in details:
        each["loc"] = tuple(each["loc"])
        if "url" not in each:
            each["type"] = core.PydanticCustomError(each["type"], each["msg"], each.get("ctx"))
    error: BaseException = core.ValidationError.from_exception_data(title, details)
    return error
