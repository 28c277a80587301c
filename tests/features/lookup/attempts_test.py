#!/usr/bin/python3
"""A task with many failed attempts stays readable."""

from harness.task_case import TaskCase
from harness.tiers import main


class Attempts(TaskCase):
    def test_only_the_newest_errors_are_complete(self) -> None:
        self.on_disk()
        error = {"message": "m" * 4000, "detail": "d" * 12_000}
        task = self.start({"type": "h"}, retryPolicy={"maxAttempts": 300})
        self.process("h", 300, lambda _: {"failed": {"error": error, "retryAfter": "0s"}})
        self.ends(task, "dead")
        attempts = self.b.grpc("GetTask", {"taskId": task})["task"]["attempts"]  # accepts 4 MiB
        self.assertEqual((len(attempts), attempts[-1]["error"]), (300, error))
        self.assertEqual(list(attempts[0]["error"]), ["message"])
        self.assertLessEqual(len(attempts[0]["error"]["message"]), 256)


if __name__ == "__main__":
    main()
