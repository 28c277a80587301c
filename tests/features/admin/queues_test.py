#!/usr/bin/python3
"""Warnings about the settings of queues."""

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


if __name__ == "__main__":
    main()
