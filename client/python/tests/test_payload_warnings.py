"""Payloads that decode, but not as their sender meant."""

from __future__ import annotations

import datetime
from dataclasses import dataclass
from typing import Annotated, Any

import pydantic
import pytest

import penstock
from penstock import Handlers, Worker, default_client, errors
from penstock.testing import TestBroker, TestQueue
from worker_support import PATIENCE, warnings_in

Log = pytest.LogCaptureFixture


@dataclass
class Line:
    cents: int = 0
    wait: datetime.timedelta | None = None


class Model(pydantic.BaseModel):
    lines: list[Line] = []
    user_id: int = pydantic.Field(0, alias="userId")


class Tolerant(pydantic.BaseModel, extra="ignore"):
    cents: int = 0


def refund(
    cents: int = 0,
    by_user: dict[str, Line] | None = None,
    model: Model | None = None,
    tolerant: Tolerant | None = None,
    either: list[Line] | list[Any] | None = None,
) -> int:
    return cents % 1000


def run(payload: Any, **options: Any) -> Any:
    handlers = Handlers("q")
    handlers.task("refund", **options)(refund)
    with TestQueue(handlers):
        return default_client().enqueue("q", "refund", payload).wait()


@pytest.mark.parametrize(
    ("payload", "field"),
    [
        ({"amount": "secret"}, "payload.amount"),
        ({"by_user": {"secret": {"amount": 1}}}, "Line.amount"),
        ({"model": {"amount": 1}}, "Model.amount"),
        ({"model": {"lines": [{"amount": 1}]}}, "Line.amount"),
    ],
)
def test_unknown_fields_are_ignored_rejected_or_reported(payload: Any, field: str, caplog: Log) -> None:
    run(payload, unknown_fields="ignore")
    with pytest.raises(errors.TaskDead, match=field):
        run(payload, unknown_fields="reject")
    assert not warnings_in(caplog)
    run(payload)
    assert warnings_in(caplog) == ["unknown-fields"]
    assert field in caplog.text
    assert "secret" not in caplog.text


def test_fields_that_are_read_or_expected_are_not_unknown() -> None:
    run({"model": {"userId": 1}, "tolerant": {"other": 1}, "either": [{"other": 1}, 2]}, unknown_fields="reject")


def test_the_worker_logs_a_warning_once_and_each_task_has_it(penstock_broker: TestBroker, caplog: Log) -> None:
    worker, client = Worker(queues=["q"]), default_client()
    worker.task("refund")(refund)
    with worker:
        for _ in range(2):
            (task := client.enqueue("q", "refund", {"amount": 1})).wait(PATIENCE)
            assert "[warning unknown-fields]" in client.log(task).lines[0].text
    assert warnings_in(caplog) == ["unknown-fields"]


def test_a_warning_can_be_ignored(caplog: Log, monkeypatch: pytest.MonkeyPatch) -> None:
    penstock.ignore_warning("code-of-another-version")
    monkeypatch.setenv("PENSTOCK_IGNORE_WARNINGS", "naive-datetime:other, unknown-fields:refund")
    penstock.ignore_warning("implausible-duration")
    run({"when": datetime.datetime.fromisoformat("2026-01-01"), "either": [{"wait": 5_000_000_000}]})
    assert warnings_in(caplog) == ["naive-datetime"]


@pytest.mark.parametrize(
    ("wait", "warns"), [(5_000_000_000, True), (100_000_000, True), (31_536_000, False), (5e9, False)]
)
@pytest.mark.parametrize("in_model", [False, True])
def test_nanoseconds_in_a_timedelta_are_reported(wait: float, warns: bool, in_model: bool, caplog: Log) -> None:
    lines = [{"wait": wait}]
    run({"model": {"lines": lines}} if in_model else {"either": lines})
    assert warnings_in(caplog) == ["implausible-duration"] * warns


def test_an_integer_can_have_any_length() -> None:
    digits = b"7" + b"0" * 5000 + b"123"
    assert penstock._payload.decode_json(b"[-%s]" % digits) == [-(7 * 10**5003 + 123)]
    assert run(b'{"cents": %s}' % digits) == 123
    with pytest.raises(errors.TaskDead, match="by_user: must be an object"):
        run(b'{"by_user": %s}' % digits)


def test_a_validator_that_would_not_run_is_reported(caplog: Log) -> None:
    @Handlers("q").task
    def greet(name: Annotated[str, pydantic.AfterValidator(str.title)]) -> None: ...

    assert warnings_in(caplog) == ["ignored-validator"]
