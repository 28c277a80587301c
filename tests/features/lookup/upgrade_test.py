#!/usr/bin/python3
"""Tasks that 7bab2374 stored, which had no key index."""

from harness.messages import child
from harness.old_build import FORMAT_5_RELEASE, old_programs
from harness.tiers import main
from lookup_case import LookupCase


class Upgrade(LookupCase):
    def test_every_key_that_was_stored_finds_its_task(self) -> None:
        self.on_disk(programs=old_programs(FORMAT_5_RELEASE))
        self.configure("dlq")
        self.configure("source", deadLetterQueue="dlq", retryPolicy={"maxAttempts": 1})
        routed = self.handler(queue="source", uniqueKey={"key": "routed"}).end({"failed": {}})
        tasks = {
            "kept": self.handler(uniqueKey={"key": "kept"}, tags=["a"], keepInput=True).complete(),
            "window": self.handler(uniqueKey={"key": "window", "window": "3600s"}).complete(),
            "dead": self.handler(uniqueKey={"key": "dead"}).reject(),
            "running": self.handler(uniqueKey={"key": "running", "scope": "UNIQUE_SCOPE_WAITING"}).id,
            "waiting": self.start(child(uniqueKey={"key": "waiting"})),
            "cancelled": self.start(child(uniqueKey={"key": "cancelled"}, keepInput=True)),
        }
        self.call("CancelTask", taskId=tasks["cancelled"])
        tagged = self.start(child(tags=["a"]))
        self.crash()

        self.process("c", 2)
        self.assertEqual({key: self.find(key) for key in tasks}, tasks)
        self.assertEqual(self.find("routed", "dlq"), routed)
        self.assert_matches([tasks["kept"], tagged], tag="a")


if __name__ == "__main__":
    main()
