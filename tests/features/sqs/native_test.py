"""SQS messages as tasks, and native tasks as messages."""

import base64
import hashlib
import json
import sys

import aws
from harness.broker import b64
from harness.tiers import main
from harness.waiting import until
from programs import HERE, run
from sqs_case import SharedSqsCase, bodies, name_of, unique_name


class Native(SharedSqsCase):
    def test_the_example_of_the_guide(self) -> None:
        page = (HERE / "../../../docs/guides/sqs.md").read_text()
        example = page.partition("```python\n")[2].partition("```")[0]
        self.assertEqual(run(sys.executable, "-c", example, env=aws.environment(self.b.endpoint)), "order 17\n")
        self.assertEqual(self.counts("orders"), (0, 0, 0))

    def test_a_native_worker_takes_over_a_message(self) -> None:
        url = self.create()
        sent = self.send(url, "hello", MessageAttributes={"penstock.type": {"DataType": "String", "StringValue": "t"}})
        (message,) = self.receive(url, VisibilityTimeout=0)
        with self.b.worker(name_of(url)) as work:
            work.say({"credit": 1})
            delivery = next(frame["deliveries"][0] for frame in work if "deliveries" in frame)
            self.delete(url, message)
            self.rejected("AWS.SimpleQueueService.MessageNotInflight", self.change_visibility, url, message, 0)
            task = self.b.web("GetTask", {"taskId": sent["MessageId"]})["task"]
            self.assertEqual((task["taskId"], task["state"]), (delivery["taskId"], "TASK_STATE_RUNNING"))
            self.assertEqual(delivery["spec"]["payload"], b64("hello"))

    def test_a_consumer_receives_tasks_that_sqs_would_reject(self) -> None:
        queue, payload = unique_name(), base64.b64encode(b"\xff\0").decode()
        types = json.dumps({"kept": "Binary", "control": 1})
        headers = {"kept": "!", "control": "\1", "empty": "", "bad name": "x", "penstock-sqs-types": types}
        task = self.b.enqueue(queue, payload=payload, contentType="application/octet-stream", headers=headers)
        self.b.enqueue(queue)
        messages = self.receive(queue)
        self.assertEqual(bodies(messages), [payload, ""])
        strings = {"kept": "!", "penstock.type": "t", "penstock.encoding": "base64"}
        expected = {name: {"DataType": "String", "StringValue": value} for name, value in strings.items()}
        attributes = messages[0]["MessageAttributes"]
        self.assertEqual(attributes.pop("control"), {"DataType": "Binary", "BinaryValue": b"\1"})
        self.assertEqual(attributes, expected)
        self.delete(queue, messages[0])
        self.assertEqual(self.b.web("GetTask", {"taskId": task})["task"]["state"], "TASK_STATE_COMPLETED")

    def test_a_consumer_can_download_the_input_files(self) -> None:
        queue, name = unique_name(), "März #1.csv"
        upload = {"queue": queue, "name": name, "data": b64("a,b"), "sha256": hashlib.sha256(b"a,b").hexdigest()}
        for requested in ([], ["All"]):
            self.b.enqueue(queue, files=[self.b.web("UploadFile", upload)["file"]], headers={"penstock.files": "{}"})
            (message,) = self.receive(queue, MessageAttributeNames=requested, VisibilityTimeout=600)
            paths = json.loads(message["MessageAttributes"]["penstock.files"]["StringValue"])
            self.assertEqual(self.b.http("GET", paths[name]).body, b"a,b")

    def test_a_consumer_runs_the_step_of_a_workflow(self) -> None:
        queue = name_of(self.create())
        step = {"name": "only", "task": {"type": "t", "payload": b64("1")}}
        workflow = self.b.enqueue(queue, type="", workflow={"name": "flow", "steps": [step]})
        (message,) = self.await_messages(queue)
        self.assertEqual(message["Body"], "1")
        self.delete(queue, message)
        self.assertEqual(self.b.web("WaitTask", {"taskId": workflow})["task"]["state"], "TASK_STATE_COMPLETED")

    def test_deleting_the_message_caches_nothing(self) -> None:
        queue = name_of(self.create(VisibilityTimeout=600))
        request = {"task": {"queue": queue, "type": "t", "cache": {"ttl": "86400s"}}}

        def look_up() -> tuple[str, str]:
            result = self.b.web("Enqueue", request)["result"]
            return result["taskId"], result["cache"]["status"]

        task, _ = look_up()
        (message,) = self.receive(queue)
        self.change_visibility(queue, message, 0)
        self.assertEqual(look_up(), (task, "CACHE_STATUS_JOINED"))
        self.delete(queue, *self.await_messages(queue))
        self.assertEqual(look_up()[1], "CACHE_STATUS_MISS")

        self.await_messages(queue)
        self.sqs.purge_queue(QueueUrl=queue)
        self.assertEqual(look_up()[1], "CACHE_STATUS_MISS")

        (message,) = self.await_messages(queue)
        self.b.advance(601)
        until(lambda: self.counts(queue) == (1, 0, 0))
        self.delete(queue, message)
        self.assertEqual(look_up()[1], "CACHE_STATUS_MISS")

    def test_pauses_throttles_and_demand_apply(self) -> None:
        queue = name_of(self.create(VisibilityTimeout=600))
        sent = [self.send(queue) for _ in range(3)]
        self.assertEqual(int(self.b.web("GetDemand", {"queues": [queue]})["startable"]), 3)
        self.b.web("PauseQueue", {"name": queue})
        self.assertEqual(self.receive(queue), [])
        self.assertIn("paused", self.b.web("ExplainTask", {"taskId": sent[0]["MessageId"]})["reasons"][0]["text"])
        self.b.web("CreateThrottle", {"throttle": {"name": queue, "queues": [queue], "maxRunning": 2}})
        self.b.web("ResumeQueue", {"name": queue})
        self.assertEqual(len(self.receive(queue)), 2)

    def test_native_settings_apply(self) -> None:
        queue, dead = name_of(self.create()), name_of(self.create())
        settings = {"maxWaiting": 1, "deadLetterQueue": dead, "retryPolicy": {"maxAttempts": 7}}
        self.b.web("UpdateQueue", {"queue": {"name": queue, "settings": settings}})
        policy = json.loads(self.attributes(queue)["RedrivePolicy"])
        self.assertEqual(policy, {"deadLetterTargetArn": self.arn(dead), "maxReceiveCount": 7})
        self.send(queue)
        self.rejected("ServiceUnavailable", self.send, queue)
        self.b.web("DrainQueue", {"name": queue})
        self.rejected("AWS.SimpleQueueService.UnsupportedOperation", self.send, queue)


if __name__ == "__main__":
    main()
