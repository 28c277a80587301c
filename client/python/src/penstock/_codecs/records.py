"""Codecs of classes with annotated fields: dataclasses, TypedDicts and NamedTuples."""

from __future__ import annotations

import dataclasses
import functools
import typing
from collections.abc import Mapping
from typing import Any, get_args, get_origin

from penstock._codecs import hazards
from penstock._codecs.base import Codec, Resolver, mismatch, reject, require_same
from penstock._codecs.plain import ANY, MissingType, suggest_type
from penstock._codecs.unions import Nullable
from penstock._codecs.untyped import to_plain
from penstock.errors import PayloadError


def substitute(hint: Any, variables: Mapping[Any, Any]) -> Any:
    """Replaces the type variables in an annotation."""
    if isinstance(hint, typing.TypeVar):
        return variables.get(hint, hint)
    parameters = getattr(hint, "__parameters__", ()) if get_origin(hint) else ()
    return hint[tuple(variables.get(each, each) for each in parameters)] if parameters and variables else hint


def _type_variables(annotation: Any) -> dict[Any, Any]:
    kind = get_origin(annotation) or annotation
    variables = dict(zip(getattr(kind, "__parameters__", ()), get_args(annotation), strict=False))
    for base in getattr(kind, "__orig_bases__", ()):
        if get_origin(base) not in (typing.Generic, typing.Protocol):
            variables = _type_variables(substitute(base, variables)) | variables
    return variables


class _Record(Codec):
    """Fields are resolved at first use, because a class may refer to itself or to a later class."""

    def __init__(self, annotation: Any, resolve: Resolver) -> None:
        self._kind: Any = get_origin(annotation) or annotation
        self._variables = _type_variables(annotation)
        self._resolve = resolve
        self._not_in_init: list[str] = []

    def _declared(self) -> dict[str, bool]:
        """The names of the fields, and whether each is required."""
        raise NotImplementedError

    @functools.cached_property
    def _hints(self) -> dict[str, Any]:
        own = {each.__name__: each for each in (self._kind, *getattr(self._kind, "__type_params__", ()))}
        nested = {name: member for name, member in vars(self._kind).items() if isinstance(member, type)}
        try:
            return typing.get_type_hints(self._kind, localns=nested | own, include_extras=True)
        except NameError as error:
            raise TypeError(f"{self._kind.__qualname__}: {error}; import it outside of `if TYPE_CHECKING`") from None

    @functools.cached_property
    def _fields(self) -> dict[str, Codec]:
        hints, fields = self._hints, {}
        for name in self._declared():
            try:
                codec = self._resolve(substitute(hints.get(name, Any), self._variables))
                fields[name] = Nullable(codec) if name in self._not_in_init and codec is not ANY else codec
            except TypeError as error:
                if name not in self._not_in_init:  # otherwise it is local state, such as a lock
                    raise TypeError(f"{self._kind.__qualname__}.{name}: {error}") from None
        return fields

    @functools.cached_property
    def _required(self) -> frozenset[str]:
        return frozenset(name for name, required in self._declared().items() if required)

    def matches(self, value: Any) -> bool:
        return isinstance(value, self._kind)

    def _check(self, value: Any, place: str) -> None:
        if not isinstance(value, dict):
            mismatch(value, place, f"an object for {self._kind.__name__}")
        if not self._required <= value.keys():
            reject(f"{place}.{min(self._required - value.keys())}", "is missing")

    def _encode_fields(self, value: Any, place: str) -> dict[str, Any]:
        self._check(value, place)
        fields, encoded = self._fields, {}
        for name, item in value.items():
            codec = fields.get(name) or reject(f"{place}.{name}", f"is not a field of {self._kind.__name__}")
            try:
                encoded[name] = item if type(item) is codec.native else codec.encode(item, f"{place}.{name}")
            except MissingType as error:
                raise self._untyped_field(error, name, item) from None
        return encoded

    def _untyped_field(self, error: MissingType, name: str, item: Any) -> PayloadError:
        return error.with_remedy(f"annotate it in {self._kind.__name__}, as in `{name}: {suggest_type(item)}`")

    def _decode_fields(self, value: Any, place: str) -> dict[str, Any]:
        """Unknown fields are dropped. A handler's option decides whether that fails its attempt."""
        if isinstance(value, dict) and not value.keys() <= self._fields.keys():
            hazards.note_dropped(self._kind.__name__, value.keys() - self._fields.keys())
        self._check(value, place)
        return {
            name: value[name] if type(value[name]) is codec.native else codec.decode(value[name], f"{place}.{name}")
            for name, codec in self._fields.items()
            if name in value
        }


class TypedDictionary(_Record):
    def _declared(self) -> dict[str, bool]:
        # __required_keys__ overlooks Required and NotRequired in string annotations.
        marks: dict[Any, bool] = {typing.Required: True, typing.NotRequired: False}
        required = self._kind.__required_keys__
        return {name: marks.get(get_origin(hint), name in required) for name, hint in self._hints.items()}

    def matches(self, value: Any) -> bool:
        return isinstance(value, dict)

    encode = _Record._encode_fields
    decode = _Record._decode_fields


class NamedTuple(_Record):
    """Written as an array, and read from an array or an object."""

    needs_type = True

    def _declared(self) -> dict[str, bool]:
        return {name: name not in self._kind._field_defaults for name in self._kind._fields}

    def _by_name(self, value: Any) -> Any:
        fits = isinstance(value, list | tuple) and len(value) <= len(self._fields)
        return dict(zip(self._fields, value, strict=False)) if fits else value

    def encode(self, value: Any, place: str) -> Any:
        encoded = self._encode_fields(self._by_name(value), place)
        return encoded if isinstance(value, dict) else list(encoded.values())

    def decode(self, value: Any, place: str) -> Any:
        return self._kind(**self._decode_fields(self._by_name(value), place))


class Dataclass(_Record):
    needs_type = True

    def __init__(self, annotation: Any, resolve: Resolver) -> None:
        super().__init__(annotation, resolve)
        kind = self._kind
        self._not_in_init = [field.name for field in dataclasses.fields(kind) if not field.init]
        generated = hasattr(kind.__init__, "__code__") and kind.__init__.__code__.co_filename == "<string>"
        has_init_vars = len(kind.__dataclass_fields__) > len(dataclasses.fields(kind))
        self._init_may_alter = hasattr(kind, "__post_init__") or self._not_in_init or has_init_vars or not generated

    def _declared(self) -> dict[str, bool]:
        return {
            field.name: field.init and field.default is field.default_factory is dataclasses.MISSING
            for field in dataclasses.fields(self._kind)
        }

    def encode(self, value: Any, place: str) -> Any:
        if type(value) is not self._kind:
            if self.matches(value):
                name = type(value).__name__
                reject(place, f"{name} would arrive as its base class {self._kind.__name__}; add it to the annotation")
            encoded = self._encode_fields(value, place)
            self.decode(to_plain(encoded, place), place)
            return encoded
        encoded = self._encode_instance(value, place)
        if self._init_may_alter:
            sent = to_plain(encoded, place)
            received = to_plain(self._encode_instance(self.decode(sent, place), place), place)
            require_same(sent, received, place, "the constructor must keep the values that it is given")
        return encoded

    def _encode_instance(self, value: Any, place: str) -> dict[str, Any]:
        encoded = {}
        for name, codec in self._fields.items():
            item = getattr(value, name, dataclasses.MISSING)
            if type(item) is codec.native:
                encoded[name] = item
            elif item is not dataclasses.MISSING:
                restored = codec is not ANY or name not in self._not_in_init
                try:
                    encoded[name] = codec.encode(item, f"{place}.{name}") if restored else item
                except MissingType as error:
                    raise self._untyped_field(error, name, item) from None
        return encoded

    def decode(self, value: Any, place: str) -> Any:
        fields = self._decode_fields(value, place)
        later = [(name, fields.pop(name)) for name in self._not_in_init if name in fields] if self._not_in_init else ()
        try:
            made = self._kind(**fields)
        except (TypeError, ValueError) as error:
            reject(place, f"cannot construct {self._kind.__name__} from its fields: {error}")
        for name, item in later:
            if self._fields[name] is not ANY:
                object.__setattr__(made, name, item)
        return made
