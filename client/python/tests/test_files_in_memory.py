"""Sources, readers and the rules of task files, with the test helpers that have no broker."""

from __future__ import annotations

import asyncio
import contextvars
import dataclasses
import datetime
import io
import os
import socket
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

import penstock
from penstock import Context, File, NewTask, Upload, default_client, errors
from penstock.testing import FakeContext, TestQueue
from penstock.testing._files import MemoryFiles

LARGE = bytes(range(251)) * 10_000


class Trickle:
    """Returns short reads, and cannot seek."""

    def __init__(self, data: bytes) -> None:
        self._data = io.BytesIO(data)

    def read(self, size: int) -> bytes:
        return self._data.read(min(size, 50_000))


def enqueue(**files: Any) -> penstock.TaskId[Any]:
    return default_client().enqueue("q", "t", files=files)


@pytest.mark.parametrize("size", [0, 1, 64 << 10, (64 << 10) + (1 << 20), 2 << 20, len(LARGE)])
def test_every_kind_of_source_arrives_intact(size: int, penstock_queue: TestQueue, tmp_path: Path) -> None:
    data, path = LARGE[:size], tmp_path / "data"
    path.write_bytes(data)
    with path.open("rb") as opened:
        sources = [data, path, str(path), opened, Trickle(data), iter([data[:9], b"", data[9:]])]
        task = enqueue(**{str(index): source for index, source in enumerate(sources)})
        assert not opened.closed
    assert [task.open_file(str(index), input=True).read() == data for index in range(6)] == [True] * 6


def test_a_file_and_its_json_form_are_passed_on(penstock_queue: TestQueue) -> None:
    (file,) = default_client().get(enqueue(a=Upload(b"data", content_type="text/x-a"))).input_files
    passed = default_client().get(enqueue(b=file, c=dataclasses.asdict(file))).input_files
    assert passed == [dataclasses.replace(file, name=name) for name in "bc"]
    assert file.content_type == "text/x-a"


def closed() -> io.BytesIO:
    with io.BytesIO() as buffer:
        return buffer


def at_end() -> io.BytesIO:
    buffer = io.BytesIO()
    buffer.write(b"data")
    return buffer


@pytest.mark.parametrize(
    ("files", "message"),
    [
        (["a.csv"], "must be a dict"),
        ({"a/b": b""}, "name must be"),
        ({"é" * 128: b""}, "name must be"),
        ({"a": "some text"}, r"text\.encode"),
        ({"a": Path(__file__).parent}, "is a directory"),
        ({"a": io.StringIO("text")}, "text mode"),
        ({"a": iter(["text"])}, "must supply bytes"),
        ({"a": at_end()}, r"seek\(0\)"),
        ({"a": {"name": "a"}}, "dict with its fields"),
        ({"a": None}, "must be a path"),
        ({Path("a"): b""}, "must be a str"),
        ({"a": closed()}, "is closed"),
        ({"a": Upload(b"", content_type="a\nb")}, "content type"),
    ],
)
def test_an_invalid_source_is_refused(files: Any, message: str, penstock_queue: TestQueue) -> None:
    with pytest.raises(errors.InvalidArgument, match=message) as raised:
        default_client().enqueue("q", "t", files=files)
    assert (raised.value.field, penstock_queue.tasks) == ("files", [])


@pytest.mark.parametrize(
    "make", [lambda: Trickle(b"data"), lambda: (each for each in [b"data"]), lambda: map(str.encode, ["data"])]
)
def test_a_stream_is_not_read_twice(make: Callable[[], Any], penstock_queue: TestQueue) -> None:
    stream = make()
    enqueue(a=stream)
    with pytest.raises(errors.InvalidArgument, match="already been read"):
        enqueue(a=stream)


def test_a_reader_must_be_rewound_after_a_failed_upload(penstock_queue: TestQueue) -> None:
    class Flaky(io.BytesIO):
        broken = True

        def read(self, size: int | None = -1) -> bytes:
            if self.broken and self.tell():
                raise OSError("the source broke")
            return super().read(size)

    reader = Flaky(LARGE)
    with pytest.raises(OSError, match="the source broke"):
        enqueue(a=reader)
    reader.broken = False
    with pytest.raises(errors.InvalidArgument, match=r"already been read.*seek\(0\)"):
        enqueue(a=reader)
    reader.seek(0)
    assert enqueue(a=reader).open_file("a", input=True).read() == LARGE


def test_the_reader_of_a_task_is_refused_at_its_end(penstock_queue: TestQueue) -> None:
    async def main() -> None:
        client = default_client().as_async()
        async with await client.open_file(task, "a", input=True) as reader:
            await reader.read()
            await client.enqueue("q", "t", files={"a": reader})

    task = enqueue(a=b"data")
    with task.open_file("a", input=True) as reader:
        reader.read()
        with pytest.raises(errors.InvalidArgument, match="at its end"):
            enqueue(a=reader)
    with pytest.raises(errors.InvalidArgument, match="at its end"):
        asyncio.run(main())


@pytest.mark.parametrize("size", [100_000, len(LARGE) + 1])
def test_a_path_that_changes_during_its_upload_is_refused(
    size: int, penstock_queue: TestQueue, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def resize(files: MemoryFiles, request: Any) -> Any:
        os.truncate(path, size)
        return upload(files, request)

    path, upload = tmp_path / "data", MemoryFiles._upload
    path.write_bytes(LARGE)
    monkeypatch.setattr(MemoryFiles, "_upload", resize)
    with pytest.raises(errors.FailedPrecondition, match="changed while it was read"):
        enqueue(a=path)
    assert penstock_queue.tasks == []


def test_an_async_call_reads_many_small_chunks_in_one_turn_of_the_loop(penstock_queue: TestQueue) -> None:
    def lines() -> Iterator[bytes]:
        for _ in range(100):
            seen.add(turn.get())
            turn.set(turn.get() + 1)
            yield b"line\n"

    seen: set[int] = set()
    turn = contextvars.ContextVar("turn", default=0)  # each hop to a thread starts with a new copy
    asyncio.run(default_client().as_async().enqueue("q", "t", files={"a": lines()}))
    assert len(seen) == 100


def test_a_file_above_the_limit_is_refused(penstock_queue: TestQueue, tmp_path: Path) -> None:
    with (tmp_path / "large").open("wb") as file:
        file.truncate((256 << 20) + 1)
    with pytest.raises(errors.InvalidArgument, match="limits.file"):
        enqueue(a=tmp_path / "large")


def test_tasks_that_cannot_upload_refuse_sources() -> None:
    files, flow = {"a": b"data"}, penstock.Workflow("flow")
    flow.call("step", NewTask("q", "t", files=files))
    with pytest.raises(errors.InvalidArgument, match=r"options\(files="):
        penstock.Handlers("q").task("t", files=files)(lambda: None)
    with pytest.raises(errors.InvalidArgument, match="not allowed in a schedule"):
        default_client().schedules.create("s", NewTask("q", "t", files=files), interval=60)
    with pytest.raises(errors.InvalidArgument, match="context.attach"):
        FakeContext().enqueue("q", "t", files=files)
    with pytest.raises(errors.InvalidArgument, match="files_from"):
        flow.enqueue()


def test_middleware_runs_before_the_upload(penstock_queue: TestQueue, monkeypatch: pytest.MonkeyPatch) -> None:
    def replace(task: Any) -> Any:
        task.options["files"]["a"] = b"changed"
        return task

    monkeypatch.setattr("penstock._producer.outgoing._middleware", [replace])
    files = {"a": b"data"}
    assert default_client().enqueue("q", "t", files=files).open_file("a", input=True).read() == b"changed"
    assert files == {"a": b"data"}


def test_a_reader_can_seek(penstock_queue: TestQueue) -> None:
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as writer:
        writer.writestr("first", LARGE)
        writer.writestr("second", b"data")
    with zipfile.ZipFile(enqueue(a=archive.getvalue()).open_file("a", input=True)) as reader:
        assert (reader.read("second"), reader.read("first")) == (b"data", LARGE)


def test_a_download_replaces_its_path_only_if_it_is_intact(penstock_queue: TestQueue, tmp_path: Path) -> None:
    path, task = tmp_path / "copy", enqueue(a=LARGE)
    path.touch(0o600)
    file = task.download("a", path, input=True)
    assert (path.read_bytes(), path.stat().st_mode & 0o777) == (LARGE, 0o600)
    path.write_bytes(b"earlier")
    corrupt = enqueue(a=dataclasses.replace(file, sha256="0" * 64))
    with pytest.raises(errors.DataLoss):
        corrupt.download("a", path, input=True)
    with pytest.raises(errors.DataLoss):
        corrupt.open_file("a", input=True).read()
    assert (os.listdir(tmp_path), path.read_bytes()) == (["copy"], b"earlier")
    with pytest.raises(errors.InvalidArgument, match="is a directory"):
        task.download("a", tmp_path, input=True)
    for missing in (tmp_path / "no" / "copy", f"{tmp_path}/no/"):
        with pytest.raises(errors.InvalidArgument, match="directory '.*/no' does not exist"):
            task.download("a", missing, input=True)


def test_a_download_does_not_replace_a_pipe(penstock_queue: TestQueue, tmp_path: Path) -> None:
    os.mkfifo(pipe := tmp_path / "pipe")
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        enqueue(a=b"data").download("a", pipe, input=True)
        assert reader.read() == b"data"


def test_an_async_client_reads_in_chunks(penstock_queue: TestQueue, tmp_path: Path) -> None:
    async def main() -> list[bytes]:
        task = await default_client().as_async().enqueue("q", "t", files={"a": LARGE})
        await task.download("a", tmp_path / "copy", input=True)
        async with await task.open_file("a", input=True) as reader:
            return [await reader.read(3), *[chunk async for chunk in reader]]

    assert b"".join(asyncio.run(main())) == LARGE == (tmp_path / "copy").read_bytes()


def test_a_download_waits_for_a_stream_writer(penstock_queue: TestQueue) -> None:
    async def main() -> None:
        near, far = socket.socketpair()
        (_, writer), (reader, other) = [await asyncio.open_connection(sock=each) for each in (near, far)]
        received = asyncio.create_task(reader.readexactly(len(LARGE)))
        await default_client().as_async().download(task, "a", writer, input=True)
        assert writer.transport.get_write_buffer_size() <= writer.transport.get_write_buffer_limits()[1]
        assert await received == LARGE
        for each in (writer, other):
            each.close()
            await each.wait_closed()

    task = enqueue(a=LARGE)
    asyncio.run(main())


def test_content_types_are_those_of_a_broker(penstock_queue: TestQueue) -> None:
    files = default_client().get(enqueue(**dict.fromkeys(["a.csv.gz", "b.XML", "c.py", "csv"], b""))).input_files
    assert [file.content_type.removeprefix("application/") for file in files] == ["gzip", "xml", *["octet-stream"] * 2]


def test_a_completed_task_has_its_inputs_only_with_keep_input(penstock_queue: TestQueue) -> None:
    nothing = penstock.Handlers("q").task("files.nothing")(lambda: None)
    dropped, kept = (nothing.options(files={"a": b"data"}, keep_input=keep).enqueue() for keep in (False, True))
    penstock_queue.run_until_idle()
    assert kept.open_file("a", input=True).read() == b"data"
    with pytest.raises(errors.NotFound, match="keep_input"):
        dropped.open_file("a", input=True)


def test_links_follow_the_rules_of_a_broker(penstock_queue: TestQueue) -> None:
    linked = penstock.Handlers("q").task("files.linked")(lambda: None)
    task = linked.options(files={"a": b""}, keep_input=True).enqueue()
    penstock_queue.advance(86_400)
    link = task.file_link("a b", lifetime=60)
    assert link.url == f"https://penstock.invalid/{task}/a%20b"
    assert link.expire_time > datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=23)
    assert task.file_link("a", input=True).url != task.file_link("a").url
    with pytest.raises(errors.NotFound):
        task.file_link("b", input=True)
    for name, lifetime in (("a", 0), ("a", 31 * 86_400), ("a/b", 60)):
        with pytest.raises(errors.InvalidArgument):
            task.file_link(name, lifetime=lifetime)
    task.wait()
    with pytest.raises(errors.NotFound, match="input=True"):
        task.file_link("a")


def test_a_link_to_a_file_selects_its_side(penstock_queue: TestQueue) -> None:
    @penstock.Handlers("q").task("files.same-name")
    def same_name(context: Context) -> None:
        context.attach("a", b"output")

    task = same_name.options(files={"a": b"input"}, keep_input=True).enqueue()
    info = default_client().wait_task(task)
    links = [task.file_link(file).url for file in (*info.input_files, *info.files)]
    assert links == [task.file_link("a", input=True).url, task.file_link("a").url]


def test_a_payload_does_not_keep_a_file(penstock_queue: TestQueue) -> None:
    @penstock.Handlers("q").task("files.late")
    def late(context: Context, file: File | None = None) -> None:
        if file is None:
            context.enqueue(late.with_args(context.files["a"]))
        else:
            with pytest.raises(errors.NotFound, match="no task has it"):
                context.open(file)

    late.options(files={"a": b""}).enqueue()
    penstock_queue.run_until_idle()
    assert [task.state for task in penstock_queue.tasks] == ["completed"] * 2


def test_a_retry_keeps_only_the_files_of_completed_steps_and_checkpoints(penstock_queue: TestQueue) -> None:
    @penstock.Handlers("q").task("files.retried")
    def retried(context: Context) -> None:
        def fail_once() -> None:
            if "failed" not in seen:
                seen.add("failed")
                context.attach("failed step", b"")
                raise RuntimeError

        if not context.checkpoint:
            context.attach("checkpoint", b"")
            context.save_checkpoint(1)
        stored = context.step.run("store", lambda: context.attach("step", b"data"))
        context.step.options(max_attempts=2).run("flaky", fail_once)
        if "retried" not in seen:
            seen.add("retried")
            context.attach("stale", b"")
            raise RuntimeError
        context.attach("copy", context.open(stored))

    seen: set[str] = set()
    task = retried.enqueue()
    with pytest.raises(errors.FailedPrecondition, match="unfinished"):
        task.open_file("copy")
    task.wait()
    assert [file.name for file in default_client().get(task).files] == ["checkpoint", "copy", "step"]
    assert task.open_file("copy").read() == b"data"


@pytest.mark.parametrize("in_step", [False, True])
@pytest.mark.parametrize(
    "misuse",
    [
        lambda c: c.open("missing"),
        lambda c: c.attach("..", b""),
        lambda c: c.attach("a", "<p>text</p>"),
        lambda c: c.attach("a", iter(["text"])),
        lambda c: c.attach("a", {"rows": 1}),
    ],
)
def test_a_permanent_error_rejects_the_task(misuse: Any, in_step: bool) -> None:
    handlers, calls = penstock.Handlers("q"), []

    @handlers.task("files.misused")
    def misused(context: Context) -> None:
        def body() -> None:
            calls.append(1)
            misuse(context)

        context.step.options(max_attempts=3).run("step", body) if in_step else body()

    with TestQueue(handlers), pytest.raises(errors.TaskDead, match="rejected"):
        misused.enqueue().wait()
    assert calls == [1]


def test_a_blocking_call_is_refused_on_the_loop_and_after_the_run(penstock_queue: TestQueue) -> None:
    @penstock.Handlers("q").task("files.blocking", max_attempts=1)
    async def blocking(context: Context) -> None:
        contexts.append(context)
        context.attach("a", b"")

    contexts: list[Context] = []
    with pytest.raises(errors.TaskDead, match="await context.aattach"):
        blocking.enqueue().wait()
    with pytest.raises(errors.FailedPrecondition, match="has ended"):
        contexts[0].attach("a", b"")


def test_an_oversized_result_names_attach(penstock_queue: TestQueue) -> None:
    large = penstock.Handlers("q").task("files.large")(lambda: LARGE)
    with pytest.raises(errors.TaskDead, match="context.attach"):
        large.enqueue().wait()


def test_assertions_compare_the_content(penstock_queue: TestQueue) -> None:
    enqueue(a=io.BytesIO(b"data"))
    penstock_queue.assert_enqueued(NewTask("q", "t", files={"a": b"data"}))
    penstock_queue.assert_enqueued("t", files={"a": b"other"}, count=0)
    penstock_queue.assert_enqueued("t", files={"b": io.BytesIO()}, count=0)


def test_a_follow_up_with_another_file_is_not_a_repeat(penstock_queue: TestQueue) -> None:
    handlers = penstock.Handlers("q")

    @handlers.task("files.split")
    def split(context: Context) -> None:
        for content in (b"same", b"%d" % context.attempt):
            context.enqueue("q", "part", files={"in": context.attach(content.decode(), content)}, delay=60)
        context.save_checkpoint(1)
        if context.attempt == 1:
            raise RuntimeError

    split.enqueue().wait()
    for content in (b"same", b"1", b"2"):
        penstock_queue.assert_enqueued("part", files={"in": content})


def test_an_input_keeps_its_name_if_another_has_the_same_content() -> None:
    @penstock.Handlers("q").task("files.twins")
    def twins(context: Context) -> list[str]:
        assert context.files is context.files
        return [context.open(name).file.name for name in context.files]

    with TestQueue():
        (file,) = default_client().get(twins.options(files={"a": b""}).enqueue()).input_files
        assert twins.options(files={"a": file, "b": file}).enqueue().wait() == ["a", "b"]


def test_a_fake_context_has_files() -> None:
    context = FakeContext(files={"a.html": b"data"})
    file: File = context.attach("b", context.files["a.html"])
    context.enqueue("q", "t", files={"c": file})
    assert (context.attached, file.content_type) == ({"b": b"data"}, "text/html")
    context.cancel()
    with pytest.raises(penstock.Cancelled):
        context.open("a.html")
