"""Stores the results of `step.run` for the test helpers that have no broker."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from typing import Any

from penstock._outcome import Limits
from penstock._proto import workflow_service_pb2 as pb


class NotModeled(NotImplementedError):
    def __init__(self, what: str, helper: str = "TestQueue") -> None:
        super().__init__(f"{helper} does not model {what}; use TestBroker or the penstock_broker fixture")


class MemorySteps:
    """The part of a `Reporter` that serves steps."""

    limits = Limits()

    def __init__(self, helper: str) -> None:
        self._helper = helper
        self._steps: dict[str, list[pb.Step]] = defaultdict(list)

    def step_call(self, run: Any, method: str, request: bytes, done: Callable[[Any], None]) -> None:
        if method == "ReadSteps":
            steps = self._steps[pb.ReadStepsRequest.FromString(request).task_id]
            done(pb.ReadStepsResponse(steps=steps).SerializeToString())
            return
        apply = pb.ApplyStepRequest.FromString(request)
        if not apply.HasField("run"):
            raise NotModeled("steps that wait (sleep, wait_for_signal, call and map)", self._helper)
        step = pb.Step(name=apply.name, kind=pb.STEP_KIND_RUN, state=pb.STEP_STATE_COMPLETED, result=apply.run.result)
        self._steps[apply.task_id].append(step)
        done(pb.ApplyStepResponse(step=step).SerializeToString())

    def attempts_reset(self, run: Any) -> None:
        if run is not None:
            run.attempt, run.is_workflow = 1, True
