"""Signatures and calls that are common in Pydantic, Django and Celery applications."""

import pickle
from collections.abc import AsyncIterator, Iterator
from typing import Annotated, Any

import pydantic
import pytest
from django.utils.text import format_lazy

import penstock
from penstock.errors import PayloadError
from worker_support import PATIENCE, death_of

pytestmark = pytest.mark.usefixtures("penstock_broker")
tasks = penstock.Handlers("q")


@tasks.task
def echo(
    count: pydantic.PositiveInt = 1,
    codes: list[Annotated[str, pydantic.Field(pattern="^[A-Z]+$")]] | None = None,
    limit: Annotated[int | None, pydantic.Field(le=10, description="rows")] = None,
    document: pydantic.JsonValue = None,
    text: str = None,  # type: ignore[assignment]  # noqa: RUF013
) -> Any:
    return codes or document or text


@pytest.mark.parametrize(("name", "value"), [("count", -1), ("codes", ["A", "b"]), ("limit", 11)])
def test_constraints_apply_in_producers_and_workers(name: str, value: Any) -> None:
    with pytest.raises(PayloadError, match=f"payload.{name}"):
        echo.enqueue(**{name: value})
    with penstock.Worker(tasks):
        assert echo.enqueue(2, ["A"], None).wait(PATIENCE) == ["A"]
        assert f"payload.{name}" in death_of(penstock.default_client().enqueue("q", echo.type, {name: value}))[1]


@pytest.mark.parametrize(
    ("name", "value"), [("document", {"a": [1, 2.5, True, None, {}]}), ("text", None), ("text", format_lazy("{}!", 1))]
)
def test_value_arrives(name: str, value: Any) -> None:
    with penstock.Worker(tasks):
        assert echo.enqueue(**{name: value}).wait(PATIENCE) == value


def test_a_task_is_pickled_by_name_for_process_pools() -> None:
    assert pickle.loads(pickle.dumps(echo)) is echo


def generator() -> Iterator[int]:
    yield 1


async def async_generator() -> AsyncIterator[int]:
    yield 1


def late_context(count: int, context: penstock.Context) -> None: ...


@pytest.mark.parametrize(
    ("function", "remedy"),
    [(generator, "return a list"), (async_generator, "return a list"), (late_context, "must be the first parameter")],
)
def test_an_unusable_function_is_rejected_with_the_remedy(function: Any, remedy: str) -> None:
    with pytest.raises(TypeError, match=remedy):
        penstock.Handlers("q").task(function)


def test_celery_methods_name_their_equivalent() -> None:
    with pytest.raises(AttributeError, match="use enqueue"):
        echo.delay()  # type: ignore[attr-defined]
    with pytest.raises(AttributeError, match="use wait"):
        echo.enqueue().get()  # type: ignore[attr-defined]


def test_retry_suggests_its_option() -> None:
    with pytest.raises(TypeError, match="did you mean 'delay'"):
        penstock.Retry("busy", countdown=3)  # type: ignore[call-arg]
