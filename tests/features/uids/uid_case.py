"""Acts as the relay of an outbox, and waits for tasks."""

import secrets
import time
import uuid
from typing import Any

from harness.broker import GrpcStream
from harness.messages import Json, child, word
from harness.task_case import TaskCase

DAY = 86400
ROOT = {"who": ["root"], "queues": ["*"], "rights": ["all"]}


def new_uid(age: int = 0) -> str:
    """Returns a UUIDv7 that is `age` seconds old."""
    milliseconds = int((time.time() - age) * 1000)
    return str(uuid.UUID(f"{milliseconds:012x}70008{secrets.randbits(60):015x}"))


def outcome_of(entry: Json) -> str | int:
    """Returns the state or the error code of an entry of WaitTasks."""
    return word(entry["task"]["state"]) if "task" in entry else int(entry["errorCode"])


class UidCase(TaskCase):
    def arrive(self, uid: str, queue: str = "q", **fields: Any) -> str:
        """Enqueues a row, and returns the ID of its task."""
        tasks = [child("t", queue=queue, **fields)]
        response = self.call("AdvanceCursor", queue=queue, name=secrets.token_hex(8), tasks=tasks, uids=[uid])
        return str(response["results"][0]["taskId"])

    def reject(self, uid: str, queue: str = "q", reason: str = "too large") -> None:
        self.call("RejectRows", rows=[{"uid": uid, "queue": queue, "reason": reason}])

    def open(self, method: str, **request: Any) -> GrpcStream:
        stream: GrpcStream = self.enterContext(self.b.grpc_stream(method, request, self.token))
        return stream

    def watch(self, uid: str) -> GrpcStream:
        """Starts to watch a row that has not arrived."""
        stream = self.open("WatchTask", taskId=uid)
        task = next(stream)["task"]
        self.assertEqual((task["taskId"], word(task["state"])), (uid, "scheduled"))
        return stream

    def peek(self, task: str, timeout: str = "0s") -> str:
        """Returns the state that a wait shows."""
        return word(self.call("WaitTask", taskId=task, timeout=timeout)["task"]["state"])

    def wait_once(self, *tasks: str, **fields: Any) -> dict[int, str | int]:
        entries = self.call("WaitTasks", taskIds=tasks, **fields).get("entries", [])
        return {entry.get("index", 0): outcome_of(entry) for entry in entries}

    def wait_all(self, *tasks: str) -> list[Json]:
        """Repeats WaitTasks as the libraries do, and returns one entry per task."""
        found: dict[int, Json] = {}
        while missing := [index for index in range(len(tasks)) if index not in found]:
            entries = self.call("WaitTasks", taskIds=[tasks[index] for index in missing])["entries"]
            found |= {missing[entry.get("index", 0)]: entry for entry in entries}
        return [found[index] for index in range(len(tasks))]
