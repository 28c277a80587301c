"""A queue q whose events go to the queue e."""

from typing import Any

from harness.messages import Json
from harness.task_case import TaskCase

FAILED: Json = {"failed": {"error": {"message": "it broke"}, "retryAfter": "0.001s"}}


class EventCase(TaskCase):
    def create_queues(self, **events: Any) -> None:
        self.configure("e")
        self.configure("q", events={"queue": "e", **events})

    def update(self, queue: str, **settings: Any) -> None:
        mask = ",".join(f"settings.{name}" for name in settings)
        self.call("UpdateQueue", queue={"name": queue, "settings": settings}, updateMask=mask)

    def event(self, state: str) -> Json:
        """Completes the next event task of this state, and returns its payload."""
        run = self.take(f"penstock.task.{state}", "e")
        self.assertEqual(run.spec["contentType"], "application/cloudevents+json")
        run.complete()
        return dict(run.input)

    def emitted(self) -> int:
        return self.count("enqueuedTotal", "e")
