"""Calls that upload the files of many tasks."""

from __future__ import annotations

import asyncio
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

import penstock
from penstock import NewTask, default_client, errors
from penstock._files.channel import ClientChannel
from penstock.testing import TestBroker, TestQueue
from penstock.testing._store import Store
from worker_support import until


def with_file(source: Any) -> NewTask:
    return NewTask("q", "t", files={"a": source})


def test_a_generator_may_reuse_a_path_and_close_a_file(penstock_queue: TestQueue, tmp_path: Path) -> None:
    def tasks() -> Iterator[NewTask]:
        for content in (b"0", b"1"):
            path.write_bytes(content)
            yield with_file(path)
        with path.open("rb") as opened:
            yield with_file(opened)

    client, path = default_client(), tmp_path / "rows"
    with closing(sqlite3.connect(":memory:")) as database:
        ids: list[str] = [*client.enqueue_all(tasks()), *penstock.enqueue_all_in(database, tasks())]
    ids += [*client.enqueue_many(tasks()), *asyncio.run(client.as_async().enqueue_many(tasks()))]
    assert [client.open_file(task, "a", input=True).read() for task in ids] == [b"0", b"1", b"1"] * 4


@pytest.mark.parametrize(
    ("rest", "message"), [([NewTask("q", "t", priority=10)], r"tasks\[1\]"), ([NewTask("q", "t")] * 10_000, "10,000")]
)
def test_an_atomic_call_aborts_the_uploads_before_an_invalid_task(
    rest: list[NewTask], message: str, penstock_broker: TestBroker
) -> None:
    client = default_client()
    client.queues.create("q")
    with pytest.raises(errors.InvalidArgument, match=message):
        client.enqueue_many(iter([with_file(bytes(100_000)), *rest]))
    until(lambda: client.queues.get("q").stats.stored_bytes == 0)
    assert list(client.list()) == []


@pytest.mark.parametrize("call", ["enqueue_many", "enqueue_all"])
def test_small_files_overlap_and_their_tasks_share_a_request(
    call: str, penstock_queue: TestQueue, monkeypatch: pytest.MonkeyPatch
) -> None:
    def record(owner: type, name: str) -> None:
        def recording(*args: Any) -> Any:
            events.append(name)
            return method(*args)

        method = getattr(owner, name)
        monkeypatch.setattr(owner, name, recording)

    events: list[str] = []
    for owner, name in ((ClientChannel, "start"), (ClientChannel, "receive"), (Store, "add")):
        record(owner, name)
    monkeypatch.setattr("penstock._many.enqueue._UPLOAD_WAIT", float("inf"))
    ids = getattr(default_client(), call)(with_file(b"%d" % index) for index in range(20))
    assert (events.index("receive"), events.count("add")) == (16, 1)
    assert [int(task.open_file("a", input=True).read()) for task in ids] == list(range(20))


@pytest.mark.parametrize(("content", "wait"), [(bytes(2 << 20), float("inf")), (b"", -1)], ids=["large", "slow"])
def test_a_large_or_slow_upload_does_not_wait_for_later_tasks(
    content: bytes, wait: float, penstock_queue: TestQueue, monkeypatch: pytest.MonkeyPatch
) -> None:
    def tasks() -> Iterator[NewTask]:
        yield with_file(content)
        assert len(penstock_queue.tasks) == 1

    monkeypatch.setattr("penstock._many.enqueue._UPLOAD_WAIT", wait)
    default_client().enqueue_all(tasks())


@pytest.mark.parametrize("after", [2, 20])
def test_exactly_the_tasks_before_a_failed_upload_are_stored(after: int, penstock_broker: TestBroker) -> None:
    client = default_client()
    client.queues.create("full", max_stored_bytes=1_000)
    later = NewTask("later", "t", files={"a": b"data"})
    with pytest.raises(errors.PartialEnqueue, match=r"tasks\[3\]") as raised:
        client.enqueue_all(
            [*[with_file(b"data")] * 3, NewTask("full", "t", files={"a": bytes(2_000)}), *[later] * after]
        )
    assert raised.value.limit == "max_stored_bytes"
    assert [task.open_file("a", input=True).read() for task in raised.value.stored] == [b"data"] * 3
    assert [task.queue for task in client.list()] == ["q"] * 3
    until(lambda: all(queue.stats.stored_bytes == 0 for queue in client.queues.list() if queue.name != "q"))
