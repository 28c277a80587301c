"""Attributes that have no effect, or whose change affects the messages in a queue."""

import json

from harness.tiers import main
from sqs_case import SharedSqsCase, bodies, name_of


class Effects(SharedSqsCase):
    def change(self, url: str, **attributes: str) -> None:
        self.sqs.set_queue_attributes(QueueUrl=url, Attributes=attributes)

    def test_a_deny_statement_and_a_kms_key_are_rejected(self) -> None:
        allow = {"Effect": "Allow"}
        url = self.create(Policy={"Statement": [allow]}, KmsMasterKeyId="")
        before = self.attributes(url)
        for name, value in [
            ("Policy", json.dumps({"Statement": [allow, {"Effect": "Deny"}]})),
            ("Policy", json.dumps({"Statement": {"Effect": "deny"}})),
            ("KmsMasterKeyId", "alias/orders"),
        ]:
            self.assertIn(name, self.rejected("InvalidAttributeValue", self.create, **{name: value}))
            self.rejected("InvalidAttributeValue", self.change, url, DelaySeconds="1", **{name: value})
        self.assertEqual(self.attributes(url), before)

    def test_managed_encryption_is_accepted_and_reported_as_off(self) -> None:
        url = self.create(SqsManagedSseEnabled=True)
        self.assertEqual(self.create(name_of(url), SqsManagedSseEnabled=True), url)
        self.change(url, SqsManagedSseEnabled="true")
        self.assertEqual(self.attributes(url)["SqsManagedSseEnabled"], "false")

    def test_lowering_the_delay_keeps_a_fifo_group_in_order(self) -> None:
        url = self.create(fifo=True, ContentBasedDeduplication=True, DelaySeconds=900)
        self.send(url, "1", MessageGroupId="g")
        names = self.attributes(url).keys()
        self.change(url, DelaySeconds="0")
        self.assertEqual(self.attributes(url).keys(), names)
        for body in "23":
            self.send(url, body, MessageGroupId="g")
        self.assertEqual(self.receive(url), [])
        self.b.advance(902)
        self.send(url, "4", MessageGroupId="g")
        self.assertEqual(bodies(self.receive(url)), list("1234"))

    def test_the_deduplication_scope_cannot_change_while_an_interval_is_open(self) -> None:
        url = self.create(fifo=True, ContentBasedDeduplication=True)
        for scope, other in (("messageGroup", "queue"), ("queue", "messageGroup")):
            self.change(url, DeduplicationScope=scope)
            first = self.send(url, scope, MessageGroupId="g")
            self.delete(url, self.receive(url)[0])
            self.assertIn(
                "5 minutes", self.rejected("InvalidAttributeValue", self.change, url, DeduplicationScope=other)
            )
            self.change(url, DeduplicationScope=scope, VisibilityTimeout="60")
            self.assertEqual(self.send(url, scope, MessageGroupId="g")["MessageId"], first["MessageId"])
            self.b.advance(301)
        self.change(url, DeduplicationScope="messageGroup")
        self.assertEqual(self.attributes(url)["DeduplicationScope"], "messageGroup")


if __name__ == "__main__":
    main()
