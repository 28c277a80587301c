"""`penstock.django`. Django's settings are global, so every project runs in a subprocess."""

from __future__ import annotations

import json
import os
import re
import shutil
import sys
from pathlib import Path
from typing import Any

import dj_database_url
import httpx
import psycopg
import pytest

from penstock import NewTask, errors
from penstock.testing import TestBroker
from services import TIMEOUT, Postgres, Start

PROJECT = Path(__file__).parent / "django_project"
PYTEST = (sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider")


@pytest.fixture
def start_worker(start_program: Start, penstock_broker: TestBroker, refusing_endpoint: str) -> Start:
    def start(*flags: str, project: Path = PROJECT, **settings: Any) -> Any:
        settings["PENSTOCK"] = {"ENDPOINT": penstock_broker.endpoint, "WORKER": {"name": "from-settings"}}
        env = os.environ | {"PENSTOCK_ENDPOINT": refusing_endpoint, "EXTRA_SETTINGS": json.dumps(settings)}
        del env["PENSTOCK_TEST_BROKER"]  # only the settings name the broker
        command = (sys.executable, "-m", "django", "penstock_worker", "--settings", "settings")
        return start_program(*command, *flags, cwd=project, env=env)

    return start


def test_cases_inside_a_project(start_program: Start) -> None:
    assert start_program(*PYTEST, cwd=PROJECT).finish() == 0


def test_the_project_of_the_manual(start_program: Start, tmp_path: Path) -> None:
    page = (PROJECT.parents[1] / "docs" / "django.md").read_text()
    (tmp_path / "accounts").mkdir()
    (tmp_path / "settings.py").write_text('DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3"}}\n')
    for block in re.findall(r"^```py\n(.*?)^```$", page, re.MULTILINE | re.DOTALL):
        with (tmp_path / block.splitlines()[0].removeprefix("# ")).open("a") as file:
            file.write(block)
    assert start_program(*PYTEST, "--ds=settings", "accounts/tests.py", cwd=tmp_path).finish() == 0


@pytest.mark.parametrize(
    "connections",
    [
        {"CONN_MAX_AGE": None},
        pytest.param({"OPTIONS": {"pool": {"min_size": 1, "max_size": 1}}}, marks=pytest.mark.full),
    ],
    ids=["persistent", "pool"],
)
def test_threads_coroutines_and_processes_use_postgresql_across_a_restart(
    connections: dict[str, Any], start_worker: Start, penstock_broker: TestBroker, postgres: Postgres
) -> None:
    with psycopg.connect(postgres.url) as database:
        database.execute("DROP TABLE IF EXISTS notes_note; CREATE TABLE notes_note (id serial, text text)")
    worker = start_worker(
        DATABASES={"default": {**dj_database_url.parse(postgres.url, conn_health_checks=True), **connections}}
    )
    client = penstock_broker.client()

    def run(type_: str, payload: Any = None, **options: Any) -> Any:
        return client.enqueue("notes", type_, payload, max_attempts=1, **options).wait(TIMEOUT)

    def read_concurrently() -> list[Any]:
        tasks = client.enqueue_many(NewTask("notes", type_, max_attempts=1) for type_ in ["read", "read_async"] * 5)
        return [task.wait(TIMEOUT) for task in tasks]

    assert run("write", {"text": "a"}) != worker.pid
    with pytest.raises(errors.TaskDead, match="rolled back"):
        run("write", {"text": "b", "fail": True})
    with pytest.raises(errors.TaskDead, match="blocked by middleware"):
        run("write", {"text": "b"}, tags=["blocked"])
    (on_commit,) = client.list("notes", type="read")
    assert client.wait_task(on_commit.id, TIMEOUT).attempts[0].worker == "from-settings"
    assert read_concurrently() == [["a"]] * 10
    postgres.control("restart")
    run("write", {"text": "c"})
    assert read_concurrently() == [["a", "c"]] * 10
    worker.terminate()
    assert worker.finish() == 0


def test_flags_apply_to_framework_tasks(start_worker: Start, penstock_broker: TestBroker) -> None:
    client = penstock_broker.client()
    ignored = client.enqueue("default", "notes.tasks.framework.pid")
    worker = start_worker("--queues", "urgent", "--processes", "--concurrency", "1")
    assert client.enqueue("urgent", "notes.tasks.framework.pid", max_attempts=1).wait(TIMEOUT) != worker.pid
    assert client.get(ignored).state == "available"


@pytest.mark.full
def test_reload_survives_a_broken_module(start_worker: Start, penstock_broker: TestBroker, tmp_path: Path) -> None:
    project = shutil.copytree(PROJECT, tmp_path / "project")
    worker = start_worker("--reload", project=project)
    client = penstock_broker.client()
    assert client.enqueue("notes", "version", {"wanted": 1}).wait(TIMEOUT) == 1
    module = project / "notes" / "tasks" / "native.py"
    (project / "notes" / "models.py").write_text("def broken(")  # fails before the command starts
    worker.expect("SyntaxError")
    module.write_text(module.read_text().replace("VERSION = 1", "VERSION = 22"))
    shutil.copy(PROJECT / "notes" / "models.py", project / "notes")
    assert client.enqueue("notes", "version", {"wanted": 22}).wait(TIMEOUT) == 22
    worker.terminate()
    assert worker.finish() == 0


def test_a_project_without_tasks_is_told_where_they_belong(start_worker: Start) -> None:
    worker = start_worker(INSTALLED_APPS=["penstock.django"])
    worker.expect("no tasks found; define them in the tasks.py")
    assert worker.finish() != 0


def test_a_web_server_forks_after_the_client_has_connected(start_program: Start, penstock_broker: TestBroker) -> None:
    flags = ("--preload", "--workers=2", "--max-requests=1", "--bind=127.0.0.1:0", "--timeout=0", "--no-control-socket")
    web = start_program(sys.executable, "-m", "gunicorn", *flags, "web", cwd=PROJECT)
    with httpx.Client(base_url=web.expect(r"Listening at: (\S+) ")[1], timeout=TIMEOUT, trust_env=False) as http:
        assert [http.get(path).status_code for path in ("/sync", "/async", "/sync")] == [200] * 3
    assert len(list(penstock_broker.client().list("notes"))) == 4
