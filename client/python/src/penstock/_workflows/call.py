"""One use of a step, from the handler's call until that call returns."""

from __future__ import annotations

from concurrent.futures import Future
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, Literal

from penstock._clock import monotonic
from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows.branches import Branch


@dataclass(eq=False, slots=True)
class Body:
    """One execution of a step's application code."""

    name: str
    ended: bool = False
    work: set[Future[Any]] = field(default_factory=set)
    """Its unfinished calls on other threads and tasks."""

    def track(self, work: Future[Any]) -> None:
        self.work.add(work)
        work.add_done_callback(self.work.discard)


enclosing_step: ContextVar[Body | None] = ContextVar("penstock.step", default=None)

State = Literal["active", "starting", "body", "waiting", "resumed"]
"""active: in the library, or waiting for a response. starting: the scheduler has yet to find the failures that the step
makes final. body: in application code. waiting: for its outcome or its next attempt. resumed: it has its outcome."""


@dataclass(eq=False, slots=True)
class Call:
    name: str
    kind: pb.StepKind
    branch: Branch
    origin: pb.StepOrigin
    cancellations: int
    """How many cancellations of its task were pending at the call."""
    time: float = field(default_factory=monotonic)
    state: State = "active"
    resumption: Future[pb.Step | None] = field(default_factory=Future)
    request: Future[None] | None = None
    poll: Future[None] | None = None
    """The latest poll that has listed the step."""
    retry_time: float | None = None
    received_before: int | None = None
    """The handler's place in the history before it was passed the outcome."""

    @property
    def takes_signal(self) -> bool:
        return self.kind in (pb.STEP_KIND_SIGNAL, pb.STEP_KIND_SELECT)

    @property
    def is_cancelling(self) -> bool:
        return cancellations_of(self.branch) > self.cancellations


def cancellations_of(branch: Branch) -> int:
    return int(branch.cancelling()) if hasattr(branch, "cancelling") else 0
