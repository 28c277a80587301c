"""Calls for the cursor s of the queue q."""

from typing import Any

from harness.messages import Json, child
from harness.task_case import TaskCase

CURSOR = {"queue": "q", "name": "s"}


class CursorCase(TaskCase):
    def advance(self, version: str = "0", queue: str = "q", **fields: Any) -> str:
        request = {"queue": queue, "name": "s", "expectedVersion": version, "tasks": [child(queue=queue)], **fields}
        return str(self.call("AdvanceCursor", **request)["version"])

    def cursor(self, queue: str = "q") -> Json:
        return dict(self.call("GetCursor", queue=queue, name="s")["cursor"])

    def report(self, state: str = "up", message: str = "", instance: str = "a", **fields: Any) -> str:
        """Sends a relay's heartbeat, and returns the owner id."""
        relay = {"instance": instance, "state": state, "message": message}
        return str(self.call("ReportSource", **(CURSOR | {"kind": "kafka", "relay": relay} | fields))["owner"])

    def sources(self) -> list[Json]:
        return list(self.call("ListSources").get("sources", []))

    def problems(self) -> str:
        return "\n".join(self.call("GetStatus")["broker"].get("problems", []))

    def listed(self, **fields: Any) -> list[str]:
        """Returns NAME,QUEUE for each cursor, from pages of one."""
        found: list[str] = []
        page: Json = {"nextPageToken": ""}
        while "nextPageToken" in page:
            self.assertIn(page["nextPageToken"], ["", *found], "a page token names a hidden cursor")
            page = self.call("ListCursors", pageSize=1, pageToken=page["nextPageToken"], **fields)
            found += [f"{one['name']},{one['queue']}" for one in page.get("cursors", [])]
        return found
