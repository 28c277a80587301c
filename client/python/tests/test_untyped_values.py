"""A value that is read without a type arrives unchanged, or is refused where it is written."""

import collections
import enum
from collections.abc import Awaitable
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any, TypedDict
from uuid import UUID

import pydantic
import pytest
from google.protobuf.wrappers_pb2 import StringValue

import penstock
from penstock import Context, Handlers, NewTask, default_client
from penstock.errors import PayloadError, TaskDead
from penstock.testing import FakeContext, TestBroker, TestQueue
from worker_support import PATIENCE

PRICE = Decimal("19.90")


class Color(enum.Enum):
    RED = 1


class Size(enum.StrEnum):
    BIG = "big"


@dataclass
class Box:
    item: Any


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


class RevealedLogin(Login):
    @pydantic.field_serializer("password")
    def reveal(self, password: pydantic.SecretStr) -> str:
        return password.get_secret_value()


tasks = Handlers("q")
untyped = tasks.task("untyped")(lambda value: value)


@tasks.task("price")
def price(count: int) -> Decimal:
    return PRICE * count


@tasks.task("mixed")
def mixed(rows: list = [], row: dict = {}, box: Box | None = None, **others: Any) -> None: ...  # type: ignore[type-arg]  # noqa: B006


def result_of(function: Any) -> Any:
    handlers = Handlers("q")
    with TestQueue(handlers):
        return handlers.task("t")(function).enqueue().wait()


CHANGING = [PRICE, datetime.now(UTC), UUID(int=1), {1}, Color.RED, Box(1), {1: "a"}]


@pytest.mark.parametrize("value", CHANGING, ids=lambda value: type(value).__name__)
def test_a_value_that_would_change_is_refused_as_an_argument_and_as_a_result(value: Any) -> None:
    calls: dict[str, dict[str, Any]] = {
        "rows[0]": {"rows": [value]},
        "rows[8].a": {"rows": [{"a": 1}] * 8 + [{"a": value}]},
        "row.a[0]": {"row": {"a": (value,)}},
        "box.item": {"box": Box(value)},
        "other": {"other": value},
    }
    for place, arguments in calls.items():
        with pytest.raises(PayloadError, match="without a type") as raised:
            mixed.with_args(**arguments)
        assert raised.value.field == f"payload.{place}"
    with pytest.raises(TaskDead, match=r"rejected.*without a type.*annotate the return type"):
        result_of(lambda: value)


def test_the_error_names_the_annotation() -> None:
    with pytest.raises(PayloadError, match=r"as in `value: dict\[int, list\[Decimal\]\]`"):
        untyped.enqueue({1: [PRICE]})


def test_a_key_in_a_long_list_of_dicts_is_checked() -> None:
    with pytest.raises(PayloadError, match=r"value\[8\]: without a type, its int key"):
        untyped.enqueue([{"a": 1}] * 8 + [{1: 1}])


def test_plain_values_and_tuples_need_no_annotation(penstock_queue: TestQueue) -> None:
    assert untyped.enqueue({"a": [1, 2.5, None, True, ("x", {})]}).wait() == {"a": [1, 2.5, None, True, ["x", {}]]}


def test_subclasses_that_arrive_equal_need_no_annotation(penstock_queue: TestQueue) -> None:
    value = collections.defaultdict(list, {Size.BIG: [Size.BIG, collections.Counter("aa")]})
    assert untyped.enqueue(value).wait() == value
    with pytest.raises(PayloadError, match="without a type"):
        untyped.enqueue(collections.OrderedDict(price=PRICE))


def test_a_raw_payload_keeps_its_json_form_except_a_naive_datetime(penstock_queue: TestQueue) -> None:
    task = default_client().enqueue("q", "elsewhere", {"value": Box({1: PRICE})})
    assert default_client().get(task, include_payload=True).payload == b'{"value":{"item":{"1":"19.90"}}}'
    with pytest.raises(PayloadError, match=r"payload.value\[0\]: a datetime without a time zone"):
        default_client().enqueue("q", "elsewhere", {"value": [datetime.fromisoformat("2030-01-01")]})


def test_a_step_names_the_function_to_write_and_is_not_repeated() -> None:
    def order(context: Context) -> None:
        context.step.run("price", lambda: PRICE)

    with pytest.raises(TaskDead, match=r"rejected.*def load\(\) -> Decimal"):
        result_of(order)
    with pytest.raises(TaskDead, match="would become bytes"):
        result_of(lambda: StringValue(value="a"))


def test_a_result_that_does_not_fit_its_annotation_is_rejected() -> None:
    def count() -> int:
        return "hunter2"  # type: ignore[return-value]

    def logins() -> list[Login]:
        return [Login(password=pydantic.SecretStr("hunter2"))]

    for function, problem in (count, "must be an integer"), (logins, "a secret would arrive masked"):
        with pytest.raises(TaskDead, match=f"rejected.*{problem}") as raised:
            result_of(function)
        assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("annotation", [pydantic.SecretStr, Login, slice])
def test_a_return_type_that_never_survives_fails_before_the_function_runs(annotation: Any) -> None:
    def load() -> RevealedLogin:
        raise AssertionError("the body ran")

    def order(context: Context) -> None:
        context.step.run("load", load)

    Handlers("q").task("t")(load)
    load.__annotations__["return"] = annotation
    with pytest.raises(PayloadError, match="its return type"):
        Handlers("q").task("t")(load)
    with pytest.raises(TaskDead, match=r"rejected.*its return type"):
        result_of(order)


def test_wrapped_return_types_describe_their_values() -> None:
    async def later() -> Decimal:
        return PRICE

    def awaitable() -> Awaitable[Decimal]:
        return later()

    async def order(context: Context) -> Decimal | penstock.Result:
        return await context.astep.run("price", awaitable)

    assert result_of(order) == PRICE
    handlers = Handlers("q")

    @handlers.batch("batch")
    def batch(counts: list[int]) -> list[Decimal | Exception] | None:
        return [PRICE for _ in counts]

    with TestQueue(handlers):
        assert default_client().wait(default_client().enqueue("q", "batch", 1), type=Decimal) == PRICE


def test_a_checkpoint_has_the_type_with_which_it_was_read() -> None:
    context = FakeContext()
    with pytest.raises(PayloadError, match=r"read_checkpoint\(Decimal\)"):
        context.save_checkpoint(PRICE)
    context.read_checkpoint(Decimal)
    context.save_checkpoint(PRICE)
    assert context.saved == [PRICE]


def test_a_signal_needs_its_type(penstock_broker: TestBroker) -> None:
    worker, client = penstock.Worker(queues=["q"]), default_client()

    @worker.task("pay")
    def pay(context: Context) -> list[Decimal]:
        return [context.step.wait_for_signal(name, type=Decimal).value for name in "ab"]

    with pytest.raises(PayloadError, match=r"signal=\(name, value, Decimal\)"):
        client.enqueue(NewTask("q", "pay", signal=("a", PRICE)))
    task = pay.options(signal=("a", PRICE, Decimal)).enqueue()
    with pytest.raises(PayloadError, match="type=Decimal"):
        client.signal(task, "b", PRICE)
    client.signal(task, "b", PRICE, type=Decimal)
    with worker:
        assert task.wait(PATIENCE) == [PRICE, PRICE]


def test_a_map_needs_the_type_of_results_that_would_change() -> None:
    def total(context: Context) -> None:
        context.step.map("prices", price.with_args, [1])

    with pytest.raises(TaskDead, match=r"results of price.*type="):
        result_of(total)


def test_a_graph_passes_only_plain_values_to_unannotated_parameters() -> None:
    flow = penstock.Workflow("flow")
    with pytest.raises(PayloadError, match="annotate the parameter value of untyped"):
        flow.add(untyped, flow.add(price, 1))
    flow.add(untyped, flow.add(untyped, flow.input["note"]))
    flow.build({"note": "a", "price": PRICE})
    with pytest.raises(PayloadError, match=r"input.note: .*annotate the parameter value of untyped"):
        flow.build({"note": PRICE})


class Order(TypedDict):
    meta: dict[str, Any]


@tasks.task("ship")
def ship(order: Order | None = None, weight: float = 0.0, count: int = 0) -> None: ...


def test_the_remedy_names_the_field_that_lacks_a_type() -> None:
    with pytest.raises(PayloadError, match=r"annotate it in Box, as in `item: Decimal`$"):
        mixed.with_args(box=Box(PRICE))
    with pytest.raises(PayloadError, match=r"annotate it in Order, as in `meta: dict\[str, Decimal\]`$"):
        ship.with_args({"meta": {"price": PRICE}})


@pytest.mark.parametrize("name", ["weight", "count"])
def test_a_mismatch_names_the_class_that_was_passed(name: str) -> None:
    arguments: dict[str, Any] = {name: PRICE}
    with pytest.raises(PayloadError, match=r"must be an? \w+, got Decimal"):
        ship.with_args(**arguments)


@pytest.mark.parametrize("value", [PRICE, [{"net": PRICE}], {1: "one"}])
def test_an_enqueue_by_name_follows_the_definition_in_this_process(value: Any) -> None:
    handlers, client = Handlers("q"), default_client()
    handlers.task("by-name.task")(lambda price: None)
    handlers.handler("by-name.handler")(lambda order: None)
    with TestQueue(handlers) as tasks:
        for type_ in ("by-name.task", "by-name.handler"):
            with pytest.raises(PayloadError, match=r"payload\.price.*without a type.*annotate"):
                client.enqueue("q", type_, {"price": value})
            with pytest.raises(PayloadError, match="without a type"):
                client.enqueue_many([NewTask("q", type_, {"price": value})])
            with pytest.raises(PayloadError, match="without a type"):
                client.enqueue("q", type_, {"price": value}, cache={"ttl": 60})
        assert not tasks.tasks


def test_an_enqueue_by_name_may_use_the_json_form_of_a_typed_field() -> None:
    handlers, client = Handlers("q"), default_client()

    @handlers.task("by-name.typed")
    def charge(price: Decimal, order: UUID, note: Any) -> bool:
        return (price, order, note) == (PRICE, UUID(int=1), {"1": "one"})

    with TestQueue(handlers):
        payload = {"price": PRICE, "order": str(UUID(int=1)), "note": {"1": "one"}}
        assert client.enqueue("q", "by-name.typed", payload).wait()
