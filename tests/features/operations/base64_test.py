#!/usr/bin/python3
"""Text that is sent in a Base64 field of the HTTP API."""

from harness.broker import b64
from harness.task_case import TaskCase
from harness.tiers import main
from harness.waiting import until


class Base64(TaskCase):
    def warned(self, queue: str) -> bool:
        return "untyped-binary" in str(self.call("GetQueue", name=queue))

    def test_only_untyped_binary_data_in_json_causes_a_warning(self) -> None:
        self.with_clock()
        self.b.enqueue("correct", payloadText="order-42")
        self.b.enqueue("correct", payload=b64("order-42"))
        self.b.enqueue("correct", payload="order-42", contentType="application/octet-stream")
        self.b.grpc("Enqueue", {"task": {"queue": "correct", "type": "t", "payload": "order-42"}})

        self.b.enqueue("one", payload="order-42")
        tasks = [{"queue": "correct", "type": "t"}, {"queue": "many", "type": "t", "payload": "order-42"}]
        self.b.web("EnqueueMany", {"tasks": tasks})
        self.b.web("UpdateTask", {"taskId": self.b.enqueue("update"), "spec": {"payload": "order-42"}})
        self.b.web("SignalTask", {"taskId": self.b.enqueue("signal"), "name": "s", "value": {"data": "approved"}})
        until(lambda: all(map(self.warned, ("one", "many", "update", "signal"))))
        self.assertFalse(self.warned("correct"))


if __name__ == "__main__":
    main()
