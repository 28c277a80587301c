"""Plants a customer's data in every kind of record, next to tasks that must survive its erasure."""

from pathlib import Path

from file_search import find
from harness.messages import Json, child, encode, lease_of
from harness.task_case import TaskCase

KINDS = [
    "payload",
    "header",
    "result",
    "error",
    "log",
    "output",
    "input-file",
    "output-file",
    "file-name",
    "checkpoint",
    "step",
    "signal",
    "child",
    "unique",
    "fifo",
    "cache",
    "tag",
    "group",
]
# Compression removes the repeated letters, so a search has to decompress.
MARKER = {kind: f"secret-{kind}-{'z' * 40}" for kind in KINDS}
MARKERS = sorted(MARKER.values())
STATES = [
    f"TASK_STATE_{s}" for s in ["SCHEDULED", "AVAILABLE", "RETRYABLE", "BLOCKED", "DEAD", "CANCELLED", "COMPLETED"]
]


def customer_task(task_type: str, queue: str) -> Json:
    return {
        "queue": queue,
        "type": task_type,
        "payload": encode(MARKER["payload"]),
        "headers": {"customer": MARKER["header"]},
        "tags": [MARKER["tag"]],
        "group": MARKER["group"],
        "keepInput": True,
    }


class CompactionCase(TaskCase):
    def plant(self, queue: str = "q") -> list[str]:
        """Returns a waiting and a completed task of the queue QUEUE-other, which share records with the customer's."""
        other = {"queue": f"{queue}-other", "payload": encode("innocent")}
        tasks = [other | {"type": "waits"}, other | {"type": "plain"}]
        for task_type in ("plain", "waits", "dies", "retries", "flow", "blocks"):
            unique = {"key": MARKER["unique"] + task_type, "window": "86400s"}
            tasks.append(customer_task(task_type, queue) | {"uniqueKey": unique, "key": MARKER["fifo"] + task_type})
        tasks.append(customer_task("later", queue) | {"delay": "86400s"})
        survivors = [one["taskId"] for one in self.call("EnqueueMany", tasks=tasks)["results"][:2]]

        stream = self.session("plain", queues=[queue, other["queue"]], concurrency=2)
        stream.say({"credit": 2})
        outcomes: list[Json] = []
        while len(outcomes) < 2:
            for task in next(stream).get("deliveries", []):
                result = "innocent" if task["taskId"] in survivors else MARKER["result"]
                outcomes.append(lease_of(task) | {"completed": {"result": encode(result)}})
        stream.say({"frameNumber": 1, "outcomes": outcomes, "goodbye": True})
        list(stream)

        error = {"message": MARKER["error"]}
        run = self.take("dies", queue)
        lease = lease_of(run.delivery)
        self.call("Emit", queue=queue, batches=[lease | {"writes": [{"text": MARKER["output"]}]}])
        run.stream.say({"logReports": [lease | {"lines": [{"text": MARKER["log"]}]}]})
        run.stream.say({"progressReports": [lease | {"checkpoint": encode(MARKER["checkpoint"])}]})
        run.end({"failed": {"reject": True, "error": error}})
        self.take("retries", queue).end({"failed": {"retryAfter": "1s", "error": error}})

        for task_type in ("flow", "blocks"):
            run = self.take(task_type, queue)
            self.signal(run.id, "go", MARKER["signal"])
            run.apply("wait", signal={"name": "go"})
            run.apply("step", run={"result": {"data": encode(MARKER["step"] * 20)}})
            run.apply("call", call=child(queue=queue, payload=encode(MARKER["child"])))
            if task_type == "flow":
                self.take("c", queue).complete(MARKER["child"])
                run.complete(MARKER["result"])
            else:
                run.suspend("call")

        upload = {"queue": queue, "name": MARKER["file-name"], "sha256": "0" * 64}
        files = [self.call("UploadFile", **upload, data=encode(MARKER[f"{kind}put-file"])) for kind in ("in", "out")]
        cache = {"key": MARKER["cache"], "ttl": "86400s"}
        self.start(customer_task("cached", queue), cache=cache, files=[files[0]["file"]])
        run = self.take("cached", queue)
        run.call("AttachFile", file=files[1]["file"])
        run.complete(MARKER["result"])
        self.call("CancelTask", taskId=self.start(customer_task("cancelled", queue)))
        return survivors

    def erase(self, queue: str = "q") -> None:
        job = self.await_bulk(self.start_bulk("BULK_ACTION_DELETE", queue=queue, tag=MARKER["tag"], states=STATES))
        self.assertEqual(job["state"], "BULK_JOB_STATE_DONE", job)

    def check_survivors(self, survivors: list[str], queue: str = "q") -> None:
        run = self.take("waits", f"{queue}-other")
        self.assertEqual((run.complete(), run.input), (survivors[0], "innocent"))
        self.assertEqual(self.result(survivors[1]), "innocent")

    def assert_stored(self, directory: Path) -> None:
        self.assertEqual(sorted(find(directory, MARKERS)), MARKERS)

    def assert_gone(self, directory: Path) -> None:
        found = find(directory, MARKERS)
        self.assertFalse(found, directory)
