"""Handlers that get several tasks of their type at once. Each task keeps a context, an outcome and attempts of its own."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Any

from penstock._handlers import Handler, Middleware, done, ended_early, outcome_of
from penstock._outcome import Outcome
from penstock._worker_core import Run


class _Batch:
    """One call of a batch handler. What a middleware or a payload ends early never gets to it."""

    def __init__(self, handler: Handler, runs: list[Run], middleware: list[Middleware]) -> None:
        self.handler = handler
        self.runs = runs
        self.outcomes: dict[Run, Outcome] = {}
        self.stacks: dict[Run, ExitStack] = {}
        self.items: list[Any] = []
        self.called: list[Run] = []
        for run in runs:
            stack = self.stacks[run] = ExitStack()
            try:
                for each in middleware:
                    stack.enter_context(each(run.context))
                positional, _ = handler.arguments(run.context)
                self.items.append(positional[-1] if positional else None)
                self.called.append(run)
            except BaseException as error:
                self._end(run, error)

    def arguments(self) -> tuple[Any, ...]:
        if self.handler.signature.wants_context:
            return ([run.context for run in self.called], self.items)
        return (self.items,)

    def take(self, answers: Any) -> None:
        """One for each task, in their order; an exception stands for what it would mean if a handler raised it."""
        if answers is None:
            answers = [None] * len(self.called)
        answers = list(answers)
        if len(answers) != len(self.called):
            raise ValueError(
                f"the batch handler returned {len(answers)} answers for {len(self.called)} tasks; it has to return one "
                "for each, or None"
            )
        for run, answer in zip(self.called, answers, strict=True):
            self._end(run, answer)

    def fail(self, error: BaseException) -> None:
        for run in self.called:
            self._end(run, error)

    def _end(self, run: Run, answer: Any) -> None:
        try:
            with self.stacks[run]:
                if isinstance(answer, BaseException):
                    raise answer
                self.outcomes[run] = done(answer)
                return
            self.outcomes[run] = done(None)
        except BaseException as error:
            self.outcomes[run] = outcome_of(error)

    def ended(self) -> list[tuple[Run, Outcome]]:
        return [(run, ended_early(run.context, self.outcomes[run])) for run in self.runs]


def run_batch(handler: Handler, runs: list[Run], middleware: list[Middleware]) -> list[tuple[Run, Outcome]]:
    batch = _Batch(handler, runs, middleware)
    if batch.called:
        try:
            batch.take(handler.function(*batch.arguments()))
        except BaseException as error:
            batch.fail(error)
    return batch.ended()


async def run_batch_async(handler: Handler, runs: list[Run], middleware: list[Middleware]) -> list[tuple[Run, Outcome]]:
    batch = _Batch(handler, runs, middleware)
    if batch.called:
        try:
            batch.take(await handler.function(*batch.arguments()))
        except BaseException as error:
            batch.fail(error)
    return batch.ended()
