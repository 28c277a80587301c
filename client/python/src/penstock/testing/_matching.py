"""Compares recorded tasks with what a test expects."""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Mapping
from typing import Any

from google.protobuf.message import Message
from google.protobuf.text_format import MessageToString

from penstock import _payload
from penstock._costs import normalize_costs
from penstock._files.models import File
from penstock._files.sources import parse_files
from penstock._new_task import NewTask
from penstock._options import POSITIONAL_HEADER, fill_spec, write_task
from penstock._proto import task_pb2 as pb
from penstock._task import Task
from penstock.testing._store import DEFAULT_PRIORITY


class Pattern:
    """Matches tasks that have everything it specifies; they may have further options and headers."""

    def __init__(self, task: NewTask[Any] | Task[..., Any] | str, options: Mapping[str, Any]) -> None:
        own_files = task.options if isinstance(task, NewTask) else task._options if isinstance(task, Task) else {}
        files = options.get("files") or own_files.get("files") or {}
        self._checksums = {source.name: _checksum(source.content) for source in parse_files(files)}
        if isinstance(task, NewTask):
            spec = write_task(task.queue, task.type, task.payload, {**task.options, "files": None})
            self.spec = pb.TaskSpec.FromString(spec)
            if POSITIONAL_HEADER in self.spec.headers:
                del self.spec.headers[POSITIONAL_HEADER]
        elif isinstance(task, str):
            self.spec = pb.TaskSpec(type=task)
        elif isinstance(task, Task):
            self.spec = pb.TaskSpec(type=task.type)
            # Only what options() changed: an enqueue may override the options of the definition.
            definition = task._definition
            if task._queue is not definition._queue:
                self.spec.queue = task._queue()
            own, defined = normalize_costs(task._options), normalize_costs(definition._options)
            fill_spec(
                self.spec,
                {name: value for name, value in own.items() if name != "files" and value != defined.get(name)},
            )
        else:
            raise TypeError(f"expected task.with_args(...), a task function or the name of a task type, got {task!r}")
        self._has_payload = isinstance(task, NewTask)
        fill_spec(self.spec, {**options, "files": None})

    def describe(self) -> str:
        return describe(self.spec) + "".join(f" file {name!r}" for name in self._checksums)

    def matches(self, spec: pb.TaskSpec) -> bool:
        files = {file.name: file.sha256 for file in spec.files}
        if not all(name in files and sha256 in (None, files[name]) for name, sha256 in self._checksums.items()):
            return False
        return _contains(spec, self.spec) and (not self._has_payload or _arguments(spec) == _arguments(self.spec))


def _checksum(content: object) -> str | None:
    """None for a stream, which can be read only once, so that only its name is compared."""
    if isinstance(content, File):
        return content.sha256
    if isinstance(content, str | os.PathLike):
        with open(content, "rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    return hashlib.sha256(content).hexdigest() if isinstance(content, bytes | bytearray | memoryview) else None


def _contains(actual: Message, expected: Message) -> bool:
    for field, value in expected.ListFields():
        found = getattr(actual, field.name)
        if field.has_presence and not actual.HasField(field.name):
            matches = (field.name, value) == ("priority", DEFAULT_PRIORITY)
        elif field.name in ("retry_policy", "unique_key", "cache"):
            matches = _contains(found, value)
        elif field.name == "headers":
            matches = dict(value).items() <= dict(found).items()
        else:
            matches = field.name == "payload" or found == value
        if not matches:
            return False
    return True


def _arguments(spec: pb.TaskSpec) -> object:
    if spec.payload in (b"", b"null", b"{}"):
        return None
    return json.loads(spec.payload) if spec.content_type == _payload.JSON else spec.payload


def describe(spec: pb.TaskSpec) -> str:
    options = pb.TaskSpec()
    options.CopyFrom(spec)
    for name in ("type", "payload", "content_type"):
        options.ClearField(name)
    payload = spec.payload[:500].decode(errors="backslashreplace")
    return f"{spec.type} {payload} {MessageToString(options, as_one_line=True)}".rstrip()
