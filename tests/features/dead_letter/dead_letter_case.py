"""A queue q whose tasks move to the queue dlq after one failure."""

from typing import Any

from harness.messages import Json, child, encode
from harness.task_case import TaskCase

FAILED: Json = {"failed": {"error": {"message": "it broke"}, "retryAfter": "0.001s"}}
SOURCE = "penstock-dead-letter-source"


class DeadLetterCase(TaskCase):
    def create_queues(self) -> None:
        self.configure("dlq")
        self.configure("q", deadLetterQueue="dlq", retryPolicy={"maxAttempts": 1})

    def update(self, queue: str, **settings: Any) -> None:
        mask = ",".join(f"settings.{name}" for name in settings)
        self.call("UpdateQueue", queue={"name": queue, "settings": settings}, updateMask=mask)

    def fail_task(self, value: Any = 0, queue: str = "q", **fields: Any) -> str:
        self.start(child(queue=queue, payload=encode(value), **fields))
        return str(self.take("c", queue).end(FAILED))

    def place(self, task: str) -> tuple[str, str]:
        return self.get(task)["spec"]["queue"], self.state(task)

    def start_move(self, queue: str = "dlq", **fields: Any) -> str:
        spec = {"action": "BULK_ACTION_MOVE", "filter": {"queue": queue}, **fields}
        return str(self.call("StartBulkJob", spec=spec)["job"]["jobId"])

    def move(self, queue: str = "dlq", **fields: Any) -> Json:
        return dict(self.await_bulk(self.start_move(queue, **fields)))

    def drain(self, queue: str = "q") -> list[Any]:
        """Completes the available tasks, and returns their inputs in delivery order."""
        values = []
        while self.count("available", queue):
            run = self.take("c", queue)
            values.append(run.input)
            run.complete()
        return values
