"""Runs programs without and with interruptions, and collects the oracle's verdicts."""

import json
import random
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator

import oracle
from batch import BatchRunner
from deploys import EditTrial, ReleaseTrial
from operations import CancelTrial, DrainTrial
from programs import Block, block_at
from trial import AT_EFFECTS, Interruption, Trial

# The tasks of a batch and their children must fit into the interpreter's slots.
BATCH_SIZE = 48
TRIALS: dict[str, type[Trial]] = {
    "kill": Trial,
    "crash": Trial,
    "retry": Trial,
    "suspend": Trial,
    "drain": DrainTrial,
    "cancel": CancelTrial,
    "cancel-wait": CancelTrial,
    "edit": EditTrial,
    "release": ReleaseTrial,
}
# Trials that fit into any batch fill up the batches of crashes and drains.
SETUPS = ("crash", "", "drain", "release")


class Campaign:
    def __init__(self, runner: BatchRunner) -> None:
        self._runner = runner
        self.counts: Counter[str] = Counter()
        self.violations: list[tuple[Trial, str]] = []

    def explore(
        self, programs: dict[int, Block], kinds: Callable[[int], Iterable[str]], sample: int | None
    ) -> list[Trial]:
        """Runs each program once. Returns trials for all points that it passed, or for `sample` of each kind.

        `kinds` returns the kinds of interruptions for a seed.
        """
        broker, trials = self._runner.broker, []
        baselines = [Trial(broker, seed, program, Interruption()) for seed, program in programs.items()]
        for baseline, points in self.run(baselines):
            for kind in kinds(baseline.seed):
                possible = list(_interruptions(kind, baseline, points))
                choose = random.Random(f"{baseline.seed} {kind}").sample
                chosen = possible if sample is None else choose(possible, min(sample, len(possible)))
                trials += [TRIALS[kind](broker, baseline.seed, baseline.program, each) for each in chosen]
        return trials

    def run(self, trials: list[Trial]) -> list[tuple[Trial, tuple[oracle.Point, ...]]]:
        """Returns the correct trials, and the points that each passed."""
        correct = []
        for batch in _batches(trials):
            self._runner.run(batch)
            for trial in batch:
                if trial.overdue and re.search(r"\b(select|Parallel)\b", trial.history.output):
                    self.counts["overdue"] += 1
                    continue
                self.counts[trial.category()] += 1
                try:
                    correct.append((trial, oracle.check(trial.program, trial.history)))
                except oracle.Violation as violation:
                    self.violations.append((trial, str(violation)))
        return correct

    def summary(self) -> str:
        kinds = ", ".join(f"{count} {kind}" for kind, count in sorted(self.counts.items()))
        seeds = sorted({trial.seed for trial, _ in self.violations})
        wrong = f"{len(self.violations)} wrong" + (f", with the seeds {seeds}" if seeds else "")
        return f"{self.counts.total()} tasks (interruptions: {kinds}); {wrong}"

    def report(self) -> str:
        """Lists the violations, with details of the shortest one of a few seeds."""
        lines, detailed = [], set[int]()
        # A task that never ran is usually blocked by one that hangs.
        ordered = sorted(self.violations, key=lambda each: (each[0].runs == 0, len(each[0].history.effects)))
        for trial, problem in ordered[:25]:
            lines.append(f"--seed {trial.seed} --only {trial.interruption}: {problem}")
            if trial.seed not in detailed and len(detailed) < 3:
                detailed.add(trial.seed)
                lines += [f"    {line}" for line in _details(trial)]
        return "\n".join([*lines, self.summary()])


def _batches(trials: list[Trial]) -> Iterator[list[Trial]]:
    batch: list[Trial] = []
    for trial in sorted(trials, key=lambda each: SETUPS.index(each.interruption.setup)):
        setups = {each.interruption.setup for each in (*batch, trial)} - {""}
        if len(batch) == BATCH_SIZE or len(setups) > 1:
            yield batch
            batch = []
        batch.append(trial)
    if batch:
        yield batch


def _interruptions(kind: str, baseline: Trial, points: tuple[oracle.Point, ...]) -> Iterator[Interruption]:
    if kind in AT_EFFECTS:
        yield from (Interruption(kind, number) for number in range(len(baseline.history.effects)))
        return
    for number, point in enumerate(points):
        block, index = block_at(baseline.program, point[0])
        # Only a crash can end a run while the runner holds one of its bodies.
        if kind == "crash" or index == len(block) or "releases" not in block[index]:
            yield Interruption(kind, number, point)


def _details(trial: Trial) -> Iterator[str]:
    history = trial.history
    yield f"program: {json.dumps(trial.program)}"
    yield f"task {trial.task_id}: {trial.runs} runs, {trial.describe()}"
    for effect in history.effects:
        yield f"{'after the crash: ' * effect.after_crash}{effect.step}({effect.trace}): {effect.value} {effect.label}"
    yield f"signals: {history.signals}, unread: {history.unread}"
    yield f"ending: {history.ending} {history.output}"
    states = {step["name"]: step["state"].removeprefix("STEP_STATE_") for step in trial.workflow().get("steps", [])}
    yield f"stored steps: {states}"
