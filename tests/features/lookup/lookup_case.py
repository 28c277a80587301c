"""Tasks with the unique key k in the queue q."""

from typing import Any

from harness.messages import Json
from harness.task_case import TaskCase

KEY: Json = {"key": "k"}
BY_KEY: Json = {"queue": "q", "uniqueKey": "k"}


class LookupCase(TaskCase):
    def find(self, key: str = "k", queue: str = "q") -> str:
        return str(self.call("GetTask", queue=queue, uniqueKey=key)["task"]["taskId"])

    def listed(self, method: str, size: int = 2, **conditions: Any) -> list[str]:
        tasks: list[str] = []
        page: Json = {"nextPageToken": ""}
        while "nextPageToken" in page:
            page = self.call(method, filter=conditions, pageSize=size, pageToken=page["nextPageToken"])
            tasks += [task["taskId"] for task in page.get("tasks", [])]
        return tasks

    def assert_matches(self, expected: list[str], queue: str = "q", **conditions: Any) -> None:
        for method in "ListTasks", "SearchTasks":
            self.assertCountEqual(self.listed(method, queue=queue, **conditions), expected, (method, conditions))
