#!/usr/bin/python3
"""Findings about the settings of queues."""

from admin_case import AdminCase
from harness.cli import CliCase
from harness.messages import child
from harness.tiers import main


class Queues(AdminCase, CliCase):
    def test_a_byte_limit_that_cannot_count_the_backlog(self) -> None:
        for _ in range(10):
            self.b.grpc("EnqueueMany", {"tasks": [child(queue=self.queue)] * 1000})
        for limit, expected in (("1GiB", False), ("0", False), ("1GiB", True), ("0", False)):
            self.cli("queue", "update", self.queue, "--max-waiting-bytes", limit)
            self.assertEqual("uncounted-backlog" in self.findings(self.queue), expected)
            self.b.enqueue(self.queue)


if __name__ == "__main__":
    main()
