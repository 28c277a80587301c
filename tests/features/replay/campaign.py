"""Runs programs without and with interruptions, and collects the oracle's verdicts."""

import json
import random
from collections import Counter
from collections.abc import Iterator

import oracle
from batch import BatchRunner
from programs import Block, block_at
from trial import Interruption, Trial

# The tasks of a batch and their children must fit into the interpreter's slots.
BATCH_SIZE = 48


class Campaign:
    def __init__(self, runner: BatchRunner) -> None:
        self._runner = runner
        self.counts: Counter[str] = Counter()
        self.violations: list[tuple[Trial, str]] = []

    def explore(self, programs: dict[int, Block], sample: int | None = None) -> list[Trial]:
        """Runs each program once. Returns trials for all points that it passed, or for `sample` of each kind."""
        broker, trials = self._runner.broker, []
        baselines = [Trial(broker, seed, program, Interruption()) for seed, program in programs.items()]
        for baseline, points in self.run(baselines):
            choose = random.Random(baseline.seed).sample
            for kind in ("kill", "crash", "retry", "suspend"):
                possible = list(_interruptions(kind, baseline, points))
                chosen = possible if sample is None else choose(possible, min(sample, len(possible)))
                trials += [Trial(broker, baseline.seed, baseline.program, each) for each in chosen]
        return trials

    def run(self, trials: list[Trial]) -> list[tuple[Trial, tuple[oracle.Point, ...]]]:
        """Returns the correct trials, and the points that each passed."""
        correct = []
        for start in range(0, len(trials), BATCH_SIZE):
            self._runner.run(batch := trials[start : start + BATCH_SIZE])
            for trial in batch:
                self.counts[trial.interruption.kind if trial.interrupted else "none"] += 1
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


def _interruptions(kind: str, baseline: Trial, points: tuple[oracle.Point, ...]) -> Iterator[Interruption]:
    if kind == "kill":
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
    yield f"task {trial.task_id}: {trial.runs} runs, interrupted: {trial.interrupted} {trial.interruption.point}"
    for effect in history.effects:
        yield f"{'after the crash: ' * effect.after_crash}{effect.step}({effect.trace}): {effect.value} {effect.label}"
    yield f"signals: {history.signals}, unread: {history.unread}"
    yield f"ending: {history.ending} {history.output}"
    states = {step["name"]: step["state"].removeprefix("STEP_STATE_") for step in trial.workflow().get("steps", [])}
    yield f"stored steps: {states}"
