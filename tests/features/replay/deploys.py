"""Trials that deploy an edited program while the task is suspended, and roll it back if the workflow stops."""

from datetime import UTC, datetime

import edits
from deployment import Broker, Json
from programs import RELEASES, RESUME, Block, walk
from trial import Interruption, Trial


class EditTrial(Trial):
    """`program` is the one that must explain the whole history: the edited one, or the original after a rollback."""

    def __init__(self, broker: Broker, seed: int, program: Block, interruption: Interruption) -> None:
        super().__init__(broker, seed, program, interruption)
        self._original = self.program
        self._edit = edits.choose(self.program, self._random)
        self._steps = {node["name"]: node for node in walk(self._edit.program) if "name" in node} | self._steps
        self._may_stop = False
        self._runs_at_rollback: int | None = None

    def on_stop(self, stop: Json) -> None:
        if self.runs == self._runs_at_rollback:
            return
        if not self._may_stop or stop["reason"] != "STOP_REASON_MISMATCH" or not stop.get("step"):
            super().on_stop(stop)
            return
        self.program, self._may_stop, self._runs_at_rollback = self._original, False, self.runs
        self._roll_back()

    def category(self) -> str:
        return super().category() + ("" if self._runs_at_rollback is None else " with a rollback")

    def describe(self) -> str:
        return f"{super().describe()}, edit: {self._edit.description}, counted as: {self.category()}"

    def _on_wait(self) -> None:
        if not self.interrupted:
            steps = self.workflow().get("steps", [])
            # Only the signal may wake the task, so that the stored steps are those that the new code finds.
            if any(map(_can_wake, steps)) or self.task()["state"] != "TASK_STATE_BLOCKED":
                return
            self.interrupted = True
            if self._deploy():
                stored, conflicts = {step["name"].partition(".")[0] for step in steps}, self._edit.conflicts
                self.program, self._may_stop = self._edit.program, conflicts is None or not stored.isdisjoint(conflicts)
        self._signal(RESUME, RESUME)

    def _deploy(self) -> bool:
        """Returns whether the task continues with the edited program."""
        return True

    def _roll_back(self) -> None:
        # Otherwise, the broker replays the workflow by itself.
        if self._random.random() < 0.7:
            self._broker.call("WorkflowService/RetryWorkflow", taskId=self.task_id)


class ReleaseTrial(EditTrial):
    """Two releases are running. The one that did not start the task gets the edit, and at odd points also the task."""

    _first_release = ""
    _pinned_release = ""

    def _begin_run(self, request: Json) -> Block:
        if self._pinned_release not in ("", request["release"]):
            self.history.faults.append(f"a task of {self._pinned_release} ran on {request['release']}")
        return super()._begin_run(request)

    def _deploy(self) -> bool:
        self._first_release = self._pinned_release = self.task().get("release", "")
        if not self._first_release:
            self.history.faults.append("a suspended task has no release")
        if self.interruption.number % 2 == 0:
            return False
        self._move(next(release for release in RELEASES if release != self._first_release))
        return True

    def _roll_back(self) -> None:
        self._move(self._first_release)

    def _move(self, release: str) -> None:
        self._pinned_release = release
        self._broker.call("TaskService/UpdateTask", taskId=self.task_id, release=release)


def _can_wake(step: Json) -> bool:
    if step["state"] not in ("STEP_STATE_RUNNING", "STEP_STATE_PENDING"):
        return False
    if "wakeTime" in step:
        return datetime.fromisoformat(step["wakeTime"]) > datetime.now(UTC)
    return step["state"] == "STEP_STATE_RUNNING" and step["kind"] in ("STEP_KIND_CALL", "STEP_KIND_MAP")
