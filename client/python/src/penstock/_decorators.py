"""Finds the parameters that the callers of a decorated function see.

`inspect.signature` reports those of the innermost function, but a wrapper may supply some of them or add its own. Most
wrappers take `*args, **kwargs`, so only their source shows that. Where it shows nothing, the call passes through unchanged.
"""

from __future__ import annotations

import ast
import functools
import inspect
import sys
import types
from collections.abc import Callable
from dataclasses import dataclass, field
from inspect import Parameter
from keyword import iskeyword
from tokenize import TokenError
from typing import Any

if sys.version_info >= (3, 14):
    from annotationlib import Format

    signature_of = functools.partial(inspect.signature, annotation_format=Format.FORWARDREF)
else:
    signature_of = inspect.signature

POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)


@dataclass
class CallShape:
    parameters: list[Parameter]
    decorated: bool = False
    takes_args: bool = True
    """False if a wrapper takes only `**kwargs`."""
    takes_kwargs: bool = True
    """False if a wrapper takes only `*args`."""
    reads_args: bool = False
    """Whether a wrapper may do more with `*args` than pass it on."""
    reads_kwargs: bool = False
    namespaces: dict[str, dict[str, Any]] = field(default_factory=dict)
    """The parameters that a wrapper declares or supplies, each with further globals for its annotation."""
    supplied: set[str] = field(default_factory=set)
    """The keywords that a wrapper may pass itself."""

    @property
    def needs_keywords(self) -> bool:
        """Whether the wrappers would reject or overlook positional arguments."""
        return not self.takes_args or (self.reads_kwargs and not self.reads_args)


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
        _Wrapper(function, wrapped, None).apply(shape)
    elif type(call := inspect.getattr_static(type(function), "__call__")) is types.FunctionType:
        _Wrapper(call, wrapped, function).apply(shape)
    else:
        shape.reads_args = True
    return shape


class _Wrapper:
    """One layer of decoration: a function, or the `__call__` method of `instance`."""

    def __init__(self, function: types.FunctionType, wrapped: Callable[..., Any], instance: object) -> None:
        # A bare copy lacks the signature and annotations that functools.wraps has copied.
        bare = types.FunctionType(function.__code__, {}, None, function.__defaults__, function.__closure__)
        bare.__kwdefaults__ = function.__kwdefaults__
        parameters = list(inspect.signature(bare).parameters.values())
        variables = dict(zip(function.__code__.co_freevars, map(_content, function.__closure__ or ()), strict=True))
        if instance is not None and parameters and parameters[0].kind in POSITIONAL:
            owner = parameters.pop(0).name
            variables |= {f"{owner}.{name}": value for name, value in getattr(instance, "__dict__", {}).items()}
        callees = {name for name, value in variables.items() if value is wrapped}
        self._named = [each for each in parameters if each.kind not in _VARIADIC]
        self._args, self._kwargs = (next((p.name for p in parameters if p.kind is kind), "") for kind in _VARIADIC)
        self._globals = function.__globals__
        self._nodes = _parse(function.__code__)
        self._calls = [node for node in self._nodes if isinstance(node, ast.Call) and ast.unparse(node.func) in callees]

    def apply(self, shape: CallShape) -> None:
        """Turns the shape of the wrapped function into that of the wrapper."""
        own = {each.name: self._annotate(each, shape) for each in self._named}
        supplied, consumed = self._keywords()
        shape.supplied |= supplied - own.keys()
        rest = self._passed_through(shape.parameters)
        for name in sorted(consumed - {each.name for each in rest}):
            rest.append(Parameter(name, Parameter.KEYWORD_ONLY, default=...))
        for each in rest:
            if each.name in supplied and each.kind not in _VARIADIC:
                shape.namespaces.setdefault(each.name, {})
                own.setdefault(each.name, each.replace(default=...) if each.default is each.empty else each)
            else:
                own.setdefault(each.name, each)
        shape.parameters = sorted(own.values(), key=lambda each: each.kind)
        shape.takes_args = shape.takes_args if self._args else not self._kwargs
        shape.takes_kwargs = shape.takes_kwargs if self._kwargs else not self._args
        passed_on = [
            call.args[-1].value for call in self._calls if call.args and isinstance(call.args[-1], ast.Starred)
        ]
        passed_on += [keyword.value for call in self._calls for keyword in call.keywords if keyword.arg is None]
        read = {node.id for node in self._nodes if isinstance(node, ast.Name) and node not in passed_on}
        shape.reads_args |= self._args in read or not self._calls or not shape.takes_kwargs
        shape.reads_kwargs |= self._kwargs in read

    def _passed_through(self, inner: list[Parameter]) -> list[Parameter]:
        """The wrapped function's parameters that `*args` and `**kwargs` can reach."""
        if not (self._args or self._kwargs):
            return []
        # A wrapper that unpacks `args` and passes the parts on supplies nothing.
        calls = [call for call in self._calls if not self._args or f"*{self._args}" in map(ast.unparse, call.args)]
        taken = sum(each.kind in POSITIONAL for each in self._named)
        before, after = min(map(_around_star, calls), default=(taken, 0))
        if self._assigns(self._args):
            before, after = taken, 0
        positional = [each for each in inner if each.kind in POSITIONAL]
        required = [each for each in positional if each.default is each.empty]
        filled = {each.name for each in positional[:before] + required[::-1][:after]}
        return [each for each in inner if each.name not in filled]

    def _annotate(self, parameter: Parameter, shape: CallShape) -> Parameter:
        """Takes the annotation of the parameter that receives it, else the wrapper's own, else that of a namesake."""
        name, inner = parameter.name, {each.name: each.annotation for each in shape.parameters}
        annotation = inner.get(self._receiver(name, list(inner)), parameter.empty)
        own = next((node.annotation for node in self._nodes if isinstance(node, ast.arg) and node.arg == name), None)
        if annotation is parameter.empty and own is not None and self._calls:
            annotation, shape.namespaces[name] = ast.unparse(own), self._globals
        if annotation is parameter.empty:
            annotation = inner.get(name, parameter.empty)
        if name not in inner:
            shape.namespaces.setdefault(name, {})
        return parameter.replace(annotation=annotation)

    def _receiver(self, name: str, inner: list[str]) -> str:
        """The wrapped function's parameter to which the wrapper passes its variable unchanged, or an empty string."""
        if self._assigns(name):
            return ""
        if not self._calls and name not in inner:
            positional = [each.name for each in self._named if each.kind in POSITIONAL]
            return dict(zip(positional, inner, strict=False)).get(name, "")
        for call in self._calls:
            leading = zip(inner, call.args[: _around_star(call)[0]], strict=False)
            for target, value in [*leading, *((keyword.arg or "", keyword.value) for keyword in call.keywords)]:
                if ast.unparse(value) == name:
                    return target
        return ""

    def _assigns(self, name: str) -> bool:
        return any(isinstance(n, ast.Name) and n.id == name and isinstance(n.ctx, ast.Store) for n in self._nodes)

    def _keywords(self) -> tuple[set[str], set[str]]:
        """The keywords that the wrapper may supply, and those that it removes from `**kwargs`."""
        supplied = {keyword.arg for call in self._calls for keyword in call.keywords if keyword.arg}
        consumed = set()
        for node in self._nodes:
            match node:
                case ast.Subscript(ast.Name(self._kwargs), ast.Constant(str(name)), ast.Store()):
                    supplied.add(name)
                case ast.Call(ast.Attribute(ast.Name(self._kwargs), "setdefault"), [ast.Constant(str(name)), *_]):
                    supplied.add(name)
                case ast.Call(ast.Attribute(ast.Name(self._kwargs), "update"), _, keywords):
                    supplied.update(keyword.arg for keyword in keywords if keyword.arg)
                case ast.Call(ast.Attribute(ast.Name(self._kwargs), "pop"), [ast.Constant(str(name)), *_]):
                    consumed.add(name)
        return supplied, {name for name in consumed if name.isidentifier() and not iskeyword(name)}


def _around_star(call: ast.Call) -> tuple[int, int]:
    """The numbers of positional arguments before and after `*args`."""
    stars = [index for index, each in enumerate(call.args) if isinstance(each, ast.Starred)]
    return (stars[0], len(call.args) - stars[-1] - 1) if stars else (len(call.args), 0)


def _content(cell: types.CellType) -> object:
    try:
        return cell.cell_contents
    except ValueError:  # the variable is not assigned yet
        return None


def _parse(code: types.CodeType) -> list[ast.AST]:
    """All syntax nodes of a function, or none if its source is unavailable."""
    try:
        source = inspect.getsource(code)
        return list(ast.walk(ast.parse(f"if True:\n{source}" if source[:1].isspace() else source)))
    except (OSError, SyntaxError, TokenError):
        return []
