#!/usr/bin/python3
"""Text that is sent in a Base64 field of the HTTP API."""

from harness.broker import Refused, b64
from harness.messages import lease_of
from harness.task_case import TaskCase
from harness.tiers import main


class Base64(TaskCase):
    def test_binary_data_in_json_requires_a_content_type(self) -> None:
        self.with_clock()
        self.b.enqueue("running")
        lease = lease_of(self.call("Lease", queues=["running"], wait="60s")["deliveries"][0])
        waiting = self.b.enqueue("waiting")
        good = {"queue": "q", "type": "t"}
        bad = good | {"payload": "order-42"}
        graph = {"queue": "q", "workflow": {"steps": [{"name": "a", "task": bad}]}}
        schedule = {"name": "s", "times": {"interval": "60s"}, "task": bad}
        follow_up = lease | {"completed": {"enqueue": [bad]}}
        for method, request, field in [
            ("Enqueue", {"task": bad}, "task.payload"),
            ("EnqueueMany", {"tasks": [good, bad]}, "tasks[1].payload"),
            ("Enqueue", {"task": graph}, "task.workflow.steps[0].task.payload"),
            ("CreateSchedule", {"schedule": schedule}, "schedule.task.payload"),
            ("Finish", {"outcomes": [follow_up]}, "outcomes[0].completed.enqueue[0].payload"),
            ("UpdateTask", {"taskId": waiting, "spec": {"payload": "order-42"}}, "spec.payload"),
            ("SignalTask", {"taskId": waiting, "name": "s", "value": {"data": "approved"}}, "value.data"),
        ]:
            with self.subTest(field):
                with self.assertRaisesRegex(Refused, "^invalid_argument.*set contentType") as caught:
                    self.b.web(method, request)
                self.assertTrue(caught.exception.message.startswith(field), caught.exception.message)
        self.refused("not_found", self.call, "GetQueue", name="q")

    def test_text_typed_data_and_grpc_are_accepted(self) -> None:
        self.with_clock()
        self.b.enqueue("q", payloadText="order-42")
        self.b.enqueue("q", payload=b64("order-42"))
        self.b.enqueue("q", payload="order-42", contentType="application/octet-stream")
        spec = {"queue": "q", "type": "t", "payload": "order-42"}
        task = self.b.grpc("Enqueue", {"task": spec})["result"]["taskId"]
        self.call("UpdateTask", taskId=task, spec=spec | {"priority": 1}, updateMask="priority")


if __name__ == "__main__":
    main()
