#!/usr/bin/python3
"""A checkpoint stores its follow-up tasks, whether it comes through Work, Extend or Emit."""

from harness.broker import b64
from harness.messages import Json, child, graph, lease_of, step
from harness.task_case import Run
from harness.tiers import main
from pull_case import PullCase

ACCESS: list[Json] = [
    {"who": ["root"], "queues": ["*"], "rights": ["all"]},
    {"who": ["worker"], "queues": ["q"], "rights": ["all"]},
]
RETRY: Json = {"failed": {"error": {"message": "again"}, "retryAfter": "0.001s"}}
PAGES = [child("page1"), child("page2", headers={"h": "v"})]
LARGE = child(payload=b64("x" * 600_000))
INVALID = [
    ([child("no spaces")], "follow_ups[0].type"),
    ([child(cache={"ttl": "60s"})], "cannot use the cache"),
    ([LARGE, LARGE], "at most 1 MiB"),
    ([child()] * 1001, "1000"),
]
DENIED = [child(queue="other"), {"queue": "q", **graph(step("a", task={"queue": "other"}))}]


def saved(checkpoint: str, tasks: list[Json]) -> Json:
    return {"checkpoint": b64(checkpoint), "followUps": tasks}


def stored(delivery: Json) -> Json:
    return {"checkpoint": delivery.get("checkpoint", ""), "followUps": delivery.get("followUps", [])}


class Checkpoints(PullCase):
    def setUp(self) -> None:
        self.on_disk(access=ACCESS)
        self.token = "root"
        self.task = self.add(retryPolicy={"maxAttempts": 100})
        self.token = "worker"

    def retry_with(self, run: Run, *reports: Json) -> str:
        """Returns the refusals."""
        run.stream.say({"progressReports": [lease_of(run.delivery) | report for report in reports]})
        return run.report(RETRY)

    def emit(self, delivery: Json, *writes: Json) -> str:
        """Returns the reason for a failure."""
        [result] = self.call("Emit", queue="q", batches=[lease_of(delivery) | {"writes": writes}])["results"]
        return str(result.get("message", ""))

    def test_each_checkpoint_replaces_the_follow_ups_and_progress_keeps_them(self) -> None:
        self.assertEqual(self.retry_with(self.take("t"), saved("1", PAGES[:1]), saved("2", PAGES), {"percent": 5}), "")
        self.crash()
        delivery = self.one()
        self.assertEqual(stored(delivery), saved("2", PAGES))
        self.extend(delivery, **saved("", PAGES[1:]))
        self.extend(delivery, percent=6)
        self.finish(delivery, **RETRY)
        run = self.take("t")
        self.assertEqual(stored(run.delivery), saved("", []), "an empty checkpoint starts over")
        self.assertEqual(self.emit(run.delivery, {"text": "a"}, saved("3", PAGES)), "")
        run.end(RETRY)
        delivery = self.one()
        self.assertEqual(stored(delivery), saved("3", PAGES))
        self.extend(delivery, checkpoint=b64("4"))
        self.finish(delivery, **RETRY)
        self.assertEqual(stored(self.one()), saved("4", []))
        self.assertEqual(len(self.call("ListTasks", filter={"queue": "q"})["tasks"]), 1)

    def test_a_redrive_keeps_the_follow_ups(self) -> None:
        delivery = self.one()
        self.extend(delivery, **saved("1", PAGES))
        self.finish(delivery, failed={"reject": True})
        self.call("RetryTask", taskId=self.task)
        self.assertEqual(stored(self.one()), saved("1", PAGES))

    def test_invalid_or_forbidden_follow_ups_keep_the_previous_checkpoint(self) -> None:
        self.retry_with(self.take("t"), saved("kept", PAGES))
        cases = [(saved("new", tasks), "invalid_argument", text) for tasks, text in INVALID]
        cases += [(saved("new", [task]), "permission_denied", "'other'") for task in DENIED]
        cases.append(({"followUps": PAGES[:1]}, "invalid_argument", "requires checkpoint"))
        for report, code, text in cases:
            with self.subTest(text):
                refusal = self.retry_with(self.take("t"), report)
                self.assertIn(text, refusal)
                self.assertIn("the previous checkpoint is kept", refusal)
                delivery = self.one()
                self.assertIn(text, self.refused(code, self.extend, delivery, **report))
                self.assertIn(text, self.emit(delivery, report if "checkpoint" in report else report | {"text": "a"}))
                self.finish(delivery, **RETRY)
        self.assertEqual(stored(self.one()), saved("kept", PAGES))

    def test_follow_ups_count_in_the_size_of_a_response(self) -> None:
        for _ in range(9):
            self.add()
        deliveries = self.lease(maxTasks=10)
        for delivery in deliveries:
            self.extend(delivery, **saved("1", [LARGE]))
            self.finish(delivery, released={})
        # The gRPC client accepts at most 4 MiB.
        response = self.b.grpc("Lease", self.request(maxTasks=10), self.token)
        self.assertEqual(len(deliveries), 10)
        self.assertLess(len(response["deliveries"]), 7)


if __name__ == "__main__":
    main()
