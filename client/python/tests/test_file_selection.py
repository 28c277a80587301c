"""Which file a name or a handle selects. A TestQueue and a broker must agree."""

from __future__ import annotations

import dataclasses
import io
from collections.abc import Iterator

import pytest

import penstock
from penstock import Context, File, default_client, errors
from penstock.testing import TestQueue
from worker_support import PATIENCE

tasks = penstock.Handlers("selection")


@tasks.task
def redact(context: Context, fail: bool = False) -> File:
    redacted = context.attach("doc", b"redacted", "text/x-redacted")
    if fail:
        raise penstock.Reject
    return redacted


@tasks.task
def read(context: Context, file: File) -> bytes:
    assert context.open(file).file == context.download(file, io.BytesIO()) == file
    return context.open(file).read()


@tasks.task
def return_inputs(context: Context) -> list[File]:
    context.attach("taken", b"output")
    context.attach("renamed", context.files["attached"])
    return [context.files[name] for name in ("returned", "taken", "attached")]


@pytest.fixture(autouse=True, params=["memory", "broker"])
def backend(request: pytest.FixtureRequest) -> Iterator[None]:
    if request.param == "broker":
        request.getfixturevalue("penstock_broker")
    with penstock.Worker(tasks) if request.param == "broker" else TestQueue(tasks):
        yield


def test_a_name_selects_an_input_only_on_request() -> None:
    definition = redact.options(files={"doc": b"secret"})
    unfinished, dead = definition.options(delay=3_600).enqueue(), definition.enqueue(fail=True)
    default_client().wait_task(dead, PATIENCE)
    with pytest.raises(errors.FailedPrecondition, match="to read the input"):
        unfinished.open_file("doc")
    for call in (dead.open_file, dead.file_link):
        with pytest.raises(errors.NotFound, match="to read the input"):
            call("doc")
    assert [task.open_file("doc", input=True).read() for task in (unfinished, dead)] == [b"secret"] * 2


def test_a_file_selects_an_input_or_an_output() -> None:
    task = redact.options(files={"doc": b"secret"}, keep_input=True).enqueue()
    output, copy = task.wait(PATIENCE), io.BytesIO()
    (input,) = default_client().get(task).input_files
    assert (task.download(output, copy), copy.getvalue()) == (output, b"redacted")
    assert task.open_file(dataclasses.asdict(input)).read() == b"secret"
    with pytest.raises(errors.NotFound):
        task.file_link(dataclasses.replace(output, file_id="0" * len(output.file_id)))


def test_a_handler_reads_a_file_while_any_task_has_it() -> None:
    owner = redact.options(files={"doc": b"secret"}, delay=3_600).enqueue()
    (file,) = default_client().get(owner).input_files
    assert read.enqueue(file).wait(PATIENCE) == b"secret"
    assert read.enqueue(redact.enqueue().wait(PATIENCE)).wait(PATIENCE) == b"redacted"
    with pytest.raises(errors.TaskDead, match="rejected.*no task has it"):
        read.enqueue(dataclasses.replace(file, file_id="0" * len(file.file_id))).wait(PATIENCE)


def test_a_returned_input_becomes_an_output_unless_it_is_one_or_its_name_is_taken() -> None:
    names = ["returned", "taken", "attached", "unused"]
    task = return_inputs.options(files={name: name.encode() for name in names}).enqueue()
    task.wait(PATIENCE)
    outputs = {file.name: task.open_file(file).read() for file in default_client().get(task).files}
    assert outputs == {"returned": b"returned", "taken": b"output", "renamed": b"attached"}
