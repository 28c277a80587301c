"""Stores the results of `step.run` for the test helpers that have no broker."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping
from typing import Any

from penstock._outcome import Limits
from penstock._proto import workflow_service_pb2 as pb
from penstock._proto.task_pb2 import Task
from penstock._rpc import intercept
from penstock._workflows.history import MARKER
from penstock.testing._files import MemoryFiles
from penstock.testing._output import RecordedOutput

_MAX_ATTEMPTS = 20
_STEPS_MAX = 1_000


class NotModeled(NotImplementedError):
    def __init__(self, what: str, helper: str = "TestQueue") -> None:
        super().__init__(f"{helper} does not model {what}; use TestBroker or the penstock_broker fixture")


def _runs_again(step: pb.Step) -> bool:
    return step.state == pb.STEP_STATE_FAILED and not step.handled and not step.attempts


class MemorySteps:
    """The part of a `Reporter` that serves steps, files, output and cost reports."""

    limits = Limits()
    draining = False

    def __init__(self, helper: str) -> None:
        self._helper = helper
        self._steps: dict[str, dict[str, pb.Step]] = defaultdict(dict)
        self._histories: dict[str, pb.StepHistory] = defaultdict(lambda: pb.StepHistory(steps_left=_STEPS_MAX))
        self._patches: dict[str, set[str]] = defaultdict(set)
        self.outputs: dict[str, RecordedOutput] = defaultdict(RecordedOutput)
        self._tasks: dict[str, Task] = {}
        self.files = MemoryFiles(self._tasks)

    def write_output(self, run: Any, write: bytes) -> None:
        self.outputs[run.task_id].write(write)

    def report_cost(self, run: Any, amounts: Mapping[str, int]) -> None:
        self.outputs[run.task_id].costs.update(amounts)

    def flush_output(self, run: Any, done: Callable[[Any], None]) -> None:
        done(None)

    def _restart_output(self, task_id: str) -> None:
        if task_id in self.outputs:
            steps = self._steps.get(task_id, {}).values()
            self.outputs[task_id].restart({step.name for step in steps if step.sequence and not _runs_again(step)})

    def _restart_files(self, task_id: str) -> None:
        steps = self._steps.get(task_id, {}).values()
        self.files.on_new_attempt(task_id, {step.name for step in steps if step.state == pb.STEP_STATE_COMPLETED})

    def file_call(self, run: Any, method: str, request: bytes, done: Callable[[Any], None]) -> None:
        done(intercept.answer(lambda: self.files.call(method, request, lambda _: run)))

    def step_call(self, run: Any, method: str, request: bytes, done: Callable[[Any], None]) -> None:
        if method == "ReadSteps":
            done(self._read_steps(pb.ReadStepsRequest.FromString(request)).SerializeToString())
        elif (apply := pb.ApplyStepRequest.FromString(request)).WhichOneof("action") in ("run", "start", "poll"):
            done(self._apply_step(apply).SerializeToString())
        else:
            done(NotModeled("steps that wait (sleep, wait_for_signal, select, call and map) or defer", self._helper))

    def _read_steps(self, request: pb.ReadStepsRequest) -> pb.ReadStepsResponse:
        steps = self._steps[request.task_id].values()
        for step in () if request.results_from else steps:
            if _runs_again(step):
                step.state, step.sequence = pb.STEP_STATE_PENDING, 0
            step.required = step.state != pb.STEP_STATE_PENDING
        return pb.ReadStepsResponse(
            steps=steps, history=self._histories[request.task_id], patches=self._patches[request.task_id]
        )

    def _first_step(self, task_id: str) -> str:
        steps = (step for step in self._steps.get(task_id, {}).values() if not step.name.startswith(MARKER))
        return next((step.name for step in steps if step.sequence and not _runs_again(step)), "")

    def _apply_step(self, request: pb.ApplyStepRequest) -> pb.ApplyStepResponse:
        """The retries and costs of a step cause no wait."""
        steps, history, run = self._steps[request.task_id], self._histories[request.task_id], request.run
        self._patches[request.task_id].update(request.patches)
        for name in request.handled:
            steps[name].handled = True
        if request.HasField("poll"):  # no step ends by itself
            return pb.ApplyStepResponse(history=history)
        if run.HasField("error"):
            self.files.on_step_failed(request.task_id, request.name)
        known = steps.get(request.name, pb.Step())
        step = steps[request.name] = pb.Step(
            name=request.name,
            kind=pb.STEP_KIND_RUN,
            state=pb.STEP_STATE_PENDING,
            origin=request.origin,
            attempts=run.attempt if request.HasField("run") else known.attempts,
            result=run.result,
            error=run.error,
        )
        history.steps_left = _STEPS_MAX - len(steps)
        if request.HasField("run") and not 0 < run.attempt < (run.retry_policy.max_attempts or _MAX_ATTEMPTS):
            history.last_sequence += 1
            step.sequence = history.last_sequence
            step.state = pb.STEP_STATE_FAILED if run.HasField("error") else pb.STEP_STATE_COMPLETED
        return pb.ApplyStepResponse(step=step, history=history)

    def restart_timeout(self, run: Any, seconds: float) -> None:
        """Nothing enforces run timeouts."""

    def attempts_reset(self, run: Any) -> None:
        run.attempt, run.is_workflow = 1, True
