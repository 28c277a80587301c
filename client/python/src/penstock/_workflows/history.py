"""What one run knows about the stored steps, and how far the handler has advanced through their outcomes."""

from __future__ import annotations

import heapq

from penstock._proto import workflow_service_pb2 as pb

_KEPT_RESULT_MAX = 1 << 10


def has_ended(step: pb.Step) -> bool:
    return step.state not in (pb.STEP_STATE_PENDING, pb.STEP_STATE_RUNNING)


def origin_time(step: pb.Step) -> float:
    """When the handler received the outcome before this step, in seconds on the broker's clock."""
    return (step.start_time.ToNanoseconds() - step.origin.delay.ToNanoseconds()) / 1e9


def with_result(step: pb.Step, result: pb.StepValue | None) -> pb.Step:
    """Returns a copy, because a message frees memory only together with the response that it came with."""
    fields = {field.name: value for field, value in step.ListFields()}
    fields.update(result=result, result_omitted=result is None)
    return pb.Step(**fields)


class History:
    def __init__(self) -> None:
        self.steps: dict[str, pb.Step] = {}
        self.called: set[str] = set()
        self.unordered: list[str] = []
        """Steps that an older library or broker has stored without their origin."""
        self.received = 0
        """The highest sequence that the handler has received."""
        self.seen = 0
        """Like `received`, but includes skipped outcomes."""
        self.suspended: int | None = None
        self.loaded = 0
        """The highest sequence at the start of the run."""
        self.acted_on: dict[int, float] = {}
        """The sequences to which an earlier run has responded with a step, and when it received them."""
        self._queue: list[tuple[int, str]] = []
        self._expected: list[pb.Step] = []  # the earliest origin is last
        self._complete = 0  # every outcome up to this sequence is known
        self._ahead: set[int] = set()
        self._last = 0
        self._unnumbered: set[str] = set()
        self._signal_available = False

    def load(self, response: pb.ReadStepsResponse) -> None:
        for step in response.steps:
            self._add(step)
        self._note(response.history, complete=True)
        self._expected = [step for step in self.steps.values() if step.HasField("origin")]
        self.loaded = response.history.last_sequence
        self.acted_on = {
            step.origin.after_sequence: origin_time(step)
            for step in reversed(self._expected)
            if step.origin.after_sequence
        }
        self.unordered = [step.name for step in response.steps if not step.HasField("origin")]
        self._expected.sort(key=lambda step: -step.origin.after_sequence)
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

    def drop_result(self, step: pb.Step) -> None:
        if step.result.ByteSize() > _KEPT_RESULT_MAX:
            self.steps[step.name] = with_result(step, None)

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
        self.seen = max(self.seen, heapq.heappop(self._queue)[0])

    def pass_gaps(self) -> None:
        """Requires that there is no next outcome."""
        self.seen = max(self.seen, self._complete)

    def missing_call(self, before: pb.Step | None) -> pb.Step | None:
        """Returns a step that an earlier run had called before this outcome, or at all, and that this run has not."""
        expected = self._expected
        while expected and expected[-1].name in self.called:
            expected.pop()
        if expected and (before is None or expected[-1].origin.after_sequence < before.sequence):
            return expected[-1]
        return None

    def successors(self, step: pb.Step) -> set[str]:
        """The steps that an earlier run called in response to this outcome."""
        return {each.name for each in self._expected if each.origin.after_sequence == step.sequence}

    def stop_expecting(self) -> None:
        self._expected.clear()

    @property
    def is_behind(self) -> bool:
        """Whether a poll may return an outcome at once."""
        return self._last > self._complete or bool(self._unnumbered) or self._signal_available
