"""Finds the parameters that the callers of a decorated function see.

`inspect.signature` reports those of the innermost function, but a wrapper may declare its own. A wrapper's `*args` and
`**kwargs` count as passed through unchanged, unless it sets `__signature__`.
"""

from __future__ import annotations

import functools
import inspect
import types
from annotationlib import Format
from dataclasses import dataclass
from inspect import Parameter
from typing import Any

signature_of = functools.partial(inspect.signature, annotation_format=Format.FORWARDREF)

POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
DECORATOR_NOTE = (
    "If a decorator supplies or adds parameters, set its wrapper's __signature__ to those that callers pass."
)
_VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


@dataclass
class CallShape:
    parameters: list[Parameter]
    decorated: bool = False
    takes_args: bool = True
    """False if a wrapper takes only `**kwargs`."""
    takes_kwargs: bool = True
    """False if a wrapper takes only `*args`."""


def call_shape(function: Any) -> CallShape:
    if isinstance(function, types.MethodType) and hasattr(function, "__wrapped__"):
        shape = call_shape(function.__func__)
        del shape.parameters[:1]
        return shape
    wrapped, declared = getattr(function, "__wrapped__", None), getattr(function, "__signature__", None)
    # functools.wraps copies __signature__, so only a different one describes this wrapper.
    is_declared = declared is not None and declared is not getattr(wrapped, "__signature__", None)
    if wrapped is None or is_declared:
        inner = function.func if isinstance(function, functools.partial) else type(function).__call__
        decorated = hasattr(inner, "__wrapped__") or (is_declared and not isinstance(function, type))
        return CallShape(list(signature_of(function).parameters.values()), decorated)
    shape = call_shape(wrapped)
    shape.decorated = True
    # Not isinstance, because proxies claim the class of what they wrap.
    if type(function) is types.FunctionType:
        _wrap(shape, _own_parameters(function))
    elif type(call := inspect.getattr_static(type(function), "__call__")) is types.FunctionType:
        _wrap(shape, _own_parameters(call)[1:])
    return shape


def _own_parameters(function: types.FunctionType) -> list[Parameter]:
    """A bare copy lacks the signature and annotations that functools.wraps has copied."""
    bare = types.FunctionType(function.__code__, {}, None, function.__defaults__, function.__closure__)
    bare.__kwdefaults__ = function.__kwdefaults__
    return list(inspect.signature(bare).parameters.values())


def _wrap(shape: CallShape, parameters: list[Parameter]) -> None:
    """Turns the shape of a function into that of its wrapper, whose parameters get the annotations of their namesakes."""
    inner = {each.name: each.annotation for each in shape.parameters}
    own = {
        each.name: each.replace(annotation=inner.get(each.name, each.empty))
        for each in parameters
        if each.kind not in _VARIADIC
    }
    has_args, has_kwargs = (any(each.kind is kind for each in parameters) for kind in _VARIADIC)
    if has_args or has_kwargs:
        taken = sum(each.kind in POSITIONAL for each in own.values())
        for index, each in enumerate(shape.parameters):
            if index >= taken or each.kind not in POSITIONAL:
                own.setdefault(each.name, each)
    shape.parameters = sorted(own.values(), key=lambda each: each.kind)
    shape.takes_args = shape.takes_args if has_args else not has_kwargs
    shape.takes_kwargs = shape.takes_kwargs if has_kwargs else not has_args
