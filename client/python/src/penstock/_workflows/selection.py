"""The cases and the result of `step.select`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from penstock._convert import assign
from penstock._new_task import NewTask
from penstock._producer.outgoing import write_follow_up
from penstock._proto import workflow_service_pb2 as pb
from penstock._times import Seconds, set_duration, to_seconds
from penstock._workflows.children import child_task
from penstock.errors import InvalidArgument


@dataclass(frozen=True)
class OnSignal:
    """A case that wins with the oldest unread signal of this name. Its value is decoded as `type`."""

    signal: str
    type: Any = Any


@dataclass(frozen=True)
class After:
    """A case that wins after a durable sleep. A negative duration counts as zero."""

    duration: Seconds


@dataclass(frozen=True)
class Selected:
    """The case that has won."""

    case: str
    value: Any
    """The signal's value, the child's result, or None after a sleep."""
    sender: str
    """As in `Signal`."""


Cases = Mapping[str, OnSignal | After | NewTask[Any]]


def fill_select(request: pb.ApplyStepRequest, cases: Cases, queue: str) -> None:
    for name, case in cases.items():
        entry = request.select.cases.add()
        assign(entry, "name", name, "cases")
        if isinstance(case, OnSignal):
            assign(entry, "signal", case.signal)
        elif isinstance(case, After):
            set_duration(entry.sleep, max(to_seconds(case.duration, "duration"), 0), "duration")
        elif isinstance(case, NewTask):
            entry.call.MergeFromString(write_follow_up(child_task(case, (), {}, queue)))
        else:
            expected = "OnSignal(...), After(...) or task.with_args(...)"
            raise InvalidArgument(f"cases[{name!r}]: must be {expected}, got a {type(case).__name__}", field="cases")


def describe_change(step: pb.Step, cases: Cases) -> str:
    """Returns how the cases differ from those of a stored select, if they do."""
    if step.winner and step.winner not in cases:
        return f"its stored winner {step.winner!r} is not a case"
    stored = {case.name: (case.kind, case.type if case.kind == pb.STEP_KIND_SIGNAL else "") for case in step.cases}
    if step.state == pb.STEP_STATE_RUNNING and stored != {name: _identity(case) for name, case in cases.items()}:
        return f"it is waiting with other cases: {', '.join(stored)}"
    return ""


def _identity(case: object) -> tuple[pb.StepKind, str]:
    if isinstance(case, OnSignal):
        return pb.STEP_KIND_SIGNAL, case.signal
    return pb.STEP_KIND_SLEEP if isinstance(case, After) else pb.STEP_KIND_CALL, ""


def value_type(case: object) -> Any:
    if isinstance(case, NewTask):
        return case._result
    return case.type if isinstance(case, OnSignal) else Any
