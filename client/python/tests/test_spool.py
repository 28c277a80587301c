"""What is specific to Python in the producer spool. tests/languages/spool_test.py tests the protocol."""

from __future__ import annotations

import asyncio
import os
import shutil
import sys
import threading
from pathlib import Path
from typing import Any

import pytest

from penstock import AsyncClient, Client, Handlers, NewTask, SpoolStatus, errors
from penstock.testing import TestBroker, TestQueue
from services import TIMEOUT, Start

EMPTY = SpoolStatus(pending=0, pending_bytes=0, failed=0)

FORK_DURING_A_WRITE = """
import os, sys, threading, penstock

client = penstock.Client(sys.argv[1], spool_dir=sys.argv[2], fail_fast=True)
client.enqueue_or_spool("q", "first")
writing, forked, fsync = threading.Event(), threading.Event(), os.fsync
os.fsync = lambda descriptor: (writing.set(), forked.wait(), fsync(descriptor))
threading.Thread(target=client.enqueue_or_spool, args=("q", "parent")).start()
writing.wait()
os.fsync = fsync
if os.fork() == 0:
    client.enqueue_or_spool("q", "child")
    sys.exit("penstock-spool" not in [thread.name for thread in threading.enumerate()])
status = os.wait()[1]
forked.set()
sys.exit(status != 0)
"""


@pytest.mark.full
def test_a_fork_during_a_write_blocks_and_duplicates_nothing(
    start_program: Start, penstock_broker: TestBroker, tmp_path: Path
) -> None:
    """After PrimeIntellect-ai/prime#856."""
    penstock_broker.stop()
    assert (
        start_program(sys.executable, "-c", FORK_DURING_A_WRITE, penstock_broker.endpoint, str(tmp_path)).finish() == 0
    )
    penstock_broker.start()
    assert not (tmp_path / "drain.lock").exists()
    client = penstock_broker.client(spool_dir=tmp_path)
    assert client.flush_spool(TIMEOUT) == EMPTY
    assert sorted(task.type for task in client.list("q")) == ["child", "first", "parent"]


def test_asyncio_does_not_write_on_the_event_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    threads: set[int] = set()

    async def spool() -> None:
        async with AsyncClient(spool_dir=tmp_path, fail_fast=True) as client:
            monkeypatch.setattr(os, "fsync", lambda descriptor: threads.add(threading.get_ident()))
            assert await client.enqueue_or_spool("q", "t") is None
            assert (await client.spool_status()).pending == 1

    asyncio.run(spool())
    assert threads
    assert threading.get_ident() not in threads


def test_the_directory_survives_chdir_and_removal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with Client(spool_dir="spool", fail_fast=True) as client:
        (tmp_path / "other").mkdir()
        monkeypatch.chdir("other")
        shutil.rmtree(tmp_path / "spool")
        client.enqueue_or_spool("q", "t")
    with pytest.raises(errors.Cancelled):
        client.enqueue_or_spool("q", "t")
    assert len(list(tmp_path.glob("spool/*.task"))) == 1


def test_an_invalid_endpoint_does_not_fail_the_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Client(spool_dir=tmp_path, fail_fast=True) as client:
        client.enqueue_or_spool("q", "t")
        monkeypatch.setenv("PENSTOCK_ENDPOINT", ",")
        with pytest.raises(errors.InvalidArgument):
            client.flush_spool()
        assert client.spool_status().pending == 1


def test_a_test_queue_bypasses_the_spool(tmp_path: Path) -> None:
    @Handlers("q").task("spool.greet")
    def greet(name: str) -> None: ...

    with Client(spool_dir=tmp_path, fail_fast=True) as client:
        assert greet.using(client).enqueue_or_spool("real") is None
        with TestQueue() as queue:
            assert greet.using(client).enqueue_or_spool("ada")
            assert asyncio.run(greet.using(client).aenqueue_or_spool("grace"))
            assert client.flush_spool().pending == 1
            queue.assert_enqueued(greet, count=2)


@pytest.mark.parametrize(
    ("name", "value"), [("spool_dir", ""), ("spool_dir", None), ("spool_max_bytes", "1GiB"), ("spool_timeout", 61)]
)
def test_invalid_settings_name_their_field(name: str, value: object, tmp_path: Path) -> None:
    options: dict[str, Any] = {"spool_dir": tmp_path, "spool_timeout": 1, name: value}
    with pytest.raises(errors.InvalidArgument) as raised:
        Client(**options)
    assert raised.value.field == name


def test_every_plain_enqueue_with_a_fifo_key_stays_behind_the_spool(tmp_path: Path) -> None:
    task = NewTask("q", "t", key="k")
    with Client(spool_dir=tmp_path, spool_timeout=0.01, timeout=0.05, fail_fast=True) as client:
        assert client.enqueue_or_spool(task) is None
        calls: list[Any] = [
            client.enqueue,
            client.fetch,
            lambda task: client.enqueue_many([task]),
            lambda task: client.submit(task).result(),
            lambda task: asyncio.run(client.as_async().enqueue(task)),
            lambda task: asyncio.run(client.as_async().fetch(task)),
        ]
        for call in calls:
            with pytest.raises(errors.DeadlineExceeded, match="spool"):
                call(task)
