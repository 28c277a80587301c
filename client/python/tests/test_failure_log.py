"""A worker logs each failed attempt once, with its cause."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator
from typing import Any

import pytest

import penstock
from penstock import Context, Handlers, Worker, default_client
from penstock.testing import TestBroker, TestQueue
from worker_support import PATIENCE, death_of

Log = pytest.LogCaptureFixture


def failures(caplog: Log, task: str) -> list[tuple[str, str]]:
    records = [each for each in caplog.records if vars(each).get("task") == task]
    assert all(vars(each)["queue"] == "q" for each in records)
    return [(vars(each)["next"], each.getMessage().partition("\n")[0]) for each in records]


@pytest.mark.parametrize(
    ("how", "expected", "cause"),
    [
        ("retry", ["retry", "dead"], "declined"),
        ("raise", ["retry", "dead"], "ValueError: declined"),
        ("reject", ["dead"], "declined"),
        ("large", ["dead"], "limits.result"),
        ("hang", ["retry", "dead"], "run timeout"),
        ("follow-up", ["dead"], "enqueue refused"),
        (7, ["dead"], "payload"),
    ],
)
def test_each_failure_has_one_line(
    how: Any, expected: list[str], cause: str, penstock_broker: TestBroker, caplog: Log
) -> None:
    worker = Worker(queues=["q"])

    @worker.handler("t")
    def handle(context: Context, how: str) -> bytes:
        if how == "hang":
            context.sleep(PATIENCE)
        elif how == "follow-up":
            context.enqueue("q", "t", bytes(1_100_000))
        elif how != "large":
            raise {"retry": penstock.Retry, "raise": ValueError, "reject": penstock.Reject}[how]("declined")
        return bytes(1_100_000 if how == "large" else 0)

    run_timeout = 0.05 if how == "hang" else PATIENCE
    task = default_client().enqueue("q", "t", how, max_attempts=2, initial_backoff=0.001, run_timeout=run_timeout)
    with worker:
        death_of(task)
    assert [(following, cause in line) for following, line in failures(caplog, task)] == [
        (each, True) for each in expected
    ]


@pytest.mark.parametrize("attempts", [1, 2])
@pytest.mark.parametrize("stops", [False, True])
def test_only_an_interrupted_single_attempt_is_a_failure(
    stops: bool, attempts: int, penstock_broker: TestBroker, caplog: Log, monkeypatch: pytest.MonkeyPatch
) -> None:
    worker, started, ended = Worker(queues=["q"], drain_grace=0), threading.Event(), threading.Event()
    monkeypatch.setattr("penstock._worker.session._AFTER_CANCEL", PATIENCE if stops else 0)

    @worker.task(max_attempts=attempts)
    def charge(context: Context) -> None:
        started.set()
        (context.sleep if stops else ended.wait)(PATIENCE)

    with worker:
        task = charge.enqueue()
        assert started.wait(PATIENCE)
    ended.set()
    assert [following for following, _ in failures(caplog, task)] == ["dead"] * (attempts == 1)


@pytest.mark.parametrize("type_", ["thread", "loop", "batch"])
def test_middleware_sees_an_oversized_result_as_a_failure(type_: str) -> None:
    handlers, result = Handlers("q"), bytes(1_100_000)

    @handlers.use
    @contextlib.contextmanager
    def expect_failure(context: Context) -> Iterator[None]:
        with pytest.raises(penstock.Reject, match="limits.result"):
            yield

    @handlers.task("loop")
    async def loop() -> bytes:
        return result

    @handlers.batch("batch", max_size=2)
    def batch(rows: list[Any]) -> list[bytes]:
        return [result]

    handlers.task("thread")(lambda: result)
    with TestQueue(handlers), pytest.raises(penstock.errors.TaskDead, match="limits.result"):
        default_client().enqueue("q", type_, {}).wait()
