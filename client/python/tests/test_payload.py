"""Payloads and results: what goes in comes out, or an error names the place."""

from __future__ import annotations

import datetime
import decimal
import enum
import json
import uuid
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, NamedTuple, TypedDict

import pytest
from google.protobuf import wrappers_pb2

from penstock import _payload as payload
from penstock.errors import PayloadError

MEDIA_TYPES = json.loads((Path(__file__).parents[3] / "tests/languages/payloads/media_types.json").read_text())


class Colour(enum.Enum):
    RED = "red"
    BLUE = "blue"


@dataclass
class Item:
    name: str
    price: decimal.Decimal
    colour: Colour = Colour.RED


@dataclass
class Order:
    id: uuid.UUID
    due: datetime.date
    made: datetime.datetime
    items: list[Item]
    wait: datetime.timedelta = datetime.timedelta(0)
    notes: dict[int, str] = field(default_factory=dict)
    parent: Order | None = None


class Point(NamedTuple):
    x: float
    y: float = 0.0


class Options(TypedDict, total=False):
    size: int


ORDER = Order(
    id=uuid.UUID(int=7),
    due=datetime.date(2026, 2, 28),
    made=datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC),
    items=[Item("größer", decimal.Decimal("12.50"), Colour.BLUE)],
    wait=datetime.timedelta(hours=1.5),
    notes={1: "東京"},
)


def test_dataclasses_come_back_with_all_that_is_in_them() -> None:
    order = Order(**{**vars(ORDER), "parent": ORDER})
    data, content_type = payload.encode(order)
    assert content_type == "application/json"
    assert payload.decode(data, content_type, Order) == order


@pytest.mark.parametrize(
    ("value", "wanted"),
    [
        ("hello", str),
        (3, int),
        (3, float),
        (None, str | None),
        ([1, 2], list[int]),
        ([1, "a"], tuple[int, str]),
        ({"a": [True]}, dict[str, list[bool]]),
        ("b", Literal["a", "b"]),
        ({"size": 3}, Options),
        ([{"x": 1}], Any),
    ],
)
def test_values_of_json_come_back_as_they_are(value: Any, wanted: Any) -> None:
    data, content_type = payload.encode(value)
    assert payload.decode(data, content_type, wanted) == (tuple(value) if wanted == tuple[int, str] else value)


def test_named_tuples_are_read_from_objects() -> None:
    assert payload.decode(b' {"x": 1} ', payload.JSON, Point) == Point(1.0)


def test_bytes_and_messages_stay_what_they_are() -> None:
    assert payload.encode(memoryview(b"\x00\xff")) == (b"\x00\xff", "application/octet-stream")
    message = wrappers_pb2.StringValue(value="hello")
    data, content_type = payload.encode(message)
    assert content_type == "application/x-protobuf"
    assert payload.decode(data, content_type, wrappers_pb2.StringValue) == message
    assert payload.decode(data, content_type) == data


@pytest.mark.parametrize(
    ("value", "place", "problem"),
    [
        ({"a": [1, {"b": b"x"}]}, "payload.a[1].b", "Base64"),
        ({"a": float("nan")}, "payload.a", "no nan"),
        ([float("inf")], "payload[0]", "no inf"),
        ({(1, 2): 3}, "payload", "key (1, 2)"),
        ({"a": object()}, "payload.a", "dataclass"),
        ({"a": "\ud800"}, "payload.a", "surrogate"),
        ({"a": wrappers_pb2.StringValue()}, "payload.a", "MessageToDict"),
        (Item("x", decimal.Decimal(1), {"colour": object()}), "payload.colour.colour", "dataclass"),  # type: ignore[arg-type]
    ],
)
def test_an_error_names_the_place_of_what_cannot_be_written(value: Any, place: str, problem: str) -> None:
    with pytest.raises(PayloadError, match="payload") as raised:
        payload.encode(value)
    assert raised.value.field == place
    assert problem in str(raised.value)


def test_a_value_that_contains_itself_is_refused() -> None:
    value: list[Any] = []
    value.append(value)
    with pytest.raises(PayloadError, match="contains itself"):
        payload.encode(value)


@pytest.mark.parametrize(
    ("data", "wanted", "message"),
    [
        (b'{"name": "x"}', Item, "payload.price: is missing"),
        (b'{"name": 3, "price": 1}', Item, "payload.name: must be a string, got int 3"),
        (b'{"name": "x", "price": 1, "colour": "green"}', Item, "payload.colour: must be one of 'red', 'blue'"),
        (b"[1, null]", list[int], r"payload\[1\]: must be an integer, got null"),
        (b"true", int, "payload: must be an integer, got bool True"),
        (b"[1, 2", Any, "payload is not JSON"),
        (b"\xff", dict, "payload is not JSON"),
        (b"\xff\xff", wrappers_pb2.StringValue, "payload is not a google.protobuf.StringValue"),
    ],
)
def test_an_error_names_the_place_of_what_does_not_fit(data: bytes, wanted: Any, message: str) -> None:
    with pytest.raises(PayloadError, match=message):
        payload.decode(data, payload.JSON, wanted)


@dataclass
class Ordered:
    order: int


@dataclass
class Refunded:
    order: int
    cents: int


@pytest.mark.parametrize("value", [Ordered(1), Refunded(1, 250)])
def test_of_several_dataclasses_the_one_is_taken_that_loses_no_field(value: Any) -> None:
    assert payload.decode(*payload.encode(value), Ordered | Refunded) == value


@pytest.mark.parametrize("content_type", MEDIA_TYPES["json"])
def test_json_is_known_by_its_other_names(content_type: str) -> None:
    assert payload.decode(b'{"to": "ada"}', content_type) == {"to": "ada"}
    assert payload.decode(b'"ada"', content_type, str) == "ada"


@pytest.mark.parametrize("content_type", MEDIA_TYPES["other"])
def test_other_content_types_are_not_parsed(content_type: str) -> None:
    assert payload.decode(b'"ada"', content_type, str) == '"ada"'


@pytest.mark.parametrize("content_type", MEDIA_TYPES["json"])
def test_invalid_json_is_rejected_under_each_name(content_type: str) -> None:
    with pytest.raises(PayloadError, match="not JSON"):
        payload.decode(b"{", content_type)


def test_bytes_that_are_no_text_do_not_fit_a_str() -> None:
    with pytest.raises(PayloadError, match="payload is not valid UTF-8"):
        payload.decode(b"\xff", "", str)


type Tree = Ordered | list[Tree]


def test_a_type_alias_is_what_it_stands_for() -> None:
    tree = [Ordered(1), [Ordered(2)]]
    assert payload.decode(*payload.encode(tree), Tree) == tree


@pytest.mark.parametrize(("key", "text"), [(1, "1"), (-1.5e20, "-1.5e+20"), (True, "true"), (None, "null")])
def test_untyped_keys_that_collide_in_json_are_rejected(key: Any, text: str) -> None:
    with pytest.raises(PayloadError, match=r"payload\.rows\[0\].*same string"):
        payload.encode({"rows": [{key: "a", text: "b"}]})
    assert payload.decode(*payload.encode([{key: "a"}, {text: "b"}])) == [{text: "a"}, {text: "b"}]
