"""How a rejection inside another exception affects the retries of a step."""

from collections.abc import Callable

import pytest

import penstock
from worker_support import PATIENCE


def in_group() -> None:
    raise ExceptionGroup("", [ValueError(), penstock.Reject("no")])


def translated() -> None:
    raise ConnectionError from penstock.Reject("no")


@pytest.mark.usefixtures("penstock_broker")
@pytest.mark.parametrize(("fail", "expected_runs"), [(in_group, 1), (translated, 2)])
def test_a_rejection_decides_in_a_group_but_not_as_a_cause(fail: Callable[[], None], expected_runs: int) -> None:
    tasks, runs = penstock.Handlers("wrapped"), []

    def load() -> None:
        runs.append(1)
        fail()

    @tasks.task(max_attempts=1)
    def parent(context: penstock.Context) -> None:
        context.step.options(max_attempts=2).run("load", load)

    with penstock.Worker(tasks), pytest.raises(penstock.errors.TaskDead):
        parent.enqueue().wait(PATIENCE)
    assert len(runs) == expected_runs
