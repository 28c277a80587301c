"""An argument arrives as it was enqueued, or the enqueue fails and names the field."""

import collections
import dataclasses
import enum
import ipaddress
import random
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from fractions import Fraction
from pathlib import Path
from typing import Any, Generic, Literal, NamedTuple, NotRequired, TypedDict, TypeVar
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import numpy as np
import pydantic
import pytest
from pydantic import BaseModel, Field

import penstock
from penstock import Handlers, Task, Worker
from penstock.errors import PayloadError
from penstock.testing import TestBroker

T = TypeVar("T")


class Slug(str): ...


class Mode(enum.Flag):
    READ = 1
    WRITE = 2


class Size(enum.Enum):
    SMALL = (1, 1)
    LARGE = "large"


class Point(NamedTuple):
    x: int
    seen: date


class Row(TypedDict):
    id: UUID
    note: NotRequired[str]


@dataclass
class Box(Generic[T]):  # noqa: UP046 - applications use both spellings
    item: T


@dataclass
class Crate(Box[date]):
    weight: int = 0


@dataclass
class Stamped:
    id: UUID = field(init=False, default_factory=uuid4)
    done: threading.Event = field(init=False, default_factory=threading.Event, compare=False, repr=False)


@dataclass
class Cents:
    amount: int

    def __post_init__(self) -> None:
        self.amount *= 100


class Purge(BaseModel):
    dry_run: bool = Field(default=False, alias="dryRun")


class Strict(BaseModel, strict=True, extra="forbid"):
    day: date
    count: int = Field(default=0, validation_alias="in", serialization_alias="out")

    @pydantic.computed_field
    def year(self) -> int:
        return self.day.year


class Login(BaseModel):
    password: pydantic.SecretStr | None = None
    hidden: int = Field(default=0, exclude=True)
    ratio: float | None = None


class AdminLogin(Login):
    level: int = 1


DAY = date(2030, 1, 2)
KEYS: dict[Any, list[Any]] = {
    int: [0, 1, -7, 1234567890123456789, 10**30],
    float: [1.0, -0.0, 0.1, 1e300, 5e-324],
    bool: [True, False],
    str: ["", "1", "null", "2030-01-02", "東京\0😀", str(UUID(int=1))],
    bytes: [b"", b"\0\xff"],
    Slug: [Slug("a-b")],
    Path: [Path("/a b/c")],
    UUID: [UUID(int=1)],
    Decimal: [Decimal("1.10"), Decimal("1E+40")],
    Fraction: [Fraction(1, 3)],
    date: [DAY, date.min],
    datetime: [datetime(2030, 1, 2), datetime(2030, 1, 2, 3, 4, 5, 6, timezone(timedelta(hours=5.5)))],
    time: [time(1, 2, 3, 4), time(1, tzinfo=UTC)],
    timedelta: [timedelta(0), timedelta(days=-400, microseconds=1)],
    ipaddress.IPv6Address: [ipaddress.IPv6Address("::1")],
    Mode: [Mode(0), Mode.READ | Mode.WRITE],
    Literal[1, True, "a"]: [1, True, "a"],
    np.int64: [np.int64(2**62 + 1)],
    np.float32: [np.float32(0.1)],
}
LEAVES: dict[Any, list[Any]] = KEYS | {
    Size: list(Size),
    bytes | None: [b"", None],
    Point: [Point(1, DAY)],
    Row: [{"id": UUID(int=2)}],
    Crate: [Crate(DAY, 2)],
    Stamped: [Stamped()],
    Purge: [Purge(dryRun=True), Purge()],
    Strict: [Strict.model_validate({"day": DAY, "in": 3})],
    pydantic.EmailStr: ["ada@example.org"],
    pydantic.HttpUrl: [pydantic.HttpUrl("https://example.org/a")],
}


def generate(rng: random.Random, depth: int, *, unions: bool) -> tuple[Any, Callable[[], Any]]:
    """A random annotation, and a function that returns random values of it."""
    if depth == 0:
        leaf = rng.choice(list(LEAVES))
        return leaf, lambda: rng.choice(LEAVES[leaf])
    (a, make_a), (b, make_b) = (generate(rng, rng.randrange(depth), unions=unions) for _ in range(2))
    if unions and rng.random() < 0.5:
        return a | b, lambda: rng.choice([make_a, make_b])()
    key = rng.choice(list(KEYS))
    generic: Any = rng.choice([list, collections.deque, tuple, dict, set, Box, "record", "optional"])
    if generic == "record":
        record = dataclasses.make_dataclass("Record", [("a", a), ("b", b)])
        return record, lambda: record(make_a(), make_b())
    if generic == "optional":
        return a | None, lambda: rng.choice([make_a(), None])
    if generic is tuple:
        return generic[a, b], lambda: (make_a(), make_b())
    if generic is dict:
        return generic[key, a], lambda: {each: make_a() for each in KEYS[key]}
    if generic is set:
        return generic[key], lambda: {rng.choice(KEYS[key])}
    if generic is Box:
        return generic[a], lambda: Box(make_a())
    return generic[a], lambda: generic(make_a() for _ in range(rng.randrange(3)))


def echo(handlers: Handlers, name: str, annotation: Any, received: dict[str, Any]) -> Task[[Any], Any]:
    def function(value: Any) -> Any:
        received[name] = value
        return value

    function.__annotations__ = {"value": annotation, "return": annotation}
    return handlers.task(name, max_attempts=1)(function)


@pytest.mark.parametrize("unions", [False, True])
def test_random_values_round_trip_unless_their_union_is_ambiguous(penstock_broker: TestBroker, unions: bool) -> None:
    worker, sent = Worker(queues=["q"]), {}
    received: dict[str, Any] = {}
    for seed in range(300):
        annotation, make = generate(random.Random(seed), seed % 4, unions=unions)
        value, name = make(), f"seed-{seed}"
        try:
            sent[name] = annotation, value, echo(worker, name, annotation, received).submit(value)
        except PayloadError as error:
            if not (unions and "ambiguous" in str(error)):
                pytest.fail(f"{name}: {annotation}: {error}")
    assert len(sent) > 250
    with worker:
        for name, (annotation, value, task) in sent.items():
            result = task.result().wait()
            assert received[name] == result == value, (name, annotation)
            assert unions or repr(received[name]) == repr(value), (name, annotation)


@pytest.mark.parametrize(
    ("annotation", "value", "place"),
    [
        (int, "42", ""),
        (int, True, ""),
        (int, 1.5, ""),
        (float, 2**53 + 1, ""),
        (str, None, ""),
        (bytes, "text", ""),
        (date, datetime(2030, 1, 2), ""),
        (datetime, DAY, ""),
        (time, time(1, tzinfo=ZoneInfo("Europe/Berlin")), ""),
        (timedelta, timedelta(days=10**6, microseconds=1), ""),
        (list[int], None, ""),
        (list[int], [1, "2"], "[1]"),
        (set[int], [1, 1], ""),
        (Sequence[str], "abc", ""),
        (set, {(1, 2)}, ""),
        (dict[str | int, int], {1: 1}, ""),
        (dict[str, int], {1: 1, "1": 2}, ""),
        (str | UUID, UUID(int=1), ""),
        (Box[date], Crate(DAY, 2), ""),
        (Box[range], Box(range(1)), ""),
        (Row, {"id": UUID(int=1), "notes": "x"}, ".notes"),
        (Row, {}, ".id"),
        (Cents, Cents(1), ".amount"),
        (Login, Login(password=pydantic.SecretStr("hunter2")), ".password"),
        (Login, Login(hidden=1), ".hidden"),
        (Login, Login(ratio=float("inf")), ".ratio"),
        (Login, AdminLogin(), ""),
        (Any, [Login(password=pydantic.SecretStr("hunter2"))], "[0].password"),
        (pydantic.SecretStr | None, pydantic.SecretStr("hunter2"), ""),
        (pydantic.EmailStr, "nobody", ""),
    ],
)
def test_a_value_that_would_change_fails_the_enqueue(annotation: Any, value: Any, place: str) -> None:
    with pytest.raises(PayloadError) as raised:
        echo(Handlers("q"), "t", annotation, {}).enqueue(value)
    assert raised.value.field == "payload.value" + place
    assert "hunter2" not in str(raised.value)


def test_equivalent_values_and_payloads_of_other_producers_arrive_as_annotated(penstock_broker: TestBroker) -> None:
    cases: list[tuple[Any, Any, Any]] = [
        (UUID, str(UUID(int=1)), UUID(int=1)),
        (int, np.uint8(7), 7),
        (bool, np.bool_(True), True),
        (float | int, 3, 3),
        (datetime | date, DAY, DAY),
        (Box[date], {"item": DAY}, Box(DAY)),
        (Box[Path], Box(Path("a")), Box(Path("a"))),
        (dict[UUID, int], {UUID(int=1): 1}, {UUID(int=1): 1}),
        (frozendict[str, int], frozendict(a=1), frozendict(a=1)),
        (frozendict[str, date], {"a": DAY}, frozendict(a=DAY)),
        (Purge, {"dry_run": True}, Purge(dryRun=True)),  # as version 0.1 wrote it
    ]
    worker, client = Worker(queues=["q"]), penstock_broker.client()
    tasks = [echo(worker, f"t{index}", case[0], {}) for index, case in enumerate(cases)]
    echo(worker, "nil", list[int], {})
    with worker:
        for task, (annotation, value, expected) in zip(tasks, cases, strict=True):
            assert repr(task.enqueue(value).wait()) == repr(expected)
            assert client.wait(client.enqueue("q", task.type, {"value": value}), type=annotation) == expected
        assert client.enqueue("q", "nil", {"value": None}).wait() == []


def test_a_registered_codec_applies_at_any_depth(penstock_broker: TestBroker) -> None:
    class Wave(complex): ...

    worker = Worker(queues=["q"])
    with pytest.raises(TypeError, match="register_codec"):
        echo(worker, "t", Wave, {})
    penstock.register_codec(Wave, encode=lambda wave: [wave.real, wave.imag], decode=lambda pair: Wave(*pair))
    task, value = echo(worker, "t", list[Box[Wave]], {}), [Box(Wave(1, 2))]
    with worker:
        assert task.enqueue(value).wait() == value
        assert penstock_broker.client().enqueue("q", "t", {"value": [{"item": Wave(1, 2)}]}).wait() == [
            {"item": [1, 2]}
        ]


def test_empty_null_and_empty_object_mean_no_arguments(penstock_broker: TestBroker) -> None:
    worker, client = Worker(queues=["q"]), penstock_broker.client()

    @worker.task("task")
    def task(days: int = 7) -> bool:
        return days == 7

    @worker.handler("model")
    def model(purge: Purge) -> bool:
        return purge == Purge()

    @worker.handler("optional")
    def optional(box: Box[int] | None) -> bool:
        return box is None

    @worker.handler("default")
    def default(days: int = 7) -> bool:
        return days == 7

    payloads: list[Any] = [b"", None, {}, b" null\n"]
    with worker:
        for type in ("task", "model", "optional", "default"):
            assert [client.enqueue("q", type, payload).wait() for payload in payloads] == [True] * 4
