"""A decorated task receives the call that was enqueued."""

from __future__ import annotations

import datetime
import functools
import sqlite3
from typing import Any

import pytest

import penstock
from worker_support import PATIENCE

pytestmark = pytest.mark.usefixtures("penstock_broker")
DAY = datetime.date(2030, 1, 2)


def describing(function: Any) -> Any:
    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> str:
        function(*args, **kwargs)
        return repr((args, kwargs))

    return wrapper


def test_a_decorator_sees_the_same_positional_and_keyword_arguments() -> None:
    worker = penstock.Worker(queues=["q"])

    @describing
    def invoice(customer: int, day: datetime.date = DAY) -> Any:
        context = penstock.current_task()
        assert context is None or context.headers.keys() <= {"tenant"}

    task, client = worker.task("invoice")(invoice), penstock.default_client()

    @worker.task("parent")
    def parent(context: penstock.Context) -> Any:
        return context.step.call("child", task, 4)

    assert client.get(task.enqueue(1), include_payload=True).payload == b'{"customer":1}'
    with pytest.raises(TypeError, match="customer"):
        task.enqueue()
    calls: list[Any] = [((1,), {}), ((1, DAY), {}), ((1,), {"day": DAY}), ((), {"customer": 1})]
    with worker:
        for args, kwargs in calls:
            assert task.enqueue(*args, **kwargs).wait(PATIENCE) == invoice(*args, **kwargs)
        assert client.enqueue(task.with_args(2), headers={"tenant": "a"}).wait(PATIENCE) == invoice(2)
        assert client.enqueue("q", "invoice", {"customer": 3}).wait(PATIENCE) == invoice(customer=3)
        assert parent.enqueue().wait(PATIENCE) == invoice(4)


def test_decorators_may_supply_add_and_convert_arguments() -> None:
    def report(db: sqlite3.Connection, day: datetime.date) -> str:
        return repr((db, day))

    def report_with_db_last(day: datetime.date, db: sqlite3.Connection) -> str:
        return repr((db, day))

    first: Any = report
    last: Any = report_with_db_last

    @functools.wraps(first)
    def prepends(*args: Any, **kwargs: Any) -> Any:
        return first("db", *args, **kwargs)

    @functools.wraps(last)
    def appends(*args: Any) -> Any:
        return last(*args, "db")

    @functools.wraps(last)
    def adds_an_option(*args: Any, db_name: str = "main", **kwargs: Any) -> Any:
        return last(*args, db=db_name, **kwargs)

    @functools.wraps(first)
    def edits_kwargs(**kwargs: Any) -> Any:
        kwargs["db"] = kwargs.pop("db_name", "main")
        return first(**kwargs)

    @functools.wraps(first)
    def converts(day: int) -> Any:
        return first("db", DAY.replace(day=day))

    class Prepending:
        def __init__(self, function: Any) -> None:
            functools.update_wrapper(self, function)
            self.function = function

        def __call__(self, *args: Any, **kwargs: Any) -> Any:
            return self.function("db", *args, **kwargs)

    calls: list[Any] = [
        (prepends, (DAY,), {}),
        (describing(functools.cache(prepends)), (), {"day": DAY}),
        (appends, (DAY,), {}),
        (adds_an_option, (DAY,), {"db_name": "replica"}),
        (edits_kwargs, (), {"day": DAY, "db_name": "replica"}),
        (converts, (7,), {}),
        (Prepending(first), (DAY,), {}),
    ]
    worker = penstock.Worker(queues=["q"])
    tasks = [worker.task(f"t{index}", max_attempts=1)(call[0]) for index, call in enumerate(calls)]
    with worker:
        for task, (function, args, kwargs) in zip(tasks, calls, strict=True):
            assert "day" in task.with_args(*args, **kwargs).payload
            assert task.enqueue(*args, **kwargs).wait(PATIENCE) == function(*args, **kwargs)


def test_a_decorator_that_reads_only_kwargs_finds_every_argument_there() -> None:
    worker = penstock.Worker(queues=["q"])

    def invoice(customer: int) -> Any:
        return customer

    @functools.wraps(invoice)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        return [kwargs.get("customer"), invoice(*args, **kwargs)]

    task = worker.task("invoice")(wrapper)
    with worker:
        assert task.enqueue(7).wait(PATIENCE) == [7, 7]
