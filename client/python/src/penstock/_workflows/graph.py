"""The immutable form of a `Workflow`, which travels among the options of its root task."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Any, TypedDict, cast

from penstock._new_task import NewTask
from penstock._options import write_task
from penstock._proto import task_pb2 as pb
lazy from penstock._workflows.models import When


class Step[R]:
    """A step of a `Workflow`. As an argument of another step, it stands for its result and adds a dependency."""

    def __init__(self, name: str) -> None:
        self.name = name
        self._owner: object = None
        self._result: Any = Any

    def __repr__(self) -> str:
        # The broker rejects a graph that contains this text.
        return f"<penstock.Step {self.name}>"

    def __getitem__(self, field: str) -> Step[Any]:
        """A field of the workflow's input, as in `flow.input["customer"]["id"]`."""
        if self.name.partition(".")[0] != "$input":
            raise TypeError(f"only the workflow's input has fields; pass all of {self.name!r} to the task")
        if not isinstance(field, str) or not field or "." in field:
            raise TypeError(f'expected a field name without dots, as in input["customer"]["id"], got {field!r:.60}')
        return Step(f"{self.name}.{field}")

    __iter__ = None  # Python would otherwise iterate with __getitem__

    @property
    def result(self) -> R:
        """This same placeholder, typed as the result, so that a type checker compares it with the parameter."""
        return cast(R, self)


class StepOptions(TypedDict, total=False):
    """When a step of a `Workflow` runs, and which of its failures are tolerated."""

    depends_on: Iterable[Step[Any] | str]
    """The steps that must end first, besides those among the arguments."""
    files_from: Iterable[Step[Any] | str]
    """The steps whose output files become its input files. The workflow's `input` stands for its own input files."""
    when: When
    """Default `success`. A step whose condition is not met is skipped."""
    allow_failure: bool
    """Whether the workflow continues as if a failure of this step were the result None."""
    max_failures: int
    """How many tasks of a fan-out may fail. Their results are None."""


STEP_OPTIONS = frozenset(StepOptions.__annotations__)


@dataclass(frozen=True)
class Graph:
    steps: tuple[tuple[bytes, NewTask | None], ...]
    """Each serialized WorkflowStep, and separately its task, which enqueue middleware may still change."""
    output: str
    fail_fast: bool

    def map_tasks(self, queue: str, change: Callable[[NewTask], NewTask]) -> Graph:
        steps = tuple(
            (step, task and change(NewTask(task.queue or queue, task.type, deepcopy(task.payload), **task.options)))
            for step, task in self.steps
        )
        return replace(self, steps=steps)

    def fill(self, spec: pb.TaskSpec) -> None:
        """Replaces the type, so that a broker without workflows rejects the task."""
        workflow = spec.workflow
        workflow.name, workflow.output, workflow.fail_fast = spec.type, self.output, self.fail_fast
        spec.ClearField("type")
        for data, task in self.steps:
            step = workflow.steps.add()
            step.MergeFromString(data)
            if task is not None:
                step.task.MergeFromString(write_task(task.queue or spec.queue, task.type, task.payload, task.options))
