"""Dead-lettered messages and message move tasks."""

import base64
import json
from typing import Any

from harness.tiers import main, slow
from harness.waiting import until
from sqs_case import SharedSqsCase, bodies, name_of
from sqs_cluster import SqsClusterCase

INVALID = "InvalidParameterValue"


class Moves(SharedSqsCase):
    def create_pair(self, fifo: bool = False) -> tuple[str, str]:
        """Returns a queue and its dead-letter queue."""
        dead = self.create(fifo=fifo)
        policy = {"deadLetterTargetArn": self.arn(dead), "maxReceiveCount": 1}
        return self.create(fifo=fifo, RedrivePolicy=policy), dead

    def latest(self, url: str) -> dict[str, Any]:
        (task,) = self.sqs.list_message_move_tasks(SourceArn=self.arn(url))["Results"]
        return dict(task)

    def test_fifo_messages_return_to_their_source_in_order(self) -> None:
        url, dead = self.create_pair(fifo=True)
        ids = [self.send(url, body, MessageGroupId="g", MessageDeduplicationId=body)["MessageId"] for body in "abc"]
        self.receive(url, VisibilityTimeout=0)
        until(lambda: self.counts(dead) == (3, 0, 0))
        first = self.receive(dead, VisibilityTimeout=0)[0]
        self.assertEqual(first["MessageId"], ids[0])
        self.assertNotIn("MessageAttributes", first)
        expected = {
            "DeadLetterQueueSourceArn": self.arn(url),
            "ApproximateReceiveCount": "2",
            "MessageDeduplicationId": "a",
        }
        self.assertLessEqual(expected.items(), first["Attributes"].items())

        until(lambda: self.counts(dead) == (3, 0, 0))
        self.sqs.start_message_move_task(SourceArn=self.arn(dead))
        until(lambda: self.latest(dead)["Status"] == "COMPLETED")
        self.assertEqual(self.latest(dead)["ApproximateNumberOfMessagesMoved"], 3)
        self.assertEqual(bodies(self.receive(url)), ["a", "b", "c"])

    def test_a_dead_letter_frees_its_group(self) -> None:
        # https://github.com/localstack/localstack/issues/3013 and 6107
        url, dead = self.create_pair(fifo=True)
        self.sqs.set_queue_attributes(QueueUrl=url, Attributes={"ContentBasedDeduplication": "true"})
        for body in "ab":
            self.send(url, body, MessageGroupId="g")
        self.receive(url, MaxNumberOfMessages=1, VisibilityTimeout=0)
        self.assertEqual(bodies(self.receive(url, VisibilityTimeout=3600)), ["b"])
        self.assertEqual(bodies(self.receive(dead)), ["a"])

    def test_a_recreated_queue_has_no_move_tasks(self) -> None:
        url, dead = self.create_pair()
        self.sqs.start_message_move_task(SourceArn=self.arn(dead))
        until(lambda: self.latest(dead)["Status"] == "COMPLETED")
        with self.assertRaisesRegex(self.sqs.exceptions.UnsupportedOperation, "is the dead-letter queue of"):
            self.sqs.delete_queue(QueueUrl=dead)
        self.sqs.set_queue_attributes(QueueUrl=url, Attributes={"RedrivePolicy": ""})
        self.sqs.delete_queue(QueueUrl=dead)
        self.create(name_of(dead))
        self.assertFalse(self.sqs.list_message_move_tasks(SourceArn=self.arn(dead)).get("Results"))

    def test_cancel(self) -> None:
        url, dead = self.create_pair()
        # The move cannot finish, because its destination is full.
        self.b.web("UpdateQueue", {"queue": {"name": name_of(url), "settings": {"maxWaiting": 1}}})
        self.send(url)
        self.send(dead)
        move = {"SourceArn": self.arn(dead), "DestinationArn": self.arn(url), "MaxNumberOfMessagesPerSecond": 5}
        handle = self.sqs.start_message_move_task(**move)["TaskHandle"]
        self.assertEqual(json.loads(base64.b64decode(handle))["sourceArn"], self.arn(dead))
        running = move | {"TaskHandle": handle, "Status": "RUNNING", "ApproximateNumberOfMessagesToMove": 1}
        self.assertLessEqual(running.items(), self.latest(dead).items())
        self.assertIn("already a task", self.rejected(INVALID, self.sqs.start_message_move_task, **move))
        cancel = self.sqs.cancel_message_move_task
        self.assertEqual(cancel(TaskHandle=handle)["ApproximateNumberOfMessagesMoved"], 0)
        self.assertEqual(self.latest(dead)["Status"], "CANCELLED")
        self.rejected("AWS.SimpleQueueService.UnsupportedOperation", cancel, TaskHandle=handle)

    def test_invalid_moves(self) -> None:
        url, dead = self.create_pair()
        start, source = self.sqs.start_message_move_task, self.arn(dead)
        self.rejected(INVALID, start, SourceArn=self.arn(url))
        self.rejected(INVALID, start, SourceArn=source, DestinationArn=self.arn(self.create(fifo=True)))
        self.rejected(INVALID, start, SourceArn=source, MaxNumberOfMessagesPerSecond=501)
        self.rejected("ResourceNotFoundException", start, SourceArn=source + "x")
        self.rejected("ResourceNotFoundException", start, SourceArn=source, DestinationArn=source + "x")
        self.rejected(INVALID, self.sqs.cancel_message_move_task, TaskHandle="x")
        self.send(dead)
        start(SourceArn=source)
        self.assertIn("no source queue", until(lambda: self.latest(dead).get("FailureReason")))


@slow
class Partitions(SqsClusterCase):
    def test_every_broker_merges_lists_and_routes_moves(self) -> None:
        cluster = self.begin("--cluster.partitions", "b d")
        for name in cluster.brokers:
            self.use(name)
            policy = {"deadLetterTargetArn": self.arn(self.create("d")), "maxReceiveCount": 1}
            urls = [self.create("a"), self.create("b", RedrivePolicy=policy), self.create("c"), self.create("d")]
            self.assertIn("partition", self.rejected(INVALID, self.create, "e", RedrivePolicy=policy))
            pages = self.sqs.get_paginator("list_queues").paginate(PaginationConfig={"PageSize": 1})
            self.assertEqual([page["QueueUrls"] for page in pages], [[url] for url in urls])
            self.send("d", name)
            self.sqs.start_message_move_task(SourceArn=self.arn("d"), DestinationArn=self.arn("b"))
            self.assertEqual(bodies(self.await_messages("b", VisibilityTimeout=3600)), [name])
            until(
                lambda: self.sqs.list_message_move_tasks(SourceArn=self.arn("d"))["Results"][0]["Status"] == "COMPLETED"
            )


if __name__ == "__main__":
    main()
