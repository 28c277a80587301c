"""Stores the results of `step.run` for the test helpers that have no broker."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from typing import Any

from penstock._outcome import Limits
from penstock._proto import workflow_service_pb2 as pb

_MAX_ATTEMPTS = 20


class NotModeled(NotImplementedError):
    def __init__(self, what: str, helper: str = "TestQueue") -> None:
        super().__init__(f"{helper} does not model {what}; use TestBroker or the penstock_broker fixture")


class MemorySteps:
    """The part of a `Reporter` that serves steps."""

    limits = Limits()

    def __init__(self, helper: str) -> None:
        self._helper = helper
        self._steps: dict[str, dict[str, pb.Step]] = defaultdict(dict)
        self._histories: dict[str, pb.StepHistory] = defaultdict(pb.StepHistory)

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
            if step.state == pb.STEP_STATE_FAILED and not step.handled and not step.attempts:
                step.state, step.sequence = pb.STEP_STATE_PENDING, 0
        return pb.ReadStepsResponse(steps=steps, history=self._histories[request.task_id])

    def _apply_step(self, request: pb.ApplyStepRequest) -> pb.ApplyStepResponse:
        """The retries of a step have no backoff."""
        steps, history, run = self._steps[request.task_id], self._histories[request.task_id], request.run
        for name in request.handled:
            steps[name].handled = True
        if request.HasField("poll"):  # no step ends by itself
            return pb.ApplyStepResponse(history=history)
        step = steps[request.name] = pb.Step(
            name=request.name,
            kind=pb.STEP_KIND_RUN,
            state=pb.STEP_STATE_PENDING,
            origin=request.origin,
            attempts=run.attempt,
            result=run.result,
            error=run.error,
        )
        if request.HasField("run") and not 0 < run.attempt < (run.retry_policy.max_attempts or _MAX_ATTEMPTS):
            history.last_sequence += 1
            step.sequence = history.last_sequence
            step.state = pb.STEP_STATE_FAILED if run.HasField("error") else pb.STEP_STATE_COMPLETED
        return pb.ApplyStepResponse(step=step, history=history)

    def attempts_reset(self, run: Any) -> None:
        if run is not None:
            run.attempt, run.is_workflow = 1, True
