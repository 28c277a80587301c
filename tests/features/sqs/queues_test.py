"""Queue attributes, tags, policies and lists."""

import json
from concurrent.futures import ThreadPoolExecutor

from harness.tiers import main
from sqs_case import SharedSqsCase, SqsCase, name_of, unique_name

INVALID = "InvalidParameterValue"
MISSING = "AWS.SimpleQueueService.NonExistentQueue"


class Queues(SharedSqsCase):
    def test_invalid_names_and_attributes(self) -> None:
        for name in ("a.b", "a/b", "q" * 81, "without-attribute.fifo"):
            self.rejected(INVALID, self.sqs.create_queue, QueueName=name)
        self.rejected(INVALID, self.create, FifoQueue=True)
        for code, name, value in (
            ("InvalidAttributeName", "QueueArn", "x"),
            ("InvalidAttributeName", "ContentBasedDeduplication", "true"),
            ("InvalidAttributeValue", "VisibilityTimeout", "43201"),
            ("InvalidAttributeValue", "DelaySeconds", "1.5"),
            ("InvalidAttributeValue", "SqsManagedSseEnabled", "yes"),
            ("InvalidAttributeValue", "Policy", '{"a":' + "[" * 9000 + "]" * 9000 + "}"),
            (INVALID, "RedrivePolicy", '{"deadLetterTargetArn": [], "maxReceiveCount": {}}'),
            (INVALID, "RedriveAllowPolicy", '{"redrivePermission": "byQueue", "sourceQueueArns": [1]}'),
        ):
            self.assertIn(name, self.rejected(code, self.sqs.create_queue, QueueName="q", Attributes={name: value}))
        self.rejected("InvalidAttributeValue", self.create, fifo=True, FifoThroughputLimit="perMessageGroupId")

    def test_a_repeated_create_compares_meanings(self) -> None:
        target = self.arn(self.create())
        url = self.create(RedrivePolicy={"deadLetterTargetArn": target, "maxReceiveCount": "3"})
        policy = {"maxReceiveCount": 3, "deadLetterTargetArn": target}
        self.assertEqual(json.loads(self.attributes(url)["RedrivePolicy"]), policy)
        self.assertEqual(self.create(name_of(url), RedrivePolicy=policy, VisibilityTimeout="030"), url)
        self.rejected("QueueAlreadyExists", self.create, name_of(url), RedrivePolicy=policy | {"maxReceiveCount": 4})
        self.sqs.set_queue_attributes(QueueUrl=url, Attributes={"RedrivePolicy": ""})
        self.assertNotIn("RedrivePolicy", self.attributes(url))

    def test_the_dead_letter_queue_must_accept_the_source(self) -> None:
        allowed = unique_name()
        arn = f"arn:aws:sqs:us-east-1:000000000000:{allowed}"
        picky = self.create(RedriveAllowPolicy={"redrivePermission": "byQueue", "sourceQueueArns": [arn]})
        closed = self.create(RedriveAllowPolicy={"redrivePermission": "denyAll"})
        for target in (arn, *map(self.arn, (picky, closed, self.create(fifo=True)))):
            self.rejected(INVALID, self.create, RedrivePolicy={"deadLetterTargetArn": target, "maxReceiveCount": 1})
        url = self.create(allowed, RedrivePolicy={"deadLetterTargetArn": self.arn(picky), "maxReceiveCount": 1})
        self.assertEqual(self.sqs.list_dead_letter_source_queues(QueueUrl=picky)["queueUrls"], [url])

    def test_dead_letter_queues_cannot_form_a_cycle(self) -> None:
        dead = self.create()
        url = self.create(RedrivePolicy={"deadLetterTargetArn": self.arn(dead), "maxReceiveCount": 1})
        for target in (url, dead):
            change = {"RedrivePolicy": json.dumps({"deadLetterTargetArn": self.arn(target), "maxReceiveCount": 1})}
            error = self.rejected(INVALID, self.sqs.set_queue_attributes, QueueUrl=dead, Attributes=change)
            self.assertIn("RedrivePolicy", error)

    def test_concurrent_permissions_are_all_kept(self) -> None:
        url, labels = self.create(), list("abcdefgh")

        def add(label: str) -> None:
            self.sqs.add_permission(QueueUrl=url, Label=label, AWSAccountIds=["1" * 12], Actions=["SendMessage"])

        with ThreadPoolExecutor(len(labels)) as pool:
            list(pool.map(add, labels))
        self.rejected(INVALID, add, "a")
        statements = json.loads(self.attributes(url)["Policy"])["Statement"]
        self.assertCountEqual([statement["Sid"] for statement in statements], labels)
        for label in labels:
            self.sqs.remove_permission(QueueUrl=url, Label=label)
        self.assertNotIn("Policy", self.attributes(url))

    def test_the_arn_follows_the_region(self) -> None:
        name = name_of(self.create())
        for region, partition in (("eu-west-1", "aws"), ("cn-north-1", "aws-cn"), ("us-gov-west-1", "aws-us-gov")):
            self.sqs = self.client(self.b.endpoint, region_name=region)
            self.assertEqual(self.arn(name), f"arn:{partition}:sqs:{region}:000000000000:{name}")

    def test_tags(self) -> None:
        url = self.create()
        tags = {str(i): "é" * 256 for i in range(49)}
        self.sqs.tag_queue(QueueUrl=url, Tags=tags | {"empty": ""})
        self.assertIn("Too many tags", self.rejected(INVALID, self.sqs.tag_queue, QueueUrl=url, Tags={"more": "x"}))
        self.sqs.untag_queue(QueueUrl=url, TagKeys=[*tags, "unknown"])
        self.assertEqual(self.sqs.list_queue_tags(QueueUrl=url)["Tags"], {"empty": ""})

    def test_list_pages(self) -> None:
        self.create("pagd")
        self.create("pagf")
        self.b.enqueue("page/not-an-sqs-name")
        urls = [self.create("page"), *(self.create(f"page{i:03}") for i in range(299))]
        self.assertEqual(self.sqs.list_queues(QueueNamePrefix="page")["QueueUrls"], urls)
        paginator = self.sqs.get_paginator("list_queues")
        pages = paginator.paginate(QueueNamePrefix="page", PaginationConfig={"PageSize": 150})
        self.assertEqual([page["QueueUrls"] for page in pages], [urls[:150], urls[150:]])
        self.rejected(INVALID, self.sqs.list_queues, NextToken="!")

    def test_purge_and_delete_remove_messages_in_flight(self) -> None:
        url = self.create(VisibilityTimeout=600)
        for remove in (self.sqs.purge_queue, self.sqs.delete_queue):
            self.send(url)
            self.send(url, DelaySeconds=900)
            (message,) = self.receive(url)
            remove(QueueUrl=url)
            self.assertEqual(self.counts(self.create(name_of(url))), (0, 0, 0))
            self.rejected(INVALID, self.change_visibility, url, message, 0)

    def test_no_action_creates_a_queue(self) -> None:
        name = unique_name()
        self.rejected(MISSING, self.sqs.get_queue_url, QueueName=name)
        self.rejected(MISSING, self.delete, name, {"ReceiptHandle": "x"})
        for action in (self.send, self.receive, self.attributes):
            self.rejected(MISSING, action, name)


class OwnBroker(SqsCase):
    def test_attributes_survive_a_crash(self) -> None:
        self.start()
        stored = {"KmsDataKeyReusePeriodSeconds": "60", "Policy": '{ "Id": "é" }'}
        url = self.sqs.create_queue(QueueName="q", Attributes=stored, tags={"a": "b"})["QueueUrl"]
        self.b.restart()
        self.assertLessEqual(stored.items(), self.attributes(url).items())
        self.assertEqual(self.sqs.list_queue_tags(QueueUrl=url)["Tags"], {"a": "b"})

    def test_only_a_standard_queue_reports_the_in_flight_limit(self) -> None:
        self.start("--limits.pull-leases", "1")
        standard, fifo = self.create(), self.create(fifo=True, ContentBasedDeduplication=True)
        for url in (standard, fifo):
            for group in "ab":
                self.send(url, group, MessageGroupId=group)
            self.assertEqual(len(self.receive(url, VisibilityTimeout=3600)), 1)
        self.rejected("OverLimit", self.receive, standard)
        self.assertEqual(self.receive(standard, WaitTimeSeconds=1), [])
        self.assertEqual(self.receive(fifo), [])

    def test_auto_create_up_to_the_queue_limit(self) -> None:
        self.start("--sqs.auto-create", "--limits.queues", "3")
        self.send("a")
        self.receive("b")
        self.rejected(MISSING, self.attributes, "c.fifo")
        self.assertEqual(self.attributes(self.sqs.get_queue_url(QueueName="c.fifo")["QueueUrl"])["FifoQueue"], "true")
        self.assertIn("limits.queues", self.rejected("OverLimit", self.send, "d"))


if __name__ == "__main__":
    main()
