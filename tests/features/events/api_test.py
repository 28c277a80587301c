#!/usr/bin/python3
"""The queue setting `events`, and the payloads of event tasks."""

from datetime import datetime

from event_case import EventCase
from harness.broker import b64
from harness.cli import CliCase
from harness.messages import Json, child
from harness.tiers import main


class Api(EventCase, CliCase):
    def test_each_final_state_has_a_cloud_event(self) -> None:
        self.with_clock()
        self.create_queues()
        task = self.handler().complete("secret")
        event = self.event("completed")
        self.assertEqual(datetime.fromisoformat(event.pop("time")), datetime.fromisoformat(self.get(task)["endTime"]))
        self.assertTrue(event.pop("id"))
        data = {"task_id": task, "queue": "q", "type": "h", "state": "completed", "attempts": 1}
        self.assertEqual(
            event,
            {
                "specversion": "1.0",
                "source": "/penstock/queues/q",
                "type": "penstock.task.completed",
                "subject": task,
                "datacontenttype": "application/json",
                "data": data,
            },
        )

        error = {"type": "Boom", "message": '"\\\n\0ä' * 400}
        task = self.handler().end({"failed": {"reject": True, "error": error}})
        dead = self.event("dead")
        self.assertEqual(
            dead["data"], data | {"task_id": task, "state": "dead", "dead_reason": "rejected", "error": error}
        )
        self.call("RetryTask", taskId=task)
        self.take("h").reject()
        self.assertNotEqual(self.event("dead")["id"], dead["id"])

        self.call("CancelTask", taskId=self.start(child()), reason="not needed")
        self.assertEqual(self.event("cancelled")["data"]["cancel_reason"], "not needed")
        self.assertEqual(self.emitted(), 4)

    def test_results_are_included_on_request(self) -> None:
        self.with_clock()
        self.create_queues(includeResult=True)
        cases: list[tuple[str, str, Json]] = [
            ("application/json", '{"a": 1}', {"result": {"a": 1}}),
            ("text/plain", "1", {"result": "1"}),
            ("application/json", '1,"state":"dead"', {"result_base64": b64('1,"state":"dead"')}),
            ("application/x-protobuf", "1", {"result_base64": b64("1")}),
            ("text/plain", "x" * 65537, {"result_omitted": True}),
        ]
        for content_type, result, expected in cases:
            self.handler().end({"completed": {"result": b64(result), "contentType": content_type}})
            found = {key: value for key, value in self.event("completed")["data"].items() if key.startswith("result")}
            self.assertEqual(found, expected | {"result_content_type": content_type})

    def test_a_full_event_queue_rejects_producers_but_no_completion(self) -> None:
        self.with_clock()
        self.create_queues()
        limits: list[Json] = [{"maxWaiting": 1}, {"maxWaiting": 0, "maxWaitingBytes": 1}]
        for limit in limits:
            self.update("e", overflowPolicy="OVERFLOW_POLICY_DROP_OLDEST", **limit)
            first, second = self.handler(), self.handler()
            first.complete()
            second.end({"completed": {"enqueue": [child()]}})
            self.assertIn("event queue", self.refused("resource_exhausted", self.start, child()))
            self.assertEqual([self.event("completed")["subject"] for _ in range(2)], [first.id, second.id])

    def test_the_setting_is_validated_and_needs_permissions(self) -> None:
        self.b = self.broker(
            access=[{"who": ["ann"], "queues": ["q", "e*"], "rights": ["administer", "enqueue"]}], dev=True
        )
        self.token = "ann"
        self.create_queues()
        cases: list[tuple[str, str, Json]] = [
            ("invalid_argument", "itself", {"queue": "q"}),
            ("invalid_argument", "does not exist", {"queue": "e2"}),
            ("invalid_argument", "events.states[0]", {"queue": "e", "states": ["TASK_STATE_RUNNING"]}),
            ("permission_denied", "the enqueue permission", {"queue": "foreign"}),
            ("permission_denied", "the read-payloads permission", {"queue": "e", "includeResult": True}),
        ]
        for code, text, events in cases:
            self.assertIn(text, self.refused(code, self.update, "q", events=events))
        without_queue = {"states": ["TASK_STATE_DEAD"]}
        self.assertIn("events.queue", self.refused("invalid_argument", self.update, "e", events=without_queue))

    def test_the_cli_changes_one_part_at_a_time(self) -> None:
        self.with_clock()
        self.configure("e")
        self.cli("queue", "create", "q", "--events-queue", "e", "--events-result", "yes")
        shown = self.cli("queue", "update", "q", "--events-states", "dead,cancelled")[0]
        self.assertIn("cancelled, dead to queue e, with results", shown)
        self.handler().complete()
        self.handler().reject()
        self.assertNotIn("to queue e", self.cli("queue", "update", "q", "--events-queue", "")[0])
        self.handler().reject()
        self.assertEqual(self.emitted(), 1)


if __name__ == "__main__":
    main()
