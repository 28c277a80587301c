"""Creates finished tasks and workflows, and deletes them."""

from collections.abc import Callable
from typing import Any

from harness.broker import Refused
from harness.messages import Json, child, graph, step
from harness.task_case import TaskCase
from harness.waiting import until

OTHER: Json = {"queue": "other"}
KEY: Json = {"key": "ada@example.org"}
BY_KEY: Json = {"queue": "q", "uniqueKey": KEY["key"]}
CACHED = child(cache={"key": "k", "ttl": "24h"})
STATES = ["scheduled", "available", "retryable", "blocked", "dead", "cancelled", "completed"]


def erasure(**conditions: Any) -> Json:
    return {"action": "delete", "filter": {"queue": "q", "states": STATES, **conditions}}


class DeletionCase(TaskCase):
    def exists(self, task: str) -> bool:
        try:
            self.get(task)
        except Refused as error:
            self.assertEqual(error.code, "not_found")
            return False
        return True

    def assert_gone(self, *tasks: str) -> None:
        self.assertEqual([task for task in tasks if self.exists(task)], [])

    def delete(self, **target: Any) -> Json:
        """Deletes, and checks that a dry run has predicted the response."""
        preview = self.call("PreviewDeleteTask", **target)["preview"]
        self.assertEqual(self.call("DeleteTask", **target), preview)
        return dict(preview)

    def run_job(self, spec: Json, method: str = "StartBulkJob", **fields: Any) -> Json:
        return self.await_bulk(self.call(method, spec=spec, **fields)["job"]["jobId"])

    def matching(self, **conditions: Any) -> int:
        return int(self.run_job(erasure(**conditions) | {"dryRun": True}).get("matched", 0))

    def complete_pairs(self, count: int) -> None:
        """Completes tasks with the tags ada and bob, in shared blocks and history records."""
        self.call("EnqueueMany", tasks=[child(tags=["ada"]), child(tags=["bob"])] * count)
        self.process("c", 2 * count)

    def complete_fan_out(self, children: int, queue: str = "other", **fields: Any) -> str:
        fan_out = graph(step("a", task={"queue": queue}, forEach="$input"))
        root = self.start(fan_out, payloadJson=list(range(children)), **fields)
        self.process("a", children, queue=queue)
        self.ends(root, "completed")
        return root

    def check_deletions_survive(self, interrupt: Callable[[], None]) -> None:
        self.complete_pairs(30)
        self.complete_fan_out(2, tags=["ada"])
        deleted = self.handler().complete()
        of_queue = self.handler(queue="doomed").complete()
        root = self.start(graph(step("slow", task={"queue": "slow"})))
        (lease,) = self.call("Lease", queues=["slow"], duration="600s", wait="20s")["deliveries"]
        self.assertEqual(self.call("DeleteTask", taskId=root)["related"], {"pending": "1"})
        job = self.call("StartBulkJob", spec=erasure(tag="ada") | {"rate": 20})["job"]["jobId"]
        until(lambda: self.call("GetBulkJob", jobId=job)["job"].get("changed"))
        self.call("DeleteTask", taskId=deleted)
        self.call("DeleteQueue", name="doomed")
        interrupt()

        self.assert_gone(deleted, of_queue, root)
        self.assertEqual(self.await_bulk(job)["changed"], "31")
        self.assertEqual([self.matching(tag="ada"), self.matching(tag="bob"), self.matching(**OTHER)], [0, 30, 0])
        self.call("CancelTask", taskId=lease["taskId"])  # the second cancellation ends the lease
        until(lambda: not self.exists(lease["taskId"]))
