"""A bucket of 10,000 tokens, which gains one token in 864 seconds."""

from typing import Any

from harness.messages import Json, child
from harness.task_case import Run, TaskCase

BURST = 10_000
SECONDS_PER_TOKEN = 864
RATE = {"tasks": 100, "period": "86400s", "burst": BURST}


def costing(tokens: int, name: str = "c", **fields: Any) -> Json:
    return child(name, namedCosts={"tokens": tokens}, **fields)


def report(run: Run, **costs: int) -> None:
    run.call("ReportCost", costs=costs)


class CostCase(TaskCase):
    def create(self, queue: str = "q", **fields: Any) -> None:
        self.call(
            "CreateThrottle", throttle={"name": "llm", "queues": [queue], "unit": "tokens", "rate": RATE, **fields}
        )

    def throttle(self) -> Json:
        return dict(self.call("GetThrottle", name="llm")["throttle"])

    def used(self) -> int:
        return sum(BURST - int(meter.get("available", 0)) for meter in self.throttle().get("meters", []))

    def running(self, tokens: int, queue: str = "q", **fields: Any) -> Run:
        self.start(costing(tokens, queue=queue, **fields))
        return self.take("c", queue)

    def poll(self, *types: str) -> list[Json]:
        return list(self.call("Lease", queues=["q"], types=types, workerName="w", wait="0s").get("deliveries", []))

    def reason(self, task: str) -> str:
        reasons = self.call("ExplainTask", taskId=task)["reasons"]
        return str(next(reason["text"] for reason in reasons if reason.get("throttle") == "llm"))
