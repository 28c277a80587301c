"""Annotations that Python evaluates on demand. This module must not import `annotations` from `__future__`."""

import contextlib
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest

import penstock
from worker_support import PATIENCE

if TYPE_CHECKING:
    from collections.abc import Iterator
    from decimal import Decimal

    from penstock import Context, Failure

pytestmark = pytest.mark.usefixtures("penstock_broker")
tasks = penstock.Handlers("q")


@dataclass
class Order:
    lines: list[Line]


@tasks.task
def first_line(context: Context, order: Order) -> Line:
    return Line(order.lines[0].count + context.attempt)


@dataclass
class Line:
    count: int


def test_a_handler_may_name_later_classes_and_an_unimported_context() -> None:
    with penstock.Worker(tasks):
        assert first_line.enqueue(Order([Line(2)])).wait(PATIENCE) == Line(3)


def test_a_parameter_whose_type_is_not_imported_is_rejected() -> None:
    def charge(amount: Decimal) -> None: ...

    with pytest.raises(TypeError, match="charge: amount: cannot read its annotation"):
        penstock.Worker(queues=["q"]).task("charge")(charge)


def test_hooks_may_have_annotations_that_are_not_imported() -> None:
    worker = penstock.Worker(queues=["q"])
    calls = []

    @worker.use
    @contextlib.contextmanager
    def trace(context: Context) -> Iterator[None]:
        calls.append(context.type)
        yield

    @worker.on_failed
    def report(context: Context, failure: Failure) -> None: ...

    @worker.task("ping")
    def ping() -> None: ...

    with worker:
        ping.enqueue().wait(PATIENCE)
    assert calls == ["ping"]
