"""Converts the error of a step's function to its stored form and back."""

from __future__ import annotations

import json
from typing import Any

from penstock import _payload
from penstock._outcome import base_types_of, clean, clean_middle
from penstock._proto import task_pb2
from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows.error_capture import capture, class_name, message_of
from penstock._workflows.error_restore import Restorer
from penstock._workflows.exceptions import StepFailed, StepInterrupted

_CANCELLED = "cancelled by the handler"
_INTERRUPTED = "interrupted"
_MESSAGE_MAX = 4 << 10
_TYPE_MAX = 128
_STATE_MAX = 256 << 10


def failure(error: Exception, size_max: int) -> pb.ApplyStepRequest.Run:
    run = _run(class_name(type(error)), message_of(error), capture(error, min(size_max, _STATE_MAX)))
    run.error.base_types.extend(base_types_of(error))
    return run


def cancellation(after: float) -> pb.ApplyStepRequest.Run:
    """`after` counts from the start of the run, since the timer may have begun long before the step."""
    return _run(_CANCELLED, "the handler stopped waiting for the step", json.dumps({"after": after}).encode())


def _run(type_: str, message: str, state: bytes) -> pb.ApplyStepRequest.Run:
    return pb.ApplyStepRequest.Run(
        error=task_pb2.TaskError(type=clean(type_, _TYPE_MAX), message=clean_middle(message, _MESSAGE_MAX)),
        result=pb.StepValue(data=state, content_type=_payload.JSON),
    )


def cancelled_after(step: pb.Step) -> float | None:
    """When the handler cancelled the step, in seconds from the start of that run."""
    if step.kind != pb.STEP_KIND_RUN or step.error.type != _CANCELLED:
        return None
    return float(_state_of(step).get("after", 0))


def restore(step: pb.Step) -> tuple[BaseException, str]:
    """Returns the error and, if it is only an approximation, the reason and the remedy."""
    if step.error.type == _INTERRUPTED and not step.result.data:
        return StepInterrupted(f"step {step.name} was interrupted, and may or may not have had its effect"), ""
    if cancelled_after(step) is not None:
        problem = "an earlier run cancelled the step and this one did not; use step.options(timeout=...) instead"
        return StepFailed(f"step {step.name}: {problem}"), problem
    state, restorer = _state_of(step), Restorer()
    message = step.error.message
    error = restorer.error(state.get("python") or {"classes": [step.error.type], "text": message, "args": [message]})
    if restorer.missing:
        problem = f"the class {restorer.missing[0]} is unavailable; import or define it before the step"
    elif state.get("truncated"):
        problem = "the error was too large to store in full; catch it in the step's function and return what you need"
    else:
        problem = ""
    return error, problem


def omitted_attributes(step: pb.Step) -> list[str]:
    """Those that the error had in the run that stored it, and lacks in a replay."""
    return list((_state_of(step).get("python") or {}).get("omitted", ()))


def _state_of(step: pb.Step) -> dict[str, Any]:
    """Empty if an older library or another language has stored the failure."""
    try:
        state = json.loads(step.result.data)
    except ValueError:
        return {}
    return state if isinstance(state, dict) else {}
