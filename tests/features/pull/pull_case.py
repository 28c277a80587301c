"""Calls of the pull API. Leases last for minutes, so that only an advanced clock expires them."""

import json
from http.client import HTTPConnection
from typing import Any

from harness.broker import bearer, path_of
from harness.messages import Json, lease_of
from harness.task_case import TaskCase
from harness.waiting import until

STALE, FINISHED, INVALID = ["REASON_STALE_LEASE"], ["REASON_ALREADY_FINISHED"], ["REASON_INVALID"]


def ids(deliveries: list[Json]) -> list[str]:
    return [delivery["taskId"] for delivery in deliveries]


def refusals(response: Json) -> list[str]:
    return [refusal["reason"] for refusal in response.get("refusals", [])]


class PullCase(TaskCase):
    queue = "q"

    def add(self, **fields: Any) -> str:
        return self.start({"queue": self.queue, "type": "t"} | fields)

    def request(self, **fields: Any) -> Json:
        return {"queues": [self.queue], "duration": "600s"} | fields

    def lease(self, **fields: Any) -> list[Json]:
        return list(self.call("Lease", **self.request(**fields)).get("deliveries", []))

    def one(self, **fields: Any) -> Json:
        [delivery] = self.lease(wait="200s", **fields)
        return delivery

    def extend(self, delivery: Json, **fields: Any) -> Json:
        lease = lease_of(delivery) | {"duration": "600s"} | fields
        return self.call("Extend", queue=delivery["spec"]["queue"], leases=[lease])

    def finish(self, delivery: Json, **outcome: Any) -> list[str]:
        """Returns the reasons of the refusals."""
        outcomes = [lease_of(delivery) | (outcome or {"completed": {}})]
        return refusals(self.call("Finish", queue=delivery["spec"]["queue"], outcomes=outcomes))

    def pollers(self) -> list[Json]:
        workers = self.call("ListWorkers").get("workers", [])
        return [worker for worker in workers if worker.get("pull") and self.queue in worker["queues"]]

    def await_polls(self, count: int) -> None:
        until(lambda: sum(worker.get("waitingPolls", 0) for worker in self.pollers()) == count)

    def poll(self, **fields: Any) -> HTTPConnection:
        """Starts the queue's only long poll, and returns once it is waiting."""
        connection: HTTPConnection = self.b.connect()
        self.addCleanup(connection.close)
        headers = {"Content-Type": "application/json", **bearer(self.token)}
        connection.request("POST", path_of("Lease"), json.dumps(self.request(wait="3000s", **fields)), headers)
        self.await_polls(1)
        return connection

    def received(self, poll: HTTPConnection) -> list[Json]:
        response = poll.getresponse()
        body = json.load(response)
        self.assertEqual(response.status, 200, body)
        return list(body.get("deliveries", []))
