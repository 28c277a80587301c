"""One use of a step, from the handler's call until that call returns."""

from __future__ import annotations

from concurrent.futures import Future
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, Literal

from penstock._clock import monotonic
from penstock._proto import workflow_service_pb2 as pb

Branch = Any
"""An asyncio task, or the thread of a blocking handler."""


@dataclass(eq=False, slots=True)
class Body:
    """One execution of a step's application code."""

    name: str
    is_repeat: bool = False
    """It only reads the items of a stored fan-out again, so its output and log lines are dropped."""
    ended: bool = False
    work: set[Future[Any]] = field(default_factory=set)
    """Its unfinished calls on other threads and tasks."""
    _attaching: list[str] | None = None
    """The names of its unfinished attachments."""

    def track(self, work: Future[Any]) -> None:
        self.work.add(work)
        work.add_done_callback(self.work.discard)


enclosing_step: ContextVar[Body | None] = ContextVar("penstock.step", default=None)

State = Literal["checking", "starting", "active", "body", "waiting", "draining", "resumed"]
"""checking: it has yet to be compared with the stored step. starting: at the replay gate. active: in the library, or
waiting for a response. body: in application code. waiting: for its outcome or its next attempt. draining: its function
must start on another worker. resumed: it has its outcome."""


@dataclass(eq=False, slots=True)
class Call:
    name: str
    kind: pb.StepKind
    branch: Branch
    origin: pb.StepOrigin
    cancellations: int
    """How many cancellations of its task were pending at the call."""
    time: float = field(default_factory=monotonic)
    state: State = "checking"
    resumption: Future[pb.Step | None] = field(default_factory=Future)
    request: Future[None] | None = None
    poll: Future[None] | None = None
    """The latest poll that has listed the step."""
    retry_time: float | None = None
    received_before: int | None = None
    """The handler's place in the history before it was passed the outcome."""
    signal: str | None = None
    replaces: str = ""
    """The stored wait for the same signal that it takes over."""

    @property
    def is_wait(self) -> bool:
        return self.kind not in (pb.STEP_KIND_RUN, pb.STEP_KIND_DEFER)

    @property
    def has_children(self) -> bool:
        return self.kind in (pb.STEP_KIND_CALL, pb.STEP_KIND_MAP)

    @property
    def takes_signal(self) -> bool:
        return self.kind in (pb.STEP_KIND_SIGNAL, pb.STEP_KIND_SELECT)

    @property
    def is_cancelling(self) -> bool:
        return cancellations_of(self.branch) > self.cancellations


def cancellations_of(branch: Branch) -> int:
    return int(branch.cancelling()) if hasattr(branch, "cancelling") else 0
