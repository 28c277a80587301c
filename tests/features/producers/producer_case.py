"""Principals that share the queue q. Most are named after their permission."""

from typing import Any

from harness.broker import b64
from harness.messages import Json, child
from harness.task_case import TaskCase

ACCESS: list[Json] = [
    {"who": ["root"], "queues": ["*"], "rights": ["all"]},
    {"who": ["submit"], "queues": ["q*"], "rights": ["submit"]},
    {"who": ["signal"], "queues": ["q*"], "rights": ["signal"]},
    {"who": ["enqueue"], "queues": ["q*", "apart"], "rights": ["enqueue"]},
    {"who": ["submit", "enqueue"], "queues": ["own"], "rights": ["all"]},
]


def keyed(key: str, conflict: str = "REPLACE", **fields: Any) -> Json:
    return child(uniqueKey={"key": key, "conflict": f"UNIQUE_CONFLICT_{conflict}"}, **fields)


def enqueue_requests(task: Json) -> list[tuple[str, Json]]:
    """Each way in which a producer can send the task."""
    other = child("other", queue="own")
    return [
        ("Enqueue", {"task": task}),
        ("EnqueueMany", {"tasks": [other, task]}),
        ("EnqueueMany", {"tasks": [other | {"cache": {"ttl": "60s"}}, task]}),
        ("EnqueueMany", {"tasks": [other], "following": [{"tasks": [task]}], "spool": {}}),
        ("EnqueueStream", {"producerId": b64("p" * 16), "frameNumber": 1, "tasks": [other, task]}),
    ]


class ProducerCase(TaskCase):
    token = "root"

    def entries(self, who: str) -> list[tuple[str, str]]:
        """The methods and results of a principal's audit entries, oldest first."""
        page = self.b.web("ListAuditEntries", {"filter": {"who": who}, "pageSize": 1000}, "root")
        return [(entry["method"], entry.get("result", "")) for entry in reversed(page.get("entries", []))]
