#!/usr/bin/python3
"""The audit log records what producers do to existing tasks and cursors, within a bound."""

import json

from harness.broker import b64
from harness.messages import child, lease_of
from harness.tiers import main
from harness.waiting import until
from producer_case import ACCESS, ProducerCase, enqueue_requests, keyed


class Audit(ProducerCase):
    def setUp(self) -> None:
        self.on_disk(access=ACCESS)

    def test_an_acknowledged_signal_has_one_entry_without_its_key_and_value(self) -> None:
        task = self.start(keyed("secret"))
        request = {
            "queue": "q",
            "uniqueKey": "secret",
            "name": "go",
            "value": {"data": b64("secret")},
            "requestId": "r",
        }
        for who in ("signal", "signal", "enqueue"):
            self.b.web("SignalTask", request, who)
        self.crash()
        for who in ("signal", "enqueue"):
            self.assertEqual(self.entries(who), [("SignalTask", f"task_id={task} owner=root")])
        entry = self.call("ListAuditEntries")["entries"][0]
        self.assertEqual((entry["queues"], entry["via"]), (["q"], "web"))
        self.assertEqual(json.loads(entry["request"]), {"taskId": task, "name": "go"})

    def test_replacements_by_producers(self) -> None:
        spec = keyed("k", "DEBOUNCE")
        requests = [*enqueue_requests(spec), ("AdvanceCursor", {"queue": "q", "name": "n", "tasks": [spec]})]
        for count, (method, request) in enumerate(requests, 1):
            task = self.start(spec)
            self.b.grpc(method, request, "enqueue")
            self.assertEqual(self.entries("enqueue"), [("ReplaceTask", f"task_id={task} owner=root")] * count, request)

    def test_replacements_by_follow_up_tasks(self) -> None:
        tasks = [self.start(keyed(key)) for key in ("stream", "pull")]
        self.token = "enqueue"
        self.handler(queue="own").end({"completed": {"enqueue": [keyed("stream")]}})
        self.start(child(queue="own"))
        lease = lease_of(self.call("Lease", queues=["own"], types=["c"])["deliveries"][0])
        self.call("Finish", queue="own", outcomes=[lease | {"completed": {"enqueue": [keyed("pull")]}}])
        until(lambda: self.entries("enqueue") == [("ReplaceTask", f"task_id={task} owner=root") for task in tasks])

    def test_a_cursor_remembers_its_owner_across_a_restart(self) -> None:
        version = self.call("AdvanceCursor", queue="q", name="n")["version"]
        self.crash()
        self.token = "enqueue"
        self.refused("aborted", self.call, "AdvanceCursor", queue="q", name="n")
        for _ in range(2):
            version = self.call("AdvanceCursor", queue="q", name="n", expectedVersion=version)["version"]
        expected = [("AdvanceCursor", f"cursor=n owner={owner}") for owner in ("root", "enqueue")]
        self.assertEqual(self.entries("enqueue"), expected)

    def test_new_tasks_and_kept_duplicates_have_no_entry(self) -> None:
        self.start(keyed("old"))
        self.b.web("EnqueueMany", {"tasks": [keyed("new"), keyed("new"), keyed("old", "KEEP")]}, "enqueue")
        self.assertEqual(self.entries("enqueue"), [])

    def test_a_flood_is_bounded_and_hides_no_other_change(self) -> None:
        tasks = [keyed(str(number), queue=f"q{number % 20}") for number in range(1200)]
        self.call("EnqueueMany", tasks=tasks)
        apart = self.start(keyed("k", queue="apart"))
        self.token = "enqueue"
        self.start(keyed("own"))
        self.call("EnqueueMany", tasks=[keyed("own")] * 150)
        self.assertEqual(len(self.entries("enqueue")), 11)
        self.call("EnqueueMany", tasks=tasks)
        foreign = self.entries("enqueue")[11:]
        self.assertEqual(len(foreign), 101)
        self.assertIn("owner=root count=1000 ", foreign[-1][1])

        self.start(keyed("k", queue="apart"))
        own = self.start(child())
        self.signal(own, "go")
        expected = [("ReplaceTask", f"task_id={apart} owner=root"), ("SignalTask", f"task_id={own} owner=enqueue")]
        self.assertEqual(self.entries("enqueue")[-2:], expected)
        self.b.web("Enqueue", {"task": tasks[0]}, "root")
        self.assertEqual(len(self.entries("root")), 1)


if __name__ == "__main__":
    main()
