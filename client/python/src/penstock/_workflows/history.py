"""What one run knows about the stored steps, and how far the handler has advanced through their outcomes."""

from __future__ import annotations

import heapq

from penstock._proto import workflow_service_pb2 as pb

MARKER = "(lost race "
"""Starts the name of a step that records native timers. No handler calls it."""
_KEPT_RESULT_MAX = 1 << 10


def has_ended(step: pb.Step) -> bool:
    return step.state not in (pb.STEP_STATE_PENDING, pb.STEP_STATE_RUNNING)


def _is_pending(step: pb.Step) -> bool:
    return step.state == pb.STEP_STATE_PENDING


def with_result(step: pb.Step, result: pb.StepValue | None) -> pb.Step:
    """Returns a copy, because a message frees memory only together with the response that it came with."""
    fields = {field.name: value for field, value in step.ListFields()}
    fields.update(result=result, result_omitted=result is None)
    return pb.Step(**fields)


class History:
    def __init__(self) -> None:
        self.steps: dict[str, pb.Step] = {}
        self.called: set[str] = set()
        self.received = 0
        """The highest sequence that the handler has received."""
        self.seen = 0
        """Like `received`, but includes skipped outcomes."""
        self.suspended: int | None = None
        self.patches: set[str] = set()
        self.steps_left = 0
        self.can_hold = False
        self.is_loaded = False
        self._loaded_sequence = 0
        self._queue: list[tuple[int, str]] = []
        self._confirmed: set[str] = set()
        self._uncalled: dict[str, pb.Step] = {}  # the required steps, in the order of their creation
        self._expected: list[pb.Step] = []  # required or pending; the earliest origin is last
        self._outcomes: list[pb.Step] = []  # required; the lowest sequence is last
        self._complete = 0  # every outcome up to this sequence is known
        self._ahead: set[int] = set()
        self._last = 0
        self._unnumbered: set[str] = set()
        self._signal_available = False

    def load(self, response: pb.ReadStepsResponse) -> None:
        for step in response.steps:
            self._add(step)
        self.is_loaded, self.steps_left = True, response.history.steps_left
        self._note(response.history, complete=True)
        self._loaded_sequence = response.history.last_sequence
        self.patches.update(response.patches)
        steps = [
            step for step in response.steps if step.name not in self._confirmed and not step.name.startswith(MARKER)
        ]
        self._uncalled = {step.name: step for step in steps if step.required}
        self._expected = [
            step for step in reversed(steps) if step.HasField("origin") and (step.required or _is_pending(step))
        ]
        self._expected.sort(key=lambda step: -step.origin.after_sequence)
        self._outcomes = sorted(
            (each for each in steps if each.required and each.sequence), key=lambda each: -each.sequence
        )
        if response.HasField("suspended_sequence"):
            self.suspended = response.suspended_sequence

    def update(self, response: pb.ApplyStepResponse) -> None:
        polled = not response.HasField("step")
        for step in response.ended if polled else [response.step]:
            self._add(step)
        self._note(response.history, complete=polled)

    def add_results(self, response: pb.ReadStepsResponse) -> None:
        for step in response.steps:
            if (known := self.steps.get(step.name)) is not None and known.result_omitted:
                self.steps[step.name] = with_result(known, None if step.result_omitted else step.result)

    def remove(self, name: str) -> None:
        """For a wait that the broker has renamed."""
        self.confirm(name)
        del self.steps[name]
        self._unnumbered.discard(name)
        self._queue = sorted(entry for entry in self._queue if entry[1] != name)

    def _add(self, step: pb.Step) -> None:
        if (known := self.steps.get(step.name)) is not None and known.sequence:
            return
        self.steps[step.name] = step
        if step.sequence:
            self._unnumbered.discard(step.name)
            self._ahead.add(step.sequence)
            heapq.heappush(self._queue, (step.sequence, step.name))
        elif has_ended(step):
            self._unnumbered.add(step.name)

    def _note(self, history: pb.StepHistory, *, complete: bool) -> None:
        self._last = max(self._last, history.last_sequence)
        self.steps_left, self.can_hold = min(self.steps_left, history.steps_left), history.can_hold
        self._signal_available = history.signal_available or (self._signal_available and not complete)
        if complete:
            self._complete = max(self._complete, history.last_sequence)
        while self._complete + 1 in self._ahead:
            self._complete += 1

    def call(self, name: str) -> None:
        self.called.add(name)
        if (step := self.steps.get(name)) is not None and 0 < step.sequence <= self.seen:  # it was skipped
            heapq.heappush(self._queue, (step.sequence, name))

    def peek(self) -> pb.Step | None:
        """Returns the next outcome, unless an earlier one is still unknown."""
        return self.steps[self._queue[0][1]] if self._queue and self._queue[0][0] <= self._complete else None

    def pop(self) -> None:
        sequence, name = heapq.heappop(self._queue)
        self.seen = max(self.seen, sequence)
        if (step := self.steps[name]).result.ByteSize() > _KEPT_RESULT_MAX:
            self.steps[name] = with_result(step, None)

    def pass_gaps(self) -> None:
        """Requires that there is no next outcome."""
        self.seen = max(self.seen, self._complete)

    @property
    def is_behind(self) -> bool:
        """Whether a poll may return an outcome at once."""
        return self._last > self._complete or bool(self._unnumbered) or self._signal_available

    # The replay gate.

    def confirm(self, name: str) -> None:
        self._confirmed.add(name)
        self._uncalled.pop(name, None)

    def admits(self, name: str) -> bool:
        """Whether a step may start."""
        if (step := self.steps.get(name)) is not None and _is_pending(step):
            earliest = self._last_unconfirmed(self._outcomes)
            return earliest is None or earliest.sequence > step.origin.after_sequence
        return not self._uncalled and not self.has_stored_outcomes

    @property
    def has_stored_outcomes(self) -> bool:
        """Whether an outcome from before this run is left to deliver."""
        return bool(self._queue) and self._queue[0][0] <= self._loaded_sequence

    def missing_call(self, before: pb.Step | None) -> pb.Step | None:
        """Returns a step that an earlier run had called before this outcome, or a required one, that is uncalled."""
        if before is None:
            return next(iter(self._uncalled.values()), None)
        step = self._last_unconfirmed(self._expected)
        return step if step is not None and step.origin.after_sequence < before.sequence else None

    def overdue_call(self) -> pb.Step | None:
        """Returns an uncalled required step that an earlier run had called with the outcomes received so far."""
        return next((step for step in self._uncalled.values() if step.origin.after_sequence <= self.received), None)

    def uncalled_wait(self, signal: str, after_sequence: int) -> pb.Step | None:
        wanted = pb.STEP_KIND_SIGNAL, signal, after_sequence
        steps = self._uncalled.values()
        return next((step for step in steps if (step.kind, step.type, step.origin.after_sequence) == wanted), None)

    def require_successors(self, failed: pb.Step) -> None:
        """Also requires the pending steps that an earlier run started in response to this outcome."""
        for step in self._expected:
            if step.origin.after_sequence == failed.sequence and step.name not in self._confirmed:
                step.required, self._uncalled[step.name] = True, step

    def forget_pending(self) -> None:
        self._expected = [step for step in self._expected if step.required]

    def _last_unconfirmed(self, steps: list[pb.Step]) -> pb.Step | None:
        while steps and steps[-1].name in self._confirmed:
            steps.pop()
        return steps[-1] if steps else None
