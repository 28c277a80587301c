"""Helpers that the tests of releases share."""

from typing import Any

from harness.messages import Json, encode
from harness.task_case import Run, TaskCase
from harness.waiting import until

RESULT: Json = {"result": {"data": encode(1)}}
NO_RELEASE = "CODE_NO_WORKER_WITH_RELEASE"


class ReleaseCase(TaskCase):
    def begin(self, release: str, **fields: Any) -> Run:
        """Returns a running handler that has stored a step."""
        self.start({"type": "h"}, **fields)
        run = self.take("h", release=release, labels=fields.get("workerLabels", {}))
        run.apply("first", run=RESULT)
        return run

    def waiting(self, release: str, **fields: Any) -> str:
        """Returns a workflow that waits for the signal go."""
        run = self.begin(release, **fields)
        run.apply("wait", signal={"name": "go"})
        return run.suspend("wait")

    def due(self, release: str, **fields: Any) -> str:
        task = self.waiting(release, **fields)
        self.signal(task, "go")
        until(lambda: self.state(task) == "available")
        return task

    def stopped(self, release: str) -> str:
        """Returns a workflow that is not replayed without an operator."""
        task = self.due(release)
        error = {"type": "Stopped", "message": "step first is repeated"}
        outcome = {"reject": True, "stop": "STOP_REASON_INVALID_STEP", "step": "first", "error": error}
        self.take("h", release=release).end({"failed": outcome})
        return task

    def release(self, task: str) -> str:
        return str(self.get(task).get("release", ""))

    def stats(self) -> Json:
        return dict(self.call("GetQueue", name="q")["queue"].get("stats", {}))

    def pinned(self) -> dict[str, int]:
        return {one["release"]: int(one["tasks"]) for one in self.stats().get("releases", [])}

    def move(self, task: str, release: str, **fields: Any) -> Json:
        return self.call("UpdateTask", taskId=task, release=release, **fields)
