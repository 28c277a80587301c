"""Warns about runs that the library cannot make agree with earlier ones."""

from __future__ import annotations

from penstock._context import Context
from penstock._proto import workflow_service_pb2 as pb
from penstock._warnings import warn_task
from penstock._workflows.call import Call
from penstock._workflows.history import History
from penstock._workflows.races import is_marker


class Audit:
    def __init__(self, context: Context, history: History) -> None:
        self._context = context
        self._history = history
        self._new: dict[tuple[int, int], str] = {}  # by kind and origin
        self._overtaken: list[tuple[list[str], str, int]] = []

    def on_uncertain_race(self, name: str) -> None:
        warn_task(
            "native-timer",
            self._context,
            f"a native timer or I/O races step {name!r}, so replays may disagree about which was first; use "
            "step.select or the step's timeout, and move I/O into step.run",
        )

    def on_overtaken(self, names: list[str], by: str = "") -> None:
        """The handler has continued without the outcomes of these steps, perhaps by calling another."""
        self._overtaken.append((names, by, self._history.received))

    def check_overtaken(self) -> None:
        """A timeout may expire in a replay before the stored outcome arrives. Requires the loaded history."""
        steps = self._history.steps
        while self._overtaken:
            names, by, received = self._overtaken.pop()
            if by not in steps or steps[by].origin.after_sequence > received:
                for name in names:
                    if name in steps and steps[name].sequence in self._history.acted_on:
                        self.on_uncertain_race(name)

    def on_new(self, call: Call) -> None:
        self._new.setdefault((call.kind, call.origin.after_sequence), call.name)

    def check_renamed(self) -> None:
        steps = self._history.steps
        for old in sorted(steps.keys() - self._history.called):
            if is_marker(old):
                continue
            stored = steps[old]
            origin = stored.origin.after_sequence if stored.HasField("origin") else stored.sequence - 1
            new = steps.get(self._new.get((stored.kind, origin), ""))
            if new is not None and new.state != pb.STEP_STATE_FAILED:
                warn_task(
                    "renamed-step",
                    self._context,
                    f"step {new.name!r} started in place of the stored step {old!r}, so its work may be repeated; keep "
                    "step names until started workflows have ended, and put clocks and random values inside steps",
                )
                return
