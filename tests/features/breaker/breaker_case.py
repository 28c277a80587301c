"""A circuit breaker that opens for an hour after one failure."""

from typing import Any

from harness.messages import Json, child
from harness.task_case import TaskCase

FAILED: Json = {"failed": {"error": {"type": "Down", "message": "no response"}, "retryAfter": "0.001s"}}


class BreakerCase(TaskCase):
    def create(self, *queues: str, **fields: Any) -> None:
        breaker = {"window": 1, "openFor": "3600s"}
        self.call("CreateThrottle", throttle={"name": "crm", "queues": queues, "circuitBreaker": breaker, **fields})

    def trip(self, queue: str = "q", **fields: Any) -> str:
        self.start(child(queue=queue, **fields))
        return str(self.take("c", queue).end(FAILED))

    def open_circuits(self) -> int:
        return int(self.call("GetThrottle", name="crm")["throttle"].get("openCircuits", 0))

    def reset(self, scope: str = "") -> int:
        return int(self.call("ResetThrottle", name="crm", scope=scope).get("closedCircuits", 0))

    def reason(self, task: str) -> Json:
        reasons = self.call("ExplainTask", taskId=task)["reasons"]
        return dict(next(reason for reason in reasons if reason["code"] == "CODE_CIRCUIT_OPEN"))
