"""Mistakes in settings and task modules are reported."""

from pathlib import Path
from typing import Any

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.test import override_settings

import penstock
from penstock.django._discovery import discover
from penstock.django.backend import PenstockBackend
from penstock.testing import TestBroker


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ({"ENDPIONT": "x"}, "did you mean 'ENDPOINT'"),
        ({"endpoint": "x"}, "did you mean 'ENDPOINT'"),
        ({"BROKER_URL": "x"}, "did you mean 'ENDPOINT'"),
        ({"WORKER": {"concurency": 2}}, "did you mean 'concurrency'"),
        ({"TLS": {"ca_file": "x"}}, "penstock.Tls"),
        ({"TASK_MODULES": "notes.jobs"}, "must be a list"),
        ("x", "must be a dict"),
    ],
)
def test_invalid_settings_fail(value: object, message: str) -> None:
    with pytest.raises(ImproperlyConfigured, match=message), override_settings(PENSTOCK=value):
        pass


def test_unknown_backend_options_fail() -> None:
    with pytest.raises(ImproperlyConfigured, match="max_attempts"):
        PenstockBackend("x", {"OPTIONS": {"max_retries": 1}})


def test_the_token_may_be_a_function(settings: Any) -> None:
    settings.PENSTOCK = {**settings.PENSTOCK, "TOKEN": lambda: 1 / 0}
    with pytest.raises(penstock.errors.Unauthenticated, match="ZeroDivisionError"):
        penstock.default_client().get("1")


def test_a_token_file_is_not_needed_before_first_use(settings: Any, tmp_path: Path) -> None:
    settings.PENSTOCK = {**settings.PENSTOCK, "TOKEN_FILE": tmp_path / "missing"}
    with pytest.raises(penstock.Error, match="missing"):
        penstock.default_client()


def test_the_test_broker_outlasts_a_change_of_settings(settings: Any, penstock_broker: TestBroker) -> None:
    settings.PENSTOCK = {**settings.PENSTOCK, "FAIL_FAST": True}
    assert penstock_broker.client().get(penstock.default_client().enqueue("q", "t")).type == "t"


@pytest.mark.parametrize(
    ("name", "source", "error"),
    [
        ("broken", "import missing_dependency", ModuleNotFoundError),
        ("with_worker", "import penstock; worker = penstock.Worker()", ImproperlyConfigured),
    ],
)
def test_discovery_reports_errors(
    name: str, source: str, error: type[Exception], settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / name).mkdir()
    (tmp_path / name / "tasks.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    settings.INSTALLED_APPS = [*settings.INSTALLED_APPS, name]
    with pytest.raises(error):
        discover()
    settings.PENSTOCK = {**settings.PENSTOCK, "TASK_MODULES": ["notes.tasks"]}
    assert "read" in discover()._resolve()


def test_an_imported_task_is_discovered(settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "jobs.py").write_text(
        "import penstock; mail = penstock.Handlers('mail'); job = mail.task('job')(lambda: 1)"
    )
    (tmp_path / "exports.py").write_text("from jobs import job")
    monkeypatch.syspath_prepend(tmp_path)
    settings.PENSTOCK = {**settings.PENSTOCK, "TASK_MODULES": ["exports"]}
    assert "job" in discover()._resolve()
