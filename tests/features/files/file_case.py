"""Uploads, attaches and reads files through FileService."""

import base64
import hashlib
import random
from typing import Any

from harness.broker import b64
from harness.messages import Json, lease_of
from harness.task_case import Run, TaskCase
from harness.waiting import until

CHUNK = 64 << 10
# Large enough to tell files from the broker's overhead in stored bytes.
UNIT = 50_000
RETRY: Json = {"failed": {"retryAfter": "0s", "error": {"message": "again"}}}


def content(seed: int, size: int = UNIT) -> bytes:
    return random.Random(seed).randbytes(size)


def checksum(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def names(owner: Json) -> list[str]:
    return [file["name"] for file in owner.get("files", [])]


class FileCase(TaskCase):
    def part(self, data: bytes = b"", **fields: Any) -> Json:
        request = {"queue": "q", "name": "f", "data": b64(data), **fields}
        return dict(self.b.grpc("UploadFile", request, self.token)["file"])

    def upload(self, name: str, data: bytes, **fields: Any) -> Json:
        file: Json = {"fileId": ""}
        for offset in range(0, len(data) or 1, CHUNK):
            last = {"sha256": checksum(data)} if offset + CHUNK >= len(data) else {}
            piece = data[offset : offset + CHUNK]
            file = self.part(piece, name=name, fileId=file["fileId"], offset=offset, **last, **fields)
        return file

    def attach(self, run: Run, name: str, data: bytes, step: str = "") -> Json:
        file = self.upload(name, data, queue=run.spec["queue"], **lease_of(run.delivery))
        run.call("AttachFile", file=file, step=step)
        return file

    def read(self, task: str, name: str = "", **fields: Any) -> bytes:
        response = self.b.grpc("ReadFile", {"taskId": task, "name": name, **fields}, self.token)
        return base64.b64decode(response.get("data", ""))

    def read_input(self, task: str, name: str, **fields: Any) -> bytes:
        return self.read(task, name, input=True, **fields)

    def read_in(self, run: Run, name: str = "", **fields: Any) -> bytes:
        return self.read(run.id, name, fencingToken=run.delivery["fencingToken"], **fields)

    def outputs(self, task: str) -> dict[str, bytes]:
        return {name: self.read(task, name) for name in names(self.ends(task, "completed"))}

    def await_files(self, count: int, queue: str = "q") -> None:
        """Waits until the queue stores this many files of UNIT bytes."""
        until(f"{queue} stores {count} files", lambda: self.count("storedBytes", queue) // UNIT == count)
