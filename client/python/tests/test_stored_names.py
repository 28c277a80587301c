"""Pickles and stored step failures name the module of a class, so these modules must not move."""

from __future__ import annotations

import pickle

import pytest

from penstock import errors

RELEASED = {
    "_admin_models": "Queue",
    "_cache.models": "CacheLookup",
    "_dead_events": "DeadEvent",
    "_health": "Health",
    "_hooks": "Failure",
    "_models": "TaskInfo",
    "_new_task": "new_task",
    "_outcome": "Reject",
    "_output.models": "OutputItem",
    "_spool.directory": "SpoolStatus",
    "_status": "NotTaken",
    "_tls": "Tls",
    "_transactional.row": "OutboxRow",
    "_workflows.exceptions": "StepFailed",
    "_workflows.models": "StepInfo",
}


@pytest.mark.parametrize(("module", "name"), RELEASED.items())
def test_a_released_name_can_be_unpickled(module: str, name: str) -> None:
    assert pickle.loads(f"cpenstock.{module}\n{name}\n.".encode()).__module__ == f"penstock.{module}"


@pytest.mark.parametrize("base", [getattr(errors, name) for name in errors.__all__])
def test_errors_name_only_modules_that_stay(base: type[errors.Error]) -> None:
    modules = {kind.__module__ for kind in base.__subclasses__() if kind.__module__.startswith("penstock._")}
    assert modules <= {f"penstock.{module}" for module in RELEASED}
