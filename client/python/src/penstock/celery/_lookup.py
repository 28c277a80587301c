"""Finds tasks by Celery's ID."""

from __future__ import annotations

from typing import Any

from penstock.celery._envelope import SHARED_ID_SUFFIX
from penstock.celery._http import Http
from penstock.celery._settings import Settings


def find_tasks(http: Http, settings: Settings, tag: str, retry_for: float = 0) -> list[dict[str, Any]]:
    tasks = []
    for suffix in ("", SHARED_ID_SUFFIX):
        request: dict[str, Any] = {"filter": {"uniqueKey": settings.prefix + tag + suffix}}
        while True:
            page = http.call("TaskService/SearchTasks", request, retry_for=retry_for)
            tasks += page.get("tasks", [])
            if "nextPageToken" not in page:
                break
            request["pageToken"] = page["nextPageToken"]
    return tasks
