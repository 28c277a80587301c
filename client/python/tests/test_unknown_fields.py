"""A worker does not run a payload that it would read differently than its sender meant."""

from __future__ import annotations

import datetime
import enum
from dataclasses import dataclass
from typing import Annotated, Any, Literal, NamedTuple, TypedDict

import pydantic
import pytest
from google.protobuf.descriptor_pb2 import DescriptorProto

from penstock import Handlers, _payload, default_client, errors
from penstock.testing import TestQueue


class Color(enum.Enum):
    RED = "red"


class Mode(enum.Flag):
    READ = 1


@dataclass
class Line:
    cents: int = 0
    wait: datetime.timedelta | None = None


class Point(NamedTuple):
    x: int


class Row(TypedDict):
    x: int


class Model(pydantic.BaseModel):
    lines: list[Line] = []
    user_id: int = pydantic.Field(0, alias="userId")
    color: Color = Color.RED


class Tolerant(pydantic.BaseModel, extra="ignore"):
    cents: int = 0


def refund(
    cents: int = 0,
    by_user: dict[str, Line] | None = None,
    point: Point | None = None,
    row: Row | None = None,
    model: Model | None = None,
    tolerant: Tolerant | None = None,
    either: list[Line] | list[Any] | None = None,
    color: int | Color = 0,
    mode: Mode = Mode.READ,
    speed: Literal["slow"] = "slow",
) -> int:
    return cents % 1000


def describe(message: DescriptorProto) -> None: ...


def run(payload: Any, function: Any = refund, type: str = "t", **options: Any) -> tuple[str, str]:
    """Returns "completed" or why the task is dead, and its last error."""
    handlers = Handlers("q")
    (handlers.handler if function is describe else handlers.task)(type, **options)(function)
    with TestQueue(handlers) as queue:
        default_client().enqueue("q", type, payload, max_attempts=2)
        queue.run_until_idle(raise_dead=False)
    (task,) = queue.tasks
    if task.state == "completed":
        return "completed", ""
    assert task.error is not None
    assert task.error.type == "payload"
    return "retried" if task.attempt == 2 else "rejected", task.error.message


@pytest.mark.parametrize(
    ("payload", "field", "default"),
    [
        ({"amount": "secret"}, "payload.amount", "retried"),
        ({"by_user": {"secret": {"amount": 1}}}, "Line.amount", "retried"),
        ({"point": {"x": 1, "y": 2}}, "Point.y", "retried"),
        ({"row": {"x": 1, "y": 2}}, "Row.y", "retried"),
        ({"model": {"amount": 1}}, "Model.amount", "completed"),
        ({"model": {"lines": [{"amount": 1}]}}, "Line.amount", "completed"),
    ],
)
def test_an_unknown_field_fails_the_attempt_outside_a_model(payload: Any, field: str, default: str) -> None:
    outcome, message = run(payload)
    assert (outcome, field in message, "secret" in message) == (default, default == "retried", False)
    assert run(payload, unknown_fields="ignore")[0] == "completed"
    outcome, message = run(payload, unknown_fields="reject")
    assert (outcome, field in message) == ("rejected", True)


def test_a_renamed_argument_is_retried_and_a_missing_one_is_not() -> None:
    assert run({"amount": 1}, lambda cents: None)[0] == "retried"
    assert run({"point": {"y": 1}})[0] == "retried"
    assert run({}, lambda cents: None) == ("rejected", "payload.cents: is missing")


def test_fields_that_are_read_or_expected_are_not_unknown() -> None:
    payload = {"model": {"userId": 1}, "tolerant": {"other": 1}, "either": [{"other": 1}, 2]}
    assert run(payload, unknown_fields="reject")[0] == "completed"
    assert run({"other": 1}, lambda **fields: None)[0] == "completed"
    assert run({"other": 1}, type="penstock.task.dead")[0] == "completed"


@pytest.mark.parametrize("payload", [{"color": "blue"}, {"mode": 2}, {"speed": "fast"}, {"model": {"color": "blue"}}])
def test_an_unknown_enum_value_fails_the_attempt(payload: dict[str, Any]) -> None:
    outcome, message = run(payload)
    assert (outcome, f"payload.{min(payload)}" in message) == ("retried", True)
    assert run(payload, unknown_fields="reject")[0] == "rejected"


def test_protobuf_json_drops_unknown_fields_but_not_unknown_enum_names() -> None:
    assert run({"other": 1}, describe)[0] == "completed"
    payload = {"other": 1, "field": [{"type": "TYPE_BOOL"}, {"type": "TYPE_NEW"}]}
    outcome, message = run(payload, describe)
    assert (outcome, "field.type=TYPE_NEW" in message) == ("retried", True)
    assert run(payload, describe, unknown_fields="reject")[0] == "rejected"
    with pytest.raises(errors.PayloadError, match="TYPE_NEW"):
        _payload.decode(*_payload.encode(payload), DescriptorProto, "result")


@pytest.mark.parametrize(("wait", "accepted"), [(5_000_000_000, False), (100_000_000, True), (5e9, True)])
@pytest.mark.parametrize("in_model", [False, True])
def test_nanoseconds_in_a_timedelta_are_rejected(wait: float, accepted: bool, in_model: bool) -> None:
    outcome, message = run({"model": {"lines": [{"wait": wait}]}} if in_model else {"by_user": {"a": {"wait": wait}}})
    assert (outcome == "completed", ".wait: is more than 20 years" in message) == (accepted, not accepted)


def test_an_integer_can_have_any_length() -> None:
    digits = b"7" + b"0" * 5000 + b"123"
    assert _payload.decode_json(b"[-%s]" % digits) == [-(7 * 10**5003 + 123)]
    assert run(b'{"cents": %s}' % digits)[0] == "completed"
    assert "by_user: must be an object" in run(b'{"by_user": %s}' % digits)[1]


Title = Annotated[str, pydantic.AfterValidator(str.title)]


@dataclass
class Person:
    name: Title


class Validated(pydantic.BaseModel):
    name: Title


@pytest.mark.parametrize("annotation", [Title, list[Person] | None])
@pytest.mark.parametrize("register", [Handlers.task, Handlers.handler, Handlers.batch])
def test_a_validator_that_would_not_run_fails_the_definition(annotation: Any, register: Any) -> None:
    def greet(name: list[Validated]) -> None: ...

    register(Handlers("q"), "t")(greet)
    greet.__annotations__["name"] = annotation
    with pytest.raises(TypeError, match="name: an annotation's AfterValidator does not run"):
        register(Handlers("q"), "t")(greet)
