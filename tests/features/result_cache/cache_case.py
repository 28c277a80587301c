"""Cached tasks of the type c in the queue q."""

from typing import Any

from harness.messages import Json, child, word
from harness.task_case import TaskCase

DAY = 86_400
POLICY: Json = {"key": "k", "ttl": f"{DAY}s"}
FAILED: Json = {"failed": {"error": {"message": "it broke"}, "retryAfter": f"{30 * DAY}s"}}


def status_of(result: Json) -> str:
    return str(word(result["cache"]["status"]))


class CacheCase(TaskCase):
    def look(self, expected: str, **fields: Any) -> Json:
        result = self.call("Enqueue", task=child(cache=POLICY) | fields)["result"]
        self.assertEqual(status_of(result), expected)
        return dict(result)

    def fill(self, value: Any = 1, **fields: Any) -> str:
        self.look("miss", **fields)
        return str(self.take("c", fields.get("queue", "q")).complete(value))
