#!/usr/bin/python3
"""An enqueue that carries a signal reaches the holder of its unique key, or a new task."""

import subprocess
from typing import Any

from harness.messages import Json, child, completed, decode, graph, step
from harness.paths import BIN
from harness.task_case import Run, TaskCase
from harness.tiers import main

LARGE = "x" * 5_000  # stored under a key of its own


def message(value: Any, **fields: Any) -> Json:
    signal = {"name": "message", "dataJson": value}
    return {"queue": "q", "type": "h", "uniqueKey": {"key": "ann"}, "payloadJson": value, "signal": signal, **fields}


class SignalCase(TaskCase):
    def send(self, value: Any, **fields: Any) -> str:
        return self.start(message(value, **fields))

    def read(self, run: Run, name: str = "wait") -> Any:
        run.apply(name, signal={"name": "message"})
        return run.results(name)[0]

    def unread(self, task: str) -> list[Any]:
        signals = self.call("GetWorkflow", taskId=task, includeValues=True).get("unreadSignals", [])
        return [decode(signal["value"]["data"]) for signal in signals]

    def assert_idle(self, enqueued: int) -> None:
        self.assertEqual((self.count("enqueuedTotal"), self.count("available")), (enqueued, 0))


class Delivery(SignalCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_a_signal_starts_a_task_or_wakes_the_holder(self) -> None:
        task = self.send("first")
        run = self.take("h")
        self.assertNotIn("signal", run.spec)
        self.assertEqual(self.read(run), "first")
        run.apply("next", signal={"name": "message"})
        self.blocked(run.suspend("next"))
        self.assertEqual(self.send(LARGE), task)
        run = self.take("h")
        self.assertEqual(self.read(run, "next"), LARGE)
        run.complete()
        self.assert_idle(1)

    def test_a_message_for_a_closing_session_starts_the_next_one(self) -> None:
        task = self.send("first")
        closing = self.take("h")
        self.read(closing)
        closing.apply("save", run={"result": {}})
        self.assertEqual([self.send("second", priority=9), self.send("third")], [task, task])
        closing.complete()
        run = self.take("h")
        self.assertNotEqual(run.id, task)
        self.assertEqual((run.input, self.get(run.id)["priority"]), ("second", 9))
        self.assertEqual(self.send("fourth"), run.id)
        self.assertEqual([self.read(run, name) for name in "abc"], ["second", "third", "fourth"])
        run.complete()
        self.assert_idle(2)

    def test_each_enqueue_starts_at_most_one_task_across_crashes(self) -> None:
        values = ["first", LARGE, "third"]
        for value in values:
            self.send(value)
        for value in values:
            self.crash()
            run = self.take("h")
            self.assertEqual(run.input, value)
            run.complete()
        self.crash()
        self.assert_idle(3)

    def test_a_full_and_draining_queue_still_gets_the_task(self) -> None:
        self.configure("q", maxWaiting=1)
        self.send("first")
        run = self.take("h")
        self.send("second")
        self.start({"type": "other"})
        self.call("DrainQueue", name="q")
        run.complete()
        self.assertEqual(self.read(self.take("h")), "second")

    def test_a_successor_inherits_the_signal_and_its_task(self) -> None:
        self.send("first")
        run = self.take("h")
        self.read(run)
        self.send(LARGE)
        successor = child("h", uniqueKey={"key": "ann"})
        run.end({"completed": completed(None)["completed"] | {"enqueue": [successor]}})
        run = self.take("h")
        self.assertIsNone(run.input)
        run.complete()
        run = self.take("h")
        self.assertEqual((run.input, self.read(run)), (LARGE, LARGE))

    def test_a_cancellation_discards_only_earlier_signals(self) -> None:
        task = self.send("first")
        run = self.take("h")
        self.send("before")
        self.call("CancelTask", taskId=task)
        self.assertEqual(self.send("after"), task)
        run.obey_cancel()
        self.assertEqual(self.unread(self.take("h").id), ["after"])

    def test_a_dead_holder_keeps_only_the_signal_that_started_it(self) -> None:
        task = self.send("first")
        run = self.take("h")
        run.apply("undo", origin={}, deferred=child("undo"))
        self.send("before")
        run.reject()
        cleanup = self.take("undo")
        self.assertEqual(self.send("after"), task)
        cleanup.complete()
        self.ends(task, "dead")
        self.assertEqual(self.unread(self.take("h").id), ["before", "after"])
        self.assertEqual(self.unread(task), ["first"])

    def test_a_graph_that_is_past_its_wait_runs_again(self) -> None:
        flow = graph(step("wait", signal="message"), step("reply", "wait", input="wait"))
        self.send("first", type="", **flow)
        reply = self.take("reply")
        self.send("second", type="", **flow)
        reply.complete()
        self.assertEqual([reply.input, self.take("reply").input], ["first", "second"])

    def test_a_batch_is_ordered_and_idempotent(self) -> None:
        cached = child("cached", cache={"ttl": "60s"})
        request = {"requestId": "r", "tasks": [cached, message(1), message(2, group="other"), message(3)]}
        for _ in range(2):
            ids = [result["taskId"] for result in self.call("EnqueueMany", **request)["results"]]
            self.assertEqual([self.unread(task) for task in ids[1:]], [[1, 3], [2], [1, 3]])
        request["tasks"] = [*request["tasks"][:-1], message(3, signal={"name": "other"})]
        self.assertIn("different request", self.refused("invalid_argument", self.call, "EnqueueMany", **request))

    def test_a_full_holder_rejects_the_whole_batch(self) -> None:
        self.call("EnqueueMany", tasks=[message(number) for number in range(99)])
        self.refused("resource_exhausted", self.call, "EnqueueMany", tasks=[child(), message(99), message(100)])
        self.assertEqual(self.count("available"), 1)
        self.assertEqual(self.unread(self.send(99)), list(range(100)))
        self.refused("resource_exhausted", self.send, 100)

    def test_a_finished_holder_of_a_window_rejects_the_signal(self) -> None:
        self.handler(uniqueKey={"key": "ann", "window": "3600s"}).complete()
        self.assertIn("window", self.refused("failed_precondition", self.send, 1))

    def test_the_cli_sends_a_signal(self) -> None:
        command = [str(BIN / "penstock"), "--endpoint", f"127.0.0.1:{self.b.grpc_port}", "enqueue", "q", "h"]
        command += ["--unique-key", "ann", "--signal", "message", "--signal-value", '{"text": "hi"}']
        task = self.send("first")
        output = subprocess.check_output(command, text=True, stderr=subprocess.STDOUT)
        self.assertIn(f"task {task} holds the unique key and received the signal", output)
        self.assertEqual(self.unread(task), ["first", {"text": "hi"}])


class Rejections(SignalCase):
    def test_invalid_combinations_are_rejected(self) -> None:
        self.with_clock()
        invalid: list[Json] = [
            {"signal": {}},
            {"signal": {"name": "message", "dataText": "x" * 65_537}},
            {"signal": {"name": "message", "data": "/w=="}},
            {"payloadJson": "x" * 65_536},
            {"uniqueKey": {"key": "ann", "window": "60s"}},
            {"uniqueKey": {"key": "ann", "scope": "UNIQUE_SCOPE_WAITING"}},
            {"uniqueKey": {"key": "ann", "conflict": "UNIQUE_CONFLICT_REPLACE"}},
            {"uniqueKey": None, "cache": {"ttl": "60s"}},
            {"type": "", **graph(step("wait", signal="other"))},
        ]
        for number, fields in enumerate(invalid):
            with self.subTest(number):
                self.assertIn("task.signal", self.refused("invalid_argument", self.send, 1, **fields))

    def test_only_an_enqueue_can_carry_a_signal(self) -> None:
        self.with_clock()
        task = child(signal={"name": "message"})
        schedule = {"name": "s", "times": {"interval": "24h"}, "task": task}
        for problem in (
            self.refused("invalid_argument", self.call, "CreateSchedule", schedule=schedule),
            self.refused("invalid_argument", self.start, graph(step("a", task=task))),
            self.handler().report({"completed": {"enqueue": [task]}}),
        ):
            self.assertIn("is not allowed in a schedule, a child or a follow-up task", problem)

    def test_a_validation_checks_the_signal_as_an_enqueue_does(self) -> None:
        rights = {"submitter": ["submit"], "sender": ["submit", "signal"]}
        self.on_disk(access=[{"who": [name], "queues": ["q"], "rights": rights[name]} for name in rights])
        waiting, deaf = (message(1, type="", **graph(step("wait", signal=name))) for name in ("message", "other"))
        self.token = "sender"
        self.call("ValidateWorkflow", task=waiting)
        self.assertIn("task.signal.name", self.refused("invalid_argument", self.call, "ValidateWorkflow", task=deaf))
        self.token = "submitter"
        self.refused("permission_denied", self.call, "ValidateWorkflow", task=waiting)

    def test_a_signal_needs_its_permission(self) -> None:
        rights = {"submitter": ["submit"], "sender": ["submit", "signal"], "root": ["all"]}
        self.on_disk(access=[{"who": [name], "queues": ["q"], "rights": rights[name]} for name in rights])
        self.token = "submitter"
        self.assertIn("signal permission", self.refused("permission_denied", self.send, 1))
        self.refused("permission_denied", self.call, "EnqueueMany", tasks=[child(), message(1)])
        self.token = "sender"
        task = self.send(1)
        self.token = "root"
        self.assertIn("sender", self.call("GetWorkflow", taskId=task)["unreadSignals"][0]["sender"])


if __name__ == "__main__":
    main()
