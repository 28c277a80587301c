"""Gives the native timers of a handler the same place among its outcomes in every run.

A timer that leads to a step is recorded by that step's origin. Other timers that fire while a step is open are stored in
a marker, before anything durable can depend on them. A replay fires those at once, and otherwise lets outcomes go first.
"""

from __future__ import annotations

import itertools
import json
from concurrent.futures import Future

from penstock import _payload
from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows.branches import Timer
from penstock._workflows.history import MARKER
from penstock._workflows.journal import Journal

_MARKER = f"{MARKER}record "
_JITTER = 0.005  # of the measured delays of equal timers


def _label(timer: Timer, rivals: list[Timer]) -> str:
    return f"{timer.kind} {[each for each in rivals if each.kind == timer.kind].index(timer)}"


class Races:
    """`rivals` are the pending timers of the tasks that the handler awaits, in the order of their creation."""

    def __init__(self, journal: Journal) -> None:
        self.due: list[Timer] = []
        self._journal, self._history = journal, journal.history
        self._fired: list[str] = []  # since the last outcome
        self._unrecorded: list[Timer] = []
        self._is_ambiguous = False
        self._records: dict[str, list[str]] = {}  # by the place in the history
        self._is_loaded = False
        self._unsent: dict[str, list[tuple[str, int]]] = {}
        self._request: Future[None] = Future()
        self._request.set_result(None)

    def fire(self, timer: Timer, rivals: list[Timer]) -> None:
        if timer in rivals:
            self._fired.append(_label(timer, rivals))
            self._unrecorded.append(timer)
            # Outcomes come sooner in a replay, and so does a timer that one of them has started.
            self._is_ambiguous |= any(
                each.serial > timer.serial and each.delay < timer.delay - _JITTER for each in rivals
            )
            rivals.remove(timer)
        timer.fire()

    def on_call(self, task: object) -> None:
        self._unrecorded = [timer for timer in self._unrecorded[:-1] if timer.task is not task]

    def on_outcome(self, step: pb.Step) -> None:
        if self._fired:
            self._record(f"before {step.sequence}", self._recorded(step))
            self._fired, self._unrecorded, self._is_ambiguous = [], [], False

    def on_suspending(self) -> None:
        place = f"after {self._history.received}"
        self._record(place, self._records.get(place, []))

    def _record(self, place: str, known: list[str]) -> None:
        if (self._unrecorded or self._is_ambiguous) and len(self._fired) > len(known):
            self._records[place] = self._fired.copy()
            self._unsent[place] = [(label, len(list(repeats))) for label, repeats in itertools.groupby(self._fired)]

    @property
    def is_stored(self) -> bool:
        return not self._unsent and self._request.done()

    def store(self) -> bool:
        """Returns whether the broker has every record."""
        if self._unsent and self._request.done():
            name, data = f"{_MARKER}{next(iter(self._unsent))}, {len(self._history.steps)})", json.dumps(self._unsent)
            run = pb.ApplyStepRequest.Run(result=pb.StepValue(data=data.encode(), content_type=_payload.JSON))
            request = pb.ApplyStepRequest(
                name=name, run=run, origin=pb.StepOrigin(after_sequence=self._history.received)
            )
            self._unsent, self._request = {}, self._journal.apply(request)
        return self.is_stored

    # The replay.

    def load(self) -> bool:
        """Returns whether the records of earlier runs are available."""
        if not self._is_loaded:
            steps = self._history.steps.values()
            markers = [each for each in steps if each.name.startswith(_MARKER) and each.sequence]
            if omitted := next((each for each in markers if each.result_omitted), None):
                if not self._journal.in_flight:
                    self._journal.load_results(omitted.name)
                return False
            for marker in sorted(markers, key=lambda each: each.sequence):
                for place, runs in json.loads(marker.result.data).items():
                    self._records[place] = [label for label, count in runs for _ in range(count)]
            self._is_loaded = True
        return self._is_loaded

    def _recorded(self, step: pb.Step) -> list[str]:
        at_suspension = (
            [] if step.kind == pb.STEP_KIND_RUN else self._records.get(f"after {self._history.received}", [])
        )
        return self._records.get(f"before {step.sequence}", at_suspension)

    def precedes(self, step: pb.Step) -> bool:
        """Whether an earlier run has seen further timers before this outcome."""
        return len(self._fired) < len(self._recorded(step))

    def next_timer(self, step: pb.Step, rivals: list[Timer]) -> Timer | None:
        kind, index = self._recorded(step)[len(self._fired)].split()
        return next(itertools.islice((each for each in rivals if each.kind == kind), int(index), None), None)
