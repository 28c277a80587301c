"""Wrapping an exception does not change the outcome that it asks for."""

from __future__ import annotations

import pytest

import penstock
from penstock import Reject, Release, Retry, Snooze, errors
from penstock._verdict import of_error
from penstock.testing import TestBroker
from worker_support import PATIENCE


def wrap(cause: Exception, wrapper: Exception | None = None) -> Exception:
    wrapper = wrapper or RuntimeError("while loading")
    wrapper.__cause__ = cause
    return wrapper


@pytest.mark.parametrize("error", [Reject("no"), Retry("busy", delay=30, cool="type"), Snooze(5), Release()])
def test_a_cause_decides(error: Exception) -> None:
    direct = of_error(error)
    for raised in wrap(wrap(error)), ExceptionGroup("", [wrap(error)]), wrap(ExceptionGroup("", [error])):
        outcome = of_error(raised)
        assert (outcome.kind, outcome.delay, outcome.cool) == (direct.kind, direct.delay, direct.cool)


def test_other_links_do_not_decide() -> None:
    implicit, cyclic = KeyError(), KeyError()
    implicit.__context__ = Reject("no")
    mixed = wrap(ExceptionGroup("", [Snooze(5), ValueError()]), KeyError())
    for raised in implicit, wrap(cyclic, cyclic), wrap(ValueError(), KeyError()), mixed:
        assert (of_error(raised).kind, of_error(raised).error_type) == ("retry", "KeyError")
    assert of_error(wrap(Reject("no"), Retry("again"))).kind == "retry"


@pytest.mark.parametrize("error", [wrap(Reject("no")), ExceptionGroup("", [Reject("no")])])
def test_a_step_does_not_retry_a_wrapped_rejection(error: Exception, penstock_broker: TestBroker) -> None:
    tasks, runs = penstock.Handlers("wrapped"), []

    def load() -> None:
        runs.append(1)
        raise error

    @tasks.task
    def parent(context: penstock.Context) -> None:
        context.step.options(max_attempts=2).run("load", load)

    with penstock.Worker(tasks), pytest.raises(errors.TaskDead):
        parent.enqueue().wait(PATIENCE)
    assert runs == [1]
