"""Maps the parameters and the return value of a function to payloads and results."""

from __future__ import annotations

import contextlib
import copy
import functools
import inspect
import types
import typing
from collections.abc import Callable, Coroutine
from typing import Any

from google.protobuf.message import Message

from penstock import _payload
from penstock._codecs import hazards, hints
from penstock._codecs.base import Codec, equal, reject
from penstock._codecs.plain import ANY, MissingType, is_plain, suggest_type
from penstock._codecs.resolve import codec_for, codec_or_any
from penstock._codecs.unions import Nullable
from penstock._codecs.untyped import dumps
from penstock._context import Context
from penstock._handlers.decorators import DECORATOR_NOTE, POSITIONAL, CallShape, call_shape, signature_of
from penstock._names import nearest
from penstock._options import OPTION_NAMES
from penstock._outcome import Result
from penstock.errors import PayloadError

if typing.TYPE_CHECKING:
    from penstock._handlers.periodic import Declaration

_EMPTY = inspect.Parameter.empty
_UNTYPED = (_EMPTY, Any, "Any")
_STRING = codec_for(str)
# These are understood even if they are imported only under TYPE_CHECKING.
_OWN_NAMES = {"Context": Context, "penstock": types.SimpleNamespace(Context=Context)}


class ReturnType:
    """Encodes and decodes the results of any callable by its return annotation."""

    _REMEDY = "give the step a function with a return annotation, as in `def load() -> {}`"
    _decodes_results = True

    def __init__(self, function: Callable[..., Any], *, batch: bool = False) -> None:
        self._name = getattr(function, "__qualname__", repr(function))
        self._definition = _definition_of(function)
        self._batch = batch
        try:
            self._returns = signature_of(function).return_annotation
        except ValueError:  # a built-in function without a signature
            self._returns = _EMPTY
        if isinstance(function, type):
            self._returns = function

    def _evaluate(self, annotation: Any, *, extras: bool = False) -> Any:
        if annotation is _EMPTY:
            return Any
        names = _OWN_NAMES | getattr(self._definition, "__globals__", {})
        variables = {each.__name__: each for each in getattr(self._definition, "__type_params__", ())}
        holder = types.SimpleNamespace(__annotations__={"value": annotation})
        return typing.get_type_hints(holder, names, variables, include_extras=extras)["value"]

    def _item(self, hint: Any) -> Any:
        return (typing.get_args(hint) or (Any,))[0] if self._batch else hint

    def _result_hint(self) -> Any:
        """The annotation of the values that are encoded. One that is unavailable at run time counts as Any."""
        try:
            hint = self._evaluate(self._returns)
        except NameError, AttributeError, TypeError:
            return Any
        while hasattr(kind := typing.get_origin(hint) or hint, "__await__") and isinstance(kind, type):
            hint = (typing.get_args(hint) or (Any,))[-1 if kind is Coroutine else 0]
        if self._batch:
            hint = self._item(_without(hint, type(None)))
        return _without(hint, Result, BaseException)

    @functools.cached_property
    def result(self) -> Any:
        """How to decode the result. An unsupported return type counts as Any."""
        hint = self._result_hint()
        try:
            return hint if _payload.is_read_directly(hint) else codec_for(hint)
        except TypeError:
            return Any

    def check_result(self) -> None:
        """Raises PayloadError if the annotation shows that every result would be rejected."""
        hint = Any if self._returns is _EMPTY else self._result_hint()
        try:
            if not _payload.is_read_directly(hint):
                hints.check_result(hint)
        except TypeError as error:
            raise PayloadError(f"{self._name}: its return type: {error}", field="result") from None

    def encode_result(self, value: Any) -> tuple[bytes, str]:
        """Returns the data and its content type. Raises PayloadError if the value would not come back unchanged."""
        wanted = self.result
        try:
            if not isinstance(value, _payload.BINARY):
                codec = wanted if isinstance(wanted, Codec) else _STRING if wanted is str else ANY
                data = dumps(codec.encode(value, "result"), "result")
                if codec is ANY and wanted is not Any and wanted is not ANY:
                    _check_binary_result(data, wanted)
                return data, _payload.JSON
            if isinstance(wanted, Codec) and value == b"":  # empty data would be read as None
                return dumps(wanted.encode(value, "result"), "result"), _payload.JSON
            if isinstance(value, Message) and self._returns in _UNTYPED and self._decodes_results:
                raise MissingType("result: without a type, a Protobuf message would become bytes", field="result")
            return _payload.encode(value, "result")
        except MissingType as error:
            remedy = self._REMEDY.format(suggest_type(value))
            if wanted is Any and self._returns not in _UNTYPED:
                remedy += ", with a supported type that is imported outside of `if TYPE_CHECKING`"
            raise error.with_remedy(remedy) from None
        except PayloadError as error:
            raise PayloadError(_without_values(error), field=error.field) from None
        except TypeError as error:  # a nested annotation is not supported
            reject("result", str(error))
        except RecursionError:
            reject("result", "it contains itself or is nested too deeply")


class Signature(ReturnType):
    _REMEDY = "annotate the return type of the handler, as in `-> {}`"

    def __init__(self, function: Callable[..., Any], *, fields: bool, batch: bool = False) -> None:
        """With `fields`, the parameters are the fields of a JSON object. Otherwise one parameter is the whole payload."""
        super().__init__(function, batch=batch)
        self.fields = self._decodes_results = fields
        self.periodic: list[Declaration] = []
        self.is_async = inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(type(function).__call__)
        if inspect.isasyncgenfunction(function) or (inspect.isgeneratorfunction(function) and not batch):
            raise TypeError(f"{self._name}: a generator cannot be a handler; return a list, or call context.emit")
        self._shape = call_shape(function) if fields else CallShape(list(signature_of(function).parameters.values()))
        self.decorated = self._shape.decorated
        parameters = [self._resolve_wrapper_annotation(each) for each in self._shape.parameters]
        first = self._hint(parameters[0]) if parameters else None
        self.wants_context = first is Context or (batch and typing.get_args(first) == (Context,))
        self.parameters = parameters[self.wants_context :]
        # A wrapper's optional parameter may precede required ones.
        self._call = inspect.Signature(self.parameters, __validate_parameters__=False)
        self._codecs: dict[str, Codec] = {}
        self._other_fields: Codec | None = None  # the codec of **kwargs
        self._required = {
            each.name for each in self.parameters if each.default is _EMPTY and each.kind is not each.VAR_KEYWORD
        }
        self.payload: Any = Any
        if fields:
            self._resolve_fields()
        elif self.parameters:
            self._resolve_payload()
        self.check_result()

    def _resolve_wrapper_annotation(self, parameter: inspect.Parameter) -> inspect.Parameter:
        """A decorator may supply an optional parameter, such as a database session, whose type no payload can hold."""
        if not self.decorated or parameter.default is _EMPTY:
            return parameter
        try:
            hint = self._evaluate(parameter.annotation, extras=True)
            if hint is not Context:
                codec_for(hint)
        except NameError, AttributeError, TypeError:
            hint = Any
        return parameter.replace(annotation=hint)

    def _hint(self, parameter: inspect.Parameter) -> Any:
        try:
            return self._evaluate(parameter.annotation)
        except NameError as error:
            raise TypeError(
                f"{self._name}: {parameter.name}: cannot read its annotation: {error}. Decoding needs the type at run "
                "time: define or import it at module level, before the function and outside of `if TYPE_CHECKING`"
            ) from None

    def _codec(self, name: str, hint: Any) -> Codec:
        try:
            return codec_for(hint)
        except TypeError as error:
            note = f". {DECORATOR_NOTE}" if self.decorated else ""
            raise TypeError(f"{self._name}: {name}: {error}{note}") from None

    def _check_validators(self, parameter: inspect.Parameter) -> None:
        self._hint(parameter)  # raises if the annotation is unavailable
        try:
            hints.check_validators(self._evaluate(parameter.annotation, extras=True))
        except TypeError as error:
            raise TypeError(f"{self._name}: {parameter.name}: {error}") from None

    def _resolve_fields(self) -> None:
        for each in self.parameters:
            self._check_validators(each)
            if each.kind in (each.VAR_POSITIONAL, each.POSITIONAL_ONLY):
                raise TypeError(
                    f"{self._name}: {each.name!r} has no name in the payload; make it an ordinary parameter"
                )
            if each.kind is each.VAR_KEYWORD:
                self._other_fields = codec_or_any(self._hint(each))
            elif self._hint(each) is Context:
                raise TypeError(f"{self._name}: {each.name}: a penstock.Context must be the first parameter")
            else:
                codec = self._codec(each.name, self._evaluate(each.annotation, extras=True))
                self._codecs[each.name] = Nullable(codec) if each.default is None and not codec.matches(None) else codec

    def _resolve_payload(self) -> None:
        first, *others = self.parameters
        if any(each.default is _EMPTY for each in others):
            raise TypeError(
                f"{self._name}: a handler must take one parameter, the payload, optionally preceded by a penstock.Context"
            )
        self._check_validators(first)
        hint = self._item(self._hint(first))
        self.payload = hint if _payload.is_read_directly(hint) else self._codec(first.name, hint)

    def write(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        """Returns the payload for a call of the function."""
        return self.encode(self.bind(args, kwargs))

    def bind(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        """Returns the arguments by name."""
        codecs = self._codecs
        payload = dict(zip(codecs, args))  # noqa: B905 - `strict` doubles the cost, and the lengths may differ
        if kwargs or len(args) != len(codecs):
            self._check_call(args, kwargs)
            payload.update(kwargs)
        return payload

    def encode(self, payload: dict[str, Any]) -> dict[str, Any]:
        """Converts named arguments in place."""
        codecs = self._codecs
        for name, value in payload.items():
            codec = codecs.get(name, self._other_fields)
            if codec is not None and type(value) is not codec.native:
                try:
                    payload[name] = codec.encode(value, f"payload.{name}")
                except MissingType as error:
                    remedy = f"annotate it in {self._name}, as in `{name}: {suggest_type(value)}`"
                    raise error.with_remedy(remedy) from None
                except PayloadError:
                    raise
                except TypeError as error:  # a nested annotation is not supported
                    reject(f"payload.{name}", str(error))
                except RecursionError:
                    reject(f"payload.{name}", "it contains itself or is nested too deeply")
        return payload

    def check_untyped(self, payload: dict[str, Any]) -> None:
        """For an enqueue by name. Raises PayloadError if a value would change because its place has no type."""
        if self.fields:
            parts = [
                (name, f"payload.{name}", self._codecs.get(name, self._other_fields), payload[name]) for name in payload
            ]
        else:
            whole = ANY if self.payload is Any else self.payload
            parts = [(each.name, "payload", whole, payload) for each in self.parameters[:1]]
        for name, place, codec, value in parts:
            try:
                if isinstance(codec, Codec) and not is_plain(value):
                    codec.encode(value, place)
            except MissingType as error:
                suggestion = f"list[{suggest_type(value)}]" if self._batch else suggest_type(value)
                raise error.with_remedy(f"annotate it in {self._name}, as in `{name}: {suggestion}`") from None
            except PayloadError, TypeError, RecursionError:
                continue  # the caller may pass the JSON form of a typed value, which the worker decodes

    def is_untyped(self, name: str) -> bool:
        return self._codecs.get(name, self._other_fields) is ANY

    def write_cached(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        return self.with_defaults(self.write(args, kwargs))

    def with_defaults(self, payload: dict[str, Any]) -> dict[str, Any]:
        """Gives an omitted argument and its explicit default the same payload, and therefore the same cache key."""
        payload = dict(payload)
        for name, (default, arrives_intact) in self._defaults.items():
            if arrives_intact:
                payload.setdefault(name, copy.deepcopy(default))  # middleware may change it
            elif name in payload and dumps(payload[name], "payload") == dumps(default, "payload"):
                del payload[name]  # such as a tuple, which would arrive as a list
        return payload

    @functools.cached_property
    def _defaults(self) -> dict[str, tuple[Any, bool]]:
        """The JSON form of each default that a caller can also pass, and whether it decodes to that default."""
        defaults = {}
        for each in self.parameters:
            if each.default is not _EMPTY:
                with contextlib.suppress(PayloadError):  # a sentinel object or infinity has no JSON form
                    plain = _payload.copy_json(self.encode({each.name: each.default})[each.name], cached=True)
                    received = self._codecs[each.name].decode(plain, "payload")
                    intact = type(received) is type(each.default) and equal(received, each.default)
                    # A decorator may supply the argument only if it is absent.
                    defaults[each.name] = plain, intact and not (self.decorated and plain is None)
        return defaults

    def _check_call(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        for name in kwargs if self._other_fields is None else ():
            if name not in self._codecs:
                parameter, option = nearest(name, self._codecs), nearest(name, OPTION_NAMES | {"queue"})
                hint = repr(parameter) if parameter else option and f".options({option}=...)"
                problem = f"{self._name}() got an unexpected keyword argument {name!r}"
                note = f". {DECORATOR_NOTE}" if self.decorated else ""
                raise TypeError(f"{problem}; did you mean {hint}?" if hint else problem + note)
        try:
            self._call.bind(*args, **kwargs)
        except TypeError as error:
            if self.decorated:
                error.add_note(DECORATOR_NOTE)
            raise

    def take_positional(self, arguments: dict[str, Any], count: int) -> tuple[Any, ...]:
        """Removes and returns the first `count` arguments, by the current order of the parameters."""
        if not self._shape.takes_args:
            return ()
        taken = []
        for each in self.parameters[: count if self._shape.takes_kwargs else None]:
            if each.kind not in POSITIONAL or each.name not in arguments:
                break
            taken.append(arguments.pop(each.name))
        return tuple(taken)

    def read(self, data: bytes, content_type: str) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Returns the positional and keyword arguments. Raises PayloadError if the payload does not match."""
        if not self.fields:
            return (self._read_payload(data, content_type),) if self.parameters else (), {}
        _payload.reject_binary_encoding(data, content_type, "payload")
        value = _payload.decode_json(data) if data else None
        if not isinstance(value, dict):
            value = {} if value is None else reject("payload", "must be an object with the handler's parameters")
        if not self._required <= value.keys():
            if self._other_fields is None:  # a parameter may have been renamed
                hazards.note_dropped("payload", value.keys() - self._codecs.keys())
            reject(f"payload.{min(self._required - value.keys())}", "is missing")
        arguments = {}
        for name, item in value.items():
            codec = self._codecs.get(name, self._other_fields)
            if codec is not None:
                arguments[name] = item if type(item) is codec.native else codec.decode(item, f"payload.{name}")
            else:
                hazards.note_dropped("payload", [name])
        return (), arguments

    def _read_payload(self, data: bytes, content_type: str) -> Any:
        try:
            return _payload.decode(data, content_type, self.payload)
        except PayloadError:
            if b"".join(data.split()) not in (b"", b"null", b"{}"):
                raise
            # All three mean "no arguments", so a handler that accepts one of them accepts all.
            if self.parameters[0].default is not _EMPTY and not self._batch:
                return self.parameters[0].default
            for equivalent in (b"", b"{}"):
                with contextlib.suppress(PayloadError):
                    return _payload.decode(equivalent, _payload.JSON, self.payload)
            raise


def _without(hint: Any, *kinds: type) -> Any:
    """Removes the subclasses of `kinds` from a union. Any remains if nothing else does."""
    members = typing.get_args(hint) if typing.get_origin(hint) is typing.Union else (hint,)
    kept = tuple(each for each in members if not (isinstance(each, type) and issubclass(each, kinds)))
    return hint if kept == members else typing.Union[kept] if kept else Any  # noqa: UP007 - built at run time


def _check_binary_result(data: bytes, wanted: type) -> None:
    """JSON may stand for a Protobuf message, but not for bytes."""
    if wanted is bytes:
        reject("result", "must be bytes; correct the value or the return annotation")
    _payload.decode(data, _payload.JSON, wanted, "result")


def _without_values(error: PayloadError) -> str:
    """A task's error is logged, and visible to callers who may not read its result."""
    message, got, _ = str(error).partition(", got ")
    if got:
        return f"{message}; correct the value or the return annotation"
    if " would arrive as " in message:
        return f"{error.field}: it would not come back unchanged; {message.rpartition('; ')[2]}"
    return message


def _definition_of(function: Any) -> Any:
    """The plain function whose module defines the names in the annotations."""
    function = inspect.unwrap(function)
    if isinstance(function, functools.partial):
        return _definition_of(function.func)
    return function if inspect.isroutine(function) else inspect.unwrap(type(function).__call__)
