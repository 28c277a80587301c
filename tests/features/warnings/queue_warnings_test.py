#!/usr/bin/python3
"""A queue's warnings are rate-limited, durable and visible, and they can be dismissed."""

import subprocess

from harness.messages import lease_of
from harness.paths import BIN
from harness.task_case import TaskCase
from harness.tiers import main

CODE = "changed-output-replay"
HOUR = 3600


class QueueWarnings(TaskCase):
    def cause(self, task_type: str = "h", queue: str = "q") -> None:
        self.start({"type": task_type}, queue=queue)
        for text, outcome in ("a", {"failed": {"retryAfter": "0s"}}), ("b", {"completed": {}}):
            run = self.take(task_type, queue)
            writes = [{"text": text, "point": {"ordinal": 1}}, {"keep": True}]
            self.call("Emit", queue=queue, batches=[lease_of(run.delivery) | {"writes": writes}])
            run.end(outcome)

    def subjects(self) -> list[str]:
        return [warning["subject"] for warning in self.call("GetQueue", name="q")["queue"].get("warnings", [])]

    def notices(self) -> list[str]:
        return [line for line in self.call("GetStatus")["broker"].get("notices", []) if "warning" in line]

    def cli(self, *arguments: str) -> str:
        endpoint = f"127.0.0.1:{self.b.grpc_port}"
        return subprocess.check_output([BIN / "penstock", "--endpoint", endpoint, *arguments], text=True)

    def test_a_warning_repeats_hourly_and_expires(self) -> None:
        self.with_clock()
        self.cause()
        first = self.notices()
        self.cause()
        self.assertEqual(self.notices(), first)
        self.b.advance(HOUR)
        self.cause()
        self.assertNotEqual(self.notices(), first)
        self.b.advance(71 * HOUR)
        self.assertEqual(self.subjects(), ["h"])
        self.b.advance(HOUR)
        self.assertEqual((self.subjects(), self.notices()), ([], []))
        self.assertEqual("".join(self.b.log).count(f"code={CODE}"), 2)

    def test_subjects_and_notices_are_bounded(self) -> None:
        self.with_clock()
        for task_type in "abcdefghij":
            self.cause(task_type)
        self.assertEqual(self.subjects(), list("abcdefgh"))
        self.b.advance(HOUR)
        self.cause("j")
        self.assertEqual(self.subjects(), list("bcdefghj"))
        for number in range(13):
            self.cause(queue=f"q{number}")
        self.assertEqual(len(self.notices()), 21)
        self.assertIn("20 of 21 warnings", self.notices()[-1])

    def test_warnings_and_ignored_codes_survive_a_crash(self) -> None:
        self.on_disk()
        self.cause()
        self.crash()
        self.assertIn(CODE, self.cli("status"))
        self.assertIn("may lack or repeat items", self.cli("queue", "get", "q"))
        self.cli("queue", "dismiss", "q", CODE, "--ignore")
        self.crash()
        self.cause()
        self.assertEqual(self.notices(), [])
        self.assertRegex(self.cli("queue", "get", "q"), f"ignores +{CODE}")
        self.cli("queue", "dismiss", "q", CODE)
        self.cause()
        self.assertEqual(self.subjects(), ["h"])

    def test_unknown_codes_and_queues_are_rejected(self) -> None:
        self.with_clock()
        self.assertIn(CODE, self.refused("invalid_argument", self.call, "DismissWarning", queue="q", code="changed"))
        self.refused("not_found", self.call, "DismissWarning", queue="q", code=CODE)

    def test_only_readers_of_the_queue_see_its_warnings(self) -> None:
        self.on_disk(access=[{"who": [name], "queues": [name], "rights": ["all"]} for name in ("q", "other")])
        self.token = "q"
        self.cause()
        self.assertEqual(len(self.notices()), 1)
        self.token = "other"
        self.assertEqual(self.notices(), [])


if __name__ == "__main__":
    main()
