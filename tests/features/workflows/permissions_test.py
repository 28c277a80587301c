#!/usr/bin/python3
"""A workflow gives nobody access to a queue that they could not use directly."""

import json
from collections.abc import Callable
from typing import Any

from harness.broker import b64
from harness.messages import Json, child, graph, step
from harness.tiers import main
from workflow_case import WorkflowCase, page

ACCESS: list[Json] = [
    {"who": ["root"], "queues": ["*"], "rights": ["all"]},
    {"who": ["owner", "sender", "reader"], "queues": ["q"], "rights": ["all"]},
    {"who": ["sender", "reader", "producer"], "queues": ["other"], "rights": ["enqueue"]},
    {"who": ["reader"], "queues": ["other"], "rights": ["read-payloads"]},
    {"who": ["producer"], "queues": ["q"], "rights": ["enqueue", "work"]},
    {"who": ["viewer"], "queues": ["q"], "rights": ["read"]},
]
OTHER = {"queue": "other"}
SENDS = {"queue": "q", **graph(step("a", task=OTHER, input="$input"), step("b", "a"))}
SCHEDULE = {"name": "s", "times": {"interval": "24h"}}


class Permissions(WorkflowCase):
    def setUp(self) -> None:
        self.on_disk(access=ACCESS)
        self.token = "root"

    def lacks(self, right: str, queue: str, action: Callable[..., Any], /, *arguments: Any, **fields: Any) -> None:
        message = self.refused("permission_denied", action, *arguments, **fields)
        self.assertIn(f"the {right} permission for queue '{queue}'", message)

    def test_every_named_queue_needs_enqueue(self) -> None:
        waiting, finished = self.start(SENDS, delay="24h"), self.start(SENDS, delay="24h", keepInput=True)
        self.call("CancelTask", taskId=finished)
        for method, request in [
            ("Enqueue", {"task": SENDS}),
            ("ValidateWorkflow", {"task": SENDS}),
            ("EnqueueMany", {"tasks": [child(), {"queue": "q", **graph(step("n", task=SENDS))}]}),
            ("CreateSchedule", {"schedule": SCHEDULE | {"task": SENDS}}),
            ("RerunTask", {"taskId": finished}),
            ("UpdateTask", {"taskId": waiting, "spec": {"payloadText": "x"}}),
        ]:
            with self.subTest(method):
                self.lacks("enqueue", "other", self.b.web, method, request, "owner")
                self.b.web(method, request, "sender")
        self.lacks("read-payloads", "other", self.b.web, "UpdateSchedule", {"name": "s", "task": SENDS}, "sender")
        self.token = "owner"
        frame = {"producerId": b64("p" * 16), "frameNumber": 1, "tasks": [SENDS]}
        self.assertIn("enqueue permission", json.dumps(self.b.grpc("EnqueueStream", frame, "owner")))
        self.assertIn("enqueue permission", self.handler().report({"completed": {"enqueue": [SENDS]}}))

    def test_a_bulk_rerun_keeps_its_permissions_across_a_restart(self) -> None:
        self.configure("q", maxWaiting=1, keepInput=True)
        for spec in (SENDS, child()):
            self.call("CancelTask", taskId=self.start(spec, delay="24h"))
        self.start(child())  # fills the queue, so that the job waits at its first task
        self.token = "owner"
        job = self.start_bulk("rerun", rate=1)
        self.crash()
        self.call("UpdateQueue", queue={"name": "q", "settings": {"maxWaiting": 100}})
        self.assertIn("owner lacks the enqueue permission", self.await_bulk(job)["error"])
        self.token = "sender"
        self.assertEqual(self.await_bulk(self.start_bulk("rerun", workflows=True))["changed"], "1")

    def test_results_that_leave_a_queue_need_read_payloads(self) -> None:
        source = step("a", task=OTHER)
        relay = OTHER | graph(step("b", task={"queue": "q"}, input="$input"))
        field_relay = OTHER | graph(step("b", task={"queue": "q"}, input="$input.id"), step("c"))
        for spec in [
            graph(source),
            graph(source, step("n", task=field_relay, input="a"), step("last")),
            graph(source, step("b"), output="a"),
            graph(source, step("b", input="a")),
            graph(source, step("b", inputs={"x": "a"})),
            graph(source, step("b", forEach="a")),
            graph(source, step("n", task=relay, input="a"), step("last")),
        ]:
            with self.subTest(spec):
                request = {"task": {"queue": "q", **spec}}
                self.lacks("read-payloads", "other", self.b.web, "Enqueue", request, "sender")
                self.b.web("Enqueue", request, "reader")
        move = {"taskId": self.child_of(self.start(graph(step("a"))), "a"), "spec": OTHER}
        self.lacks("read-payloads", "other", self.b.web, "UpdateTask", move, "sender")

    def test_children_of_a_handler_need_the_permissions_of_its_worker(self) -> None:
        run = self.handler()
        for token, right in [("owner", "enqueue"), ("producer", "read-payloads")]:
            run.token = token
            self.lacks(right, "other", run.apply, "s", call=child(queue="other"))
            self.lacks(right, "other", run.apply, "s", map=page([1], queue="other"))
        run.apply("own", call=child())
        self.take("c").complete("result")
        self.assertEqual(run.results("own"), ["result"])
        self.call("DeleteTask", taskId=run.reject())
        self.refused("aborted", run.steps)

    def test_selects_deferred_tasks_and_follow_ups_need_the_permissions_of_the_worker(self) -> None:
        def select(task: Json) -> Json:
            return {"select": {"cases": [{"name": "a", "sleep": "1s"}, {"name": "b", "call": task}]}}

        run = self.handler()
        other = child(queue="other")
        run.token = "owner"
        for task in (other, SENDS):
            for action in (select(task), {"deferred": task}, {"run": {"followUps": [child(), task]}}):
                with self.subTest(action):
                    self.lacks("enqueue", "other", run.apply, "s", origin={}, **action)
        run.token = "sender"
        self.lacks("read-payloads", "other", run.apply, "s", origin={}, **select(other))
        self.assertFalse(run.steps())
        run.apply("undo", origin={}, deferred=other)
        run.apply("mail", origin={}, run={"followUps": [other]})
        run.token = "reader"
        run.apply("s", origin={}, **select(other))

    def test_a_replay_keeps_the_payload_of_a_follow_up_without_read_payloads(self) -> None:
        run = self.handler()
        run.token = "sender"
        run.apply("mail", origin={}, run={"followUps": [child(queue="other", payload="aGk=")]})
        self.assertEqual(run.steps()["mail"]["followUps"][0].get("payload"), "aGk=")

    def test_a_producer_signals_and_an_operator_cancels_children_in_any_queue(self) -> None:
        root = self.start(graph(step("w", signal="go"), step("a", "w", task=OTHER)), uniqueKey={"key": "u"})
        signal = {"queue": "q", "uniqueKey": "u", "name": "go", "requestId": "r"}
        self.lacks("enqueue", "q", self.b.web, "SignalTask", signal, "viewer")
        self.b.web("SignalTask", signal, "producer")
        task = self.child_of(root, "a")
        self.assertEqual(self.steps(root)["w"]["sender"], "producer")
        self.b.web("CancelTask", {"taskId": root}, "owner")
        self.ends(task, "cancelled")

    def test_payloads_of_steps_are_withheld(self) -> None:
        def secret(text: str) -> Json:
            return {"payloadText": text, "headers": {"h": b64(text)}}

        def seen(method: str, request: Json, token: str) -> list[int]:
            response = json.dumps(self.b.web(method, request, token))
            return [response.count(b64(text)) for text in ("own secret", "other secret")]

        inner = OTHER | graph(step("b", task=secret("other secret")))
        spec = {"queue": "q", **graph(step("a", task=secret("own secret")), step("n", task=inner))}
        task = {"taskId": self.start(spec, delay="24h")}
        self.call("CreateSchedule", schedule=SCHEDULE | {"task": spec})
        for token, expected in [("viewer", [0, 0]), ("owner", [2, 0]), ("reader", [2, 2])]:
            self.assertEqual(seen("GetSchedule", {"name": "s"}, token), expected)
            self.assertEqual(seen("GetTask", task | {"includePayload": token != "viewer"}, token), expected)
        self.assertEqual(seen("GetTask", task, "root"), [1, 1])
        for method in ("ListSchedules", "SearchTasks", "ListAuditEntries"):
            self.assertEqual(seen(method, {}, "root"), [0, 0])


if __name__ == "__main__":
    main()
