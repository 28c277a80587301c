"""A decorated task receives the call that was enqueued."""

from __future__ import annotations

import datetime
import functools
import inspect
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


def test_decorators_may_supply_and_add_arguments() -> None:
    def report(db: sqlite3.Connection, day: datetime.date) -> str:
        return repr((db, day))

    def report_with_optional_db(day: datetime.date, db: sqlite3.Connection | None = None) -> str:
        return repr((db, day))

    required: Any = report
    optional: Any = report_with_optional_db

    @functools.wraps(required)
    def prepends(*args: Any, **kwargs: Any) -> Any:
        return required("db", *args, **kwargs)

    @functools.wraps(optional)
    def adds_an_option(*args: Any, db_name: str = "main", **kwargs: Any) -> Any:
        return optional(*args, db=db_name, **kwargs)

    @functools.wraps(required)
    def declares(day: datetime.date) -> Any:
        return required("db", day)

    worker = penstock.Worker(queues=["q"])
    with pytest.raises(TypeError, match="db: .*__signature__"):
        worker.task("undeclared")(prepends)
    signature = inspect.signature(report)
    vars(prepends)["__signature__"] = signature.replace(parameters=[signature.parameters["day"]])
    calls: list[Any] = [
        (prepends, (DAY,), {}),
        (describing(functools.cache(prepends)), (), {"day": DAY}),
        (adds_an_option, (DAY,), {"db_name": "replica"}),
        (declares, (DAY,), {}),
    ]
    tasks = [worker.task(f"t{index}", max_attempts=1)(call[0]) for index, call in enumerate(calls)]
    with pytest.raises(TypeError, match="force.*__signature__"):
        tasks[0].enqueue(DAY, force=True)
    with worker:
        for task, (function, args, kwargs) in zip(tasks, calls, strict=True):
            assert "day" in task.with_args(*args, **kwargs).payload
            assert task.enqueue(*args, **kwargs).wait(PATIENCE) == function(*args, **kwargs)
