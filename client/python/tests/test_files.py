"""Task files with a real broker. tests/languages/cases/files.yaml has the rules that all libraries share."""

from __future__ import annotations

import asyncio
import contextvars
import hashlib
import io
import json
import sqlite3
import threading
import tracemalloc
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

import penstock
from penstock import Client, Context, File, NewTask, Worker, default_client, errors
from penstock._worker.outbox import Outbox
from penstock._worker.worker_core import WorkerCore
from penstock.testing import TestBroker
from worker_support import PATIENCE, death_of, until

LARGE = bytes(range(251)) * 10_000
tasks = penstock.Handlers("files")


@tasks.task
def reverse(context: Context) -> File:
    with context.open("in") as reader:
        return context.attach("out", reader.read()[::-1])


@tasks.task
async def reverse_async(context: Context) -> File:
    async with await context.aopen("in") as reader:
        return await context.aattach("out", (await reader.read())[::-1])


@tasks.task(processes=True)
def reverse_in_child(context: Context) -> File:
    return reverse.function(context)  # type: ignore[no-any-return]


@tasks.batch("reverse_batch", max_size=2)
def reverse_batch(contexts: list[Context], payloads: list[Any]) -> list[File]:
    return [reverse.function(context) for context in contexts]


def stored_bytes(client: Client) -> int:
    return client.queues.get("q").stats.stored_bytes


def test_every_kind_of_handler_reads_and_attaches(penstock_broker: TestBroker) -> None:
    client = default_client()
    types = [reverse.type, reverse_async.type, reverse_in_child.type, "reverse_batch"]
    with Worker(tasks):
        ids = client.enqueue_many(NewTask("files", type_, files={"in": LARGE}) for type_ in types)
        results = client.wait_all(ids, PATIENCE, type=File)
    for task, file in zip(ids, results, strict=True):
        assert client.get(task).files == [file]
        assert file.sha256 == hashlib.sha256(LARGE[::-1]).hexdigest()
        assert task.open_file("out").read() == LARGE[::-1]


def test_every_form_of_enqueue_uploads(penstock_broker: TestBroker, tmp_path: Path) -> None:
    async def chunks() -> AsyncIterator[bytes]:
        yield b"da"
        yield b"ta"

    async def enqueue_async() -> list[str]:
        other = client.as_async()
        return [
            await other.enqueue("q", "t", files={"in": chunks()}),
            *await other.enqueue_many([task]),
            *await other.enqueue_all([task]),
            str(await other.enqueue_or_spool(task)),
        ]

    task: NewTask = NewTask("q", "t", files={"in": b"data"})
    with Client(spool_dir=tmp_path) as client:
        ids = [client.submit(task).result(), str(client.enqueue_or_spool(task)), *client.enqueue_all([task] * 2)]
        assert [client.open_file(each, "in", input=True).read() for each in (*ids, *asyncio.run(enqueue_async()))] == [
            b"data"
        ] * 8


def test_a_task_with_files_is_not_spooled(tmp_path: Path) -> None:
    with Client(spool_dir=tmp_path, fail_fast=True) as client:
        with pytest.raises(errors.Unavailable):
            client.enqueue_or_spool("q", "t", files={"in": b"data"})
        assert client.spool_status().pending == 0


def test_a_missing_path_fails_before_anything_is_sent(tmp_path: Path) -> None:
    with Client(fail_fast=True) as client, pytest.raises(errors.InvalidArgument, match=r"tasks\[1\].*cannot read"):
        client.enqueue_many([NewTask("q", "t", files={"a": b""}), NewTask("q", "t", files={"a": tmp_path / "no"})])


def test_failed_calls_abort_their_uploads(penstock_broker: TestBroker) -> None:
    def broken() -> Iterator[bytes]:
        yield LARGE
        raise OSError("the source broke")

    client = default_client()
    client.queues.create("q")
    with pytest.raises(OSError, match="the source broke"):
        client.enqueue("q", "t", files={"first": b"data", "second": broken()})
    with pytest.raises(errors.InvalidArgument, match="tags"):
        client.enqueue("q", "t", files={"in": LARGE}, tags=[""])
    until(lambda: stored_bytes(client) == 0)


def test_cancelling_an_async_upload_aborts_it(penstock_broker: TestBroker) -> None:
    async def main() -> None:
        stalled = asyncio.Event()

        async def chunks() -> AsyncIterator[bytes]:
            yield LARGE
            stalled.set()
            await asyncio.Future()

        enqueue = asyncio.create_task(client.as_async().enqueue("q", "t", files={"in": chunks()}))
        await stalled.wait()
        assert stored_bytes(client) > 0
        enqueue.cancel()
        with pytest.raises(asyncio.CancelledError):
            await enqueue

    client = default_client()
    client.queues.create("q")
    asyncio.run(main())
    until(lambda: stored_bytes(client) == 0)


def test_transfers_survive_a_restart(penstock_broker: TestBroker) -> None:
    def chunks() -> Iterator[bytes]:
        yield LARGE
        penstock_broker.stop()
        penstock_broker.start()
        yield LARGE

    task = default_client().enqueue("q", "t", files={"in": chunks()}, timeout=PATIENCE)
    with task.open_file("in", input=True) as reader:
        penstock_broker.stop()
        penstock_broker.start()
        assert reader.read() == LARGE * 2


def test_memory_does_not_grow_with_the_size(penstock_broker: TestBroker, tmp_path: Path) -> None:
    with (tmp_path / "large").open("wb") as file:
        file.truncate(64 << 20)
    tracemalloc.start()
    try:
        default_client().enqueue("q", "t", files={"in": tmp_path / "large"}).download(
            "in", tmp_path / "copy", input=True
        )
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert (tmp_path / "copy").stat().st_size == 64 << 20
    assert peak < 32 << 20


def test_an_oversized_output_rejects_the_task() -> None:
    handlers = penstock.Handlers("q")

    @handlers.task
    def large(context: Context) -> None:
        context.attach("out", LARGE)

    with TestBroker("--limits.file=1MiB") as broker, Worker(handlers, endpoint=broker.endpoint):
        task = broker.client().enqueue(large.with_args())
        with pytest.raises(errors.TaskDead, match="rejected.*limits.file"):
            task.wait(PATIENCE)


def test_a_cancellation_ends_an_attach(penstock_broker: TestBroker) -> None:
    handlers, started = penstock.Handlers("q"), threading.Event()

    @handlers.task
    def endless(context: Context) -> None:
        def chunks() -> Iterator[bytes]:
            yield LARGE
            started.set()
            context.sleep(PATIENCE)
            yield LARGE

        context.attach("out", chunks())

    with Worker(handlers):
        task = endless.enqueue()
        assert started.wait(PATIENCE)
        default_client().cancel(task)
        with pytest.raises(errors.TaskCancelled):
            task.wait(PATIENCE)


@pytest.mark.parametrize("in_step", [False, True])
def test_returning_during_an_attach_on_a_thread_rejects_the_task(in_step: bool, penstock_broker: TestBroker) -> None:
    handlers, started, finished = penstock.Handlers("q"), threading.Event(), threading.Event()

    def chunks() -> Iterator[bytes]:
        started.set()
        finished.wait(PATIENCE)
        yield b"data"

    @handlers.task
    def hasty(context: Context) -> None:
        def start() -> None:
            pool.submit(contextvars.copy_context().run, context.attach, "out", chunks())
            started.wait(PATIENCE)

        context.step.run("start", start) if in_step else start()

    with ThreadPoolExecutor() as pool, Worker(handlers):
        try:
            with pytest.raises(errors.TaskDead, match="rejected.*still attaching 'out'"):
                hasty.enqueue().wait(PATIENCE)
        finally:
            finished.set()


def test_an_attach_that_is_not_awaited_rejects_the_task(penstock_broker: TestBroker) -> None:
    handlers, attaches = penstock.Handlers("q"), []

    async def endless() -> AsyncIterator[bytes]:
        await asyncio.Future()
        yield b""

    @handlers.task
    async def hasty(context: Context) -> None:
        attaches.append(asyncio.create_task(context.aattach("out", endless())))

    @handlers.task
    async def impatient(context: Context) -> None:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(context.aattach("out", endless()), 0.001)

    with Worker(handlers):
        impatient.enqueue().wait(PATIENCE)
        with pytest.raises(errors.TaskDead, match="rejected.*still attaching 'out'"):
            hasty.enqueue().wait(PATIENCE)


def test_a_cancellation_ends_an_async_attach_whose_reader_is_blocked(penstock_broker: TestBroker) -> None:
    handlers, started, finished = penstock.Handlers("q"), threading.Event(), threading.Event()

    def chunks() -> Iterator[bytes]:
        started.set()
        finished.wait()
        yield b""

    @handlers.task
    async def stalled(context: Context) -> None:
        await context.aattach("out", chunks())

    with Worker(handlers):
        try:
            task = stalled.enqueue()
            assert started.wait(PATIENCE)
            default_client().cancel(task)
            with pytest.raises(errors.TaskCancelled):
                task.wait(PATIENCE)
        finally:
            finished.set()


@tasks.task(processes=True, max_attempts=2, initial_backoff=0.001)
def resume_in_child(context: Context) -> bytes:
    return resume.function(context)  # type: ignore[no-any-return]


@tasks.task(max_attempts=2, initial_backoff=0.001)
def resume(context: Context) -> bytes:
    if context.attempt > 1:
        return context.open(context.read_checkpoint(File)).read()
    for content in (b"first", b"saved"):
        context.save_checkpoint(context.attach("state", content))
    context.attach("state", b"unsaved")
    context.attach("stale", b"")
    raise penstock.Retry(delay=0)


@pytest.mark.parametrize("handler", [resume, resume_in_child])
def test_a_checkpoint_keeps_exactly_the_files_before_it(
    handler: Any, penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    def hold(core: WorkerCore, run: Any, checkpoint: Any) -> None:
        """As on a slow Work stream, the frame with the checkpoint arrives only with the outcome."""
        run.checkpoint = held[run.id] = checkpoint

    def add_after_checkpoint(outbox: Outbox, run: Any, *outcome: Any) -> None:
        if run.id in held:
            outbox.progress[run.id] = (run.token, 0.0, "", held.pop(run.id))
        add(outbox, run, *outcome)

    held: dict[str, Any] = {}
    add = Outbox.add
    monkeypatch.setattr(WorkerCore, "on_checkpoint", hold)
    monkeypatch.setattr(Outbox, "add", add_after_checkpoint)
    with Worker(tasks):
        task = handler.enqueue()
        assert task.wait(PATIENCE) == b"saved"
    assert [file.name for file in default_client().get(task).files] == ["state"]
    assert task.open_file("state").read() == b"saved"


def test_the_children_of_a_map_share_a_file(penstock_broker: TestBroker) -> None:
    handlers = penstock.Handlers("q")

    @handlers.task
    def pick(context: Context, index: int) -> int:
        return context.open("in").read()[index]

    @handlers.task
    async def parent(context: Context) -> list[int]:
        file = await context.astep.run("export", context.aattach, "in", b"\x05\x07")
        return [each async for each in await context.astep.map("pick", pick.options(files={"in": file}), [0, 1])]

    @handlers.task
    def without_attach(context: Context) -> None:
        context.step.call("pick", pick.options(files={"in": b"data"}), 0)

    with Worker(handlers):
        assert parent.enqueue().wait(PATIENCE) == [5, 7]
        assert "context.attach" in death_of(without_attach.enqueue())[1]


def test_a_child_reads_its_argument_and_a_returned_file_is_passed_up(penstock_broker: TestBroker) -> None:
    handlers = penstock.Handlers("q")

    @handlers.task
    def upper(context: Context, file: File) -> File:
        return context.attach("out", context.open(file).read().upper())

    @handlers.task
    def parent(context: Context) -> File:
        return context.step.call("upper", upper, context.files["in"])

    with Worker(handlers):
        task = parent.options(files={"in": b"data"}).enqueue()
        assert task.open_file(task.wait(PATIENCE)).read() == task.open_file("out").read() == b"DATA"


def test_an_outbox_row_refers_to_an_upload_that_outlasts_the_relay(penstock_broker: TestBroker) -> None:
    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE penstock_outbox (uid, queue, type, payload, options)")
        penstock.enqueue_in(database, NewTask("q", "t", files={"in": io.BytesIO(b"data")}))
        (options,) = database.execute("SELECT options FROM penstock_outbox").fetchone()
    penstock_broker.advance(6 * 86_400)
    client = default_client()
    response = client.call("TaskService/Enqueue", {"task": json.loads(options) | {"queue": "q", "type": "t"}})
    assert client.open_file(response["result"]["taskId"], "in", input=True).read() == b"data"


def test_the_cache_compares_the_content_of_files(penstock_broker: TestBroker) -> None:
    def task(content: Any) -> NewTask[File]:
        return reverse.options(files={"in": content}, cache={"ttl": 600}).with_args()

    client = default_client()
    with Worker(tasks):
        first, same, other = (client.fetch(task(content), PATIENCE).task_id for content in (b"a", b"a", b"b"))
    assert first == same != other
    with pytest.raises(errors.InvalidArgument, match="key=task.cache.key"):
        client.invalidate_cache(task(b"a"))
