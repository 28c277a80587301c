#!/usr/bin/python3
"""Warnings about the settings of queues and throttles."""

from admin_case import AdminCase
from harness.cli import CliCase
from harness.messages import child
from harness.tiers import main


class Queues(AdminCase, CliCase):
    def test_an_update_that_overlooks_weights(self) -> None:
        self.configure(self.queue, groupWeights={"a": 2, "b": 3})
        update = ("queue", "update", self.queue, "-o", "name")
        self.assertEqual(self.cli(*update, "--group-weight=a=2")[1], "")
        self.assertIn("[warning reset-group-weights]", self.cli(*update, "--group-weight=c=4")[1])
        self.assertEqual(self.cli(*update, "--group-weight=c=4", "--group-weight=a=2")[1], "")

    def test_a_byte_limit_that_cannot_count_the_backlog(self) -> None:
        for _ in range(10):
            self.b.grpc("EnqueueMany", {"tasks": [child(queue=self.queue)] * 1000})
        for limit, expected in (("1GiB", []), ("0", []), ("1GiB", [""]), ("0", [])):
            self.cli("queue", "update", self.queue, "--max-waiting-bytes", limit)
            self.assertEqual(self.warned("uncounted-backlog", self.queue), expected)
            self.b.enqueue(self.queue)

    def test_a_deleted_queue_that_returns_without_its_settings(self) -> None:
        self.configure(self.queue, maxWaiting=5)
        self.call("DeleteQueue", name=self.queue)
        self.configure(self.queue, maxWaiting=5)
        self.assertEqual(self.warned("recreated-queue", self.queue), [])
        for had_settings in (True, False):
            self.call("DeleteQueue", name=self.queue, force=True)
            self.b.enqueue(self.queue)
            self.assertEqual(bool(self.warned("recreated-queue", self.queue)), had_settings)

    def test_a_rate_with_the_default_burst(self) -> None:
        def stderr(verb: str, *options: str) -> str:
            return self.cli("throttle", verb, "bursty", "--queue", self.queue, *options)[1]

        self.assertIn("default of 100, so nearly twice the rate", stderr("create", "--rate=100/s"))
        for options in (["--rate=1/s"], ["--rate=9/s", "--burst=9"], ["--rate=9/s", "--burst=1"], ["--max-running=2"]):
            self.assertEqual(stderr("update", *options), "")
        self.assertIn("default of 20, so nearly twice the rate", stderr("update", "--rate=20/s"))
        self.assertNotIn("largest", stderr("update", "--rate=20/s"))
        self.assertIn("largest task", stderr("update", "--rate=20/s", "--unit=tokens", "--no-max-running"))
        self.assertIn("largest task", stderr("update", "--rate=30/s"))

    def test_tasks_that_bypass_a_throttle(self) -> None:
        for per, remedy in (("group", ["update", "--type=other"]), ("key", ["delete"])):
            self.cli("throttle", "create", per, "--queue", self.queue, "--per", per, "--rate=100/s")
            self.handler(queue=self.queue, **{per: "acme"}).complete()
            self.assertEqual(self.warned("bypassed-throttle", self.queue), [])
            self.handler(queue=self.queue).complete()
            self.assertEqual(self.warned("bypassed-throttle", self.queue), [per])
            self.assertIn(f"it has no {per}", self.cli("throttle", "get", per)[0])
            self.cli("throttle", remedy[0], per, *remedy[1:])
            self.assertEqual(self.warned("bypassed-throttle", self.queue), [])


if __name__ == "__main__":
    main()
