#!/usr/bin/python3
"""A worker made from generated stubs, which ignores its timeouts."""

from harness.task_case import TaskCase
from harness.tiers import main
from harness.waiting import until


class HungWorker(TaskCase):
    def test_loses_its_task_and_key_and_the_hook_receives_the_death(self) -> None:
        self.with_clock()
        task = self.start({"type": "t", "key": "k", "payload": "aGk=", "runTimeout": "2s", "lifeTimeout": "10s"})
        behind = self.start({"type": "t", "key": "k"})
        run = self.take("t", types=[{"type": "t", "deadHook": True}])
        until(lambda: self.b.advance(5) or self.state(task) == "dead")

        frame = next(frame for frame in run.stream if "refusals" in frame)
        self.assertEqual([(one["taskId"], one["reason"]) for one in frame["refusals"]], [(task, "REASON_STALE_LEASE")])
        if "deadTasks" not in frame:
            frame = next(frame for frame in run.stream if "deadTasks" in frame)
        [dead] = frame["deadTasks"]
        self.assertEqual((dead["task"]["taskId"], dead["task"]["spec"]["payload"]), (task, "aGk="))
        self.assertEqual((dead["deadReason"], dead["error"]["type"]), ("DEAD_REASON_TIMED_OUT", "timed out"))
        self.assertEqual(self.take("t").id, behind)


if __name__ == "__main__":
    main()
