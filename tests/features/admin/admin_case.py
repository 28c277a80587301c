"""Schedules of a real broker."""

from typing import Any

from harness.messages import Json, child
from harness.task_case import TaskCase

HOUR = 3600


def rule(who: str, *queues: str) -> Json:
    return {"who": [who], "queues": queues, "rights": ["all"]}


class AdminCase(TaskCase):
    def schedule(self, name: str, **fields: Any) -> None:
        defaults = {"name": name, "times": {"interval": f"{HOUR}s"}, "task": child()}
        self.call("CreateSchedule", schedule=defaults | fields)
