"""Sending, receiving and deleting messages in standard and FIFO queues."""

import hashlib
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness.tiers import main
from harness.waiting import until
from sqs_case import SharedSqsCase, bodies, name_of

INVALID = "InvalidParameterValue"
PREFIX = "AWS.SimpleQueueService."
MIB = 1 << 20


def text(value: str, data_type: str = "String") -> dict[str, Any]:
    return {"DataType": data_type, "StringValue": value}


def md5(data: bytes) -> str:
    return hashlib.md5(data, usedforsecurity=False).hexdigest()


def attributes_md5(attributes: dict[str, Any]) -> str:
    def sized(data: bytes) -> bytes:
        return len(data).to_bytes(4, "big") + data

    encoded = b""
    for name, value in sorted(attributes.items()):
        encoded += sized(name.encode()) + sized(value["DataType"].encode())
        binary = value.get("BinaryValue")
        encoded += b"\2" + sized(binary) if binary else b"\1" + sized(value["StringValue"].encode())
    return md5(encoded)


class Attributes(SharedSqsCase):
    def test_custom_types_keep_their_checksums(self) -> None:
        url = self.create()
        # The expected value is the Java SDK's, from https://github.com/localstack/localstack/issues/2976.
        sent = self.send(url, MessageAttributes={"somevalue": text("somevalue", "String.custom")})
        self.assertEqual(sent["MD5OfMessageAttributes"], "9e05cca738e70ff6c6041e82d5e77ef1")
        attributes = {
            "z": text("ü\r\n"),
            "Z": text("1", "Number.java.lang.Long"),
            "image": {"DataType": 'Binary."png"', "BinaryValue": bytes(range(256))},
        }
        self.send(url, "é😀", MessageAttributes=attributes)
        _, message = self.receive(url)
        self.assertEqual(message["MessageAttributes"], attributes)
        self.assertEqual(message["MD5OfMessageAttributes"], attributes_md5(attributes))
        self.assertEqual(message["MD5OfBody"], md5("é😀".encode()))

    def test_a_plain_message_has_no_attribute_checksum(self) -> None:
        url = self.create()
        sent = self.send(url)
        self.assertEqual(set(sent), {"MessageId", "MD5OfMessageBody", "ResponseMetadata"})
        self.assertEqual(uuid.UUID(sent["MessageId"]).version, 4)
        (message,) = self.receive(url)
        self.assertEqual(set(message), {"MessageId", "ReceiptHandle", "Body", "MD5OfBody", "Attributes"})

    def test_the_checksum_covers_the_requested_attributes(self) -> None:
        url = self.create(VisibilityTimeout=0)
        attributes = {name: text(name) for name in ("a.x", "a.y", "b")}
        self.send(url, MessageAttributes=attributes)
        for name, expected in (("*", "a.x a.y b"), (".*", "a.x a.y b"), ("a.*", "a.x a.y"), ("b", "b")):
            (message,) = self.await_messages(url, MessageAttributeNames=[name, "other"])
            chosen = {key: attributes[key] for key in expected.split()}
            self.assertEqual(message["MessageAttributes"], chosen)
            self.assertEqual(message["MD5OfMessageAttributes"], attributes_md5(chosen))

    def test_numbers_lose_leading_and_trailing_zeros(self) -> None:
        url = self.create()
        numbers = {"007": "7", "100": "100", "-01.50": "-1.5", "0.0": "0", "1e126": "1e126", "1.0E-128": "1E-128"}
        for given, expected in numbers.items():
            attributes = {"n": text(given, "Number")}
            sent = self.send(url, MessageAttributes=attributes)
            self.assertEqual(sent["MD5OfMessageAttributes"], attributes_md5(attributes))
            self.assertEqual(
                self.receive(url, VisibilityTimeout=3600)[0]["MessageAttributes"], {"n": text(expected, "Number")}
            )

    def test_invalid_attributes(self) -> None:
        url = self.create()
        names = ("aWs.x", "Amazon.x", ".a", "a.", "a..b", "a b", "n" * 257, "penstock-dead-letter-source")
        numbers = ("x", ".", "1e", "2e126", "1e-129", "1" * 39, "NaN")
        for attributes in (
            *({name: text("v")} for name in names),
            *({"n": text(number, "Number")} for number in numbers),
            *({"a": value} for value in (text(""), text("\x08"), text("v", "Strings"), text("v", "Binary"))),
            {"penstock.type": text("no spaces")},
            {f"a{i}": text("v") for i in range(11)},
        ):
            with self.subTest(attributes):
                self.rejected(INVALID, self.send, url, MessageAttributes=attributes)
        self.assertEqual(self.counts(url), (0, 0, 0))

    def test_the_trace_header_is_a_system_attribute(self) -> None:
        url = self.create()
        trace = {"AWSTraceHeader": text("Root=1-5759e988-bd862e3fe1be46a994272793")}
        sent = self.send(url, MessageSystemAttributes=trace)
        self.assertEqual(sent["MD5OfMessageSystemAttributes"], attributes_md5(trace))
        (message,) = self.receive(url, AttributeNames=["AWSTraceHeader"])
        self.assertEqual(message["Attributes"], {"AWSTraceHeader": trace["AWSTraceHeader"]["StringValue"]})
        self.assertNotIn("MessageAttributes", message)
        self.rejected(INVALID, self.send, url, MessageSystemAttributes={"SenderId": text("x")})

    def test_attributes_may_fill_the_message(self) -> None:
        url = self.create()
        attributes = {"a": {"DataType": "Binary", "BinaryValue": b"\0" * (MIB - len("aBinaryx"))}}
        self.rejected(INVALID, self.send, url, "xx", MessageAttributes=attributes)
        self.send(url, "x", MessageAttributes=attributes)
        self.assertEqual(self.receive(url)[0]["MD5OfMessageAttributes"], attributes_md5(attributes))


class Standard(SharedSqsCase):
    def test_invalid_parameters(self) -> None:
        url = self.create()
        self.rejected("MissingParameter", self.send, url, "")
        for body in ("\0", "a\x1f", "é\uffff", "\ufffe"):
            self.rejected("InvalidMessageContents", self.send, url, body)
        for name, value in (("DelaySeconds", 901), ("MessageGroupId", "a b"), ("MessageDeduplicationId", "a")):
            self.assertIn(name, self.rejected(INVALID, self.send, url, **{name: value}))
        for name, value in (("MaxNumberOfMessages", 0), ("WaitTimeSeconds", 21), ("VisibilityTimeout", 43201)):
            self.assertIn(name, self.rejected(INVALID, self.receive, url, **{name: value}))

    def test_a_bad_entry_fails_alone(self) -> None:
        url = self.create()
        entries = [{"Id": str(i), "MessageBody": body} for i, body in enumerate(("a", "\1", "c"))]
        sent = self.sqs.send_message_batch(QueueUrl=url, Entries=entries)
        self.assertEqual([(entry["Id"], entry["Code"]) for entry in sent["Failed"]], [("1", "InvalidMessageContents")])
        ids = {entry["MessageId"]: entry["Id"] for entry in sent["Successful"]}
        messages = self.receive(url, VisibilityTimeout=3600)
        self.assertEqual({ids[message["MessageId"]]: message["Body"] for message in messages}, {"0": "a", "2": "c"})

        receipts = [{"Id": "bad", "ReceiptHandle": "x"}]
        receipts += [{"Id": message["Body"], "ReceiptHandle": message["ReceiptHandle"]} for message in messages]
        deleted = self.sqs.delete_message_batch(QueueUrl=url, Entries=receipts[:2])
        self.assertEqual(deleted["Successful"], [{"Id": "a"}])
        changed = self.sqs.change_message_visibility_batch(QueueUrl=url, Entries=receipts)
        self.assertEqual([entry["Code"] for entry in changed["Failed"]], ["ReceiptHandleIsInvalid", INVALID])
        self.assertEqual(bodies(self.await_messages(url)), ["c"])

    def test_a_successful_batch_has_no_list_of_failures(self) -> None:
        # https://github.com/localstack/localstack/issues/9832
        sent = self.sqs.send_message_batch(QueueUrl=self.create(), Entries=[{"Id": "a", "MessageBody": "a"}])
        self.assertEqual(set(sent), {"Successful", "ResponseMetadata"})

    def test_a_retry_precedes_the_backlog_without_starving_it(self) -> None:
        url = self.create(VisibilityTimeout=600)
        self.send(url, "retried")
        self.send(url, "backlog")
        seen = []
        for _ in range(12):
            seen += bodies(self.receive(url, MaxNumberOfMessages=1))
            self.b.advance(601)
        self.assertEqual(seen, ["retried"] * 11 + ["backlog"])

    def test_a_bad_batch_fails_entirely(self) -> None:
        url = self.create()
        for code, ids, body in (
            ("EmptyBatchRequest", "", "x"),
            ("TooManyEntriesInBatchRequest", "abcdefghijk", "x"),
            ("BatchEntryIdsNotDistinct", "aba", "x"),
            ("InvalidBatchEntryId", "a:", "x"),
            ("BatchRequestTooLong", "ab", "x" * (MIB // 2 + 1)),
        ):
            entries = [{"Id": entry, "MessageBody": body} for entry in ids]
            self.rejected(PREFIX + code, self.sqs.send_message_batch, QueueUrl=url, Entries=entries)
        self.assertEqual(self.counts(url), (0, 0, 0))

    def test_a_send_uses_the_current_attributes(self) -> None:
        url = self.create(MaximumMessageSize=1024)
        self.rejected(INVALID, self.send, url, "x" * 1025)
        self.sqs.set_queue_attributes(QueueUrl=url, Attributes={"MaximumMessageSize": "1025"})
        self.send(url, "x" * 1025)
        self.sqs.set_queue_attributes(QueueUrl=url, Attributes={"DelaySeconds": "900"})
        self.send(url)
        self.send(url, DelaySeconds=0)
        self.assertEqual(self.counts(url), (2, 0, 1))
        self.sqs.delete_queue(QueueUrl=url)
        self.rejected(PREFIX + "NonExistentQueue", self.send, url)
        self.send(self.create(name_of(url)))
        self.assertEqual(self.counts(url), (1, 0, 0))

    def test_receives_are_unlimited_and_counted(self) -> None:
        url = self.create(VisibilityTimeout=0)
        self.send(url)
        seen = [self.await_messages(url)[0]["Attributes"] for _ in range(25)]
        self.assertEqual([int(one["ApproximateReceiveCount"]) for one in seen], list(range(1, 26)))
        self.assertEqual(len({one["ApproximateFirstReceiveTimestamp"] for one in seen}), 1)

    def test_an_old_receipt_hides_and_deletes(self) -> None:
        url = self.create(VisibilityTimeout=600)
        self.send(url)
        (message,) = self.receive(url)
        self.rejected("ReceiptHandleIsInvalid", self.delete, self.create(), message)
        self.b.advance(60)
        self.assertIn("beyond the limit", self.rejected(INVALID, self.change_visibility, url, message, 43200))
        self.b.advance(541)
        until(lambda: self.counts(url) == (1, 0, 0))
        self.change_visibility(url, message, 600)
        self.assertEqual(self.counts(url), (0, 1, 0))
        for _ in range(2):
            self.delete(url, message)
        self.assertEqual(self.counts(url), (0, 0, 0))
        self.rejected(INVALID, self.change_visibility, url, message, 1)

    def test_a_changed_retention_applies_to_existing_messages(self) -> None:
        for before, after, expected in ((600, 600, 0), (600, 7200, 1), (7200, 600, 0)):
            url = self.create(MessageRetentionPeriod=before)
            self.send(url)
            self.sqs.set_queue_attributes(QueueUrl=url, Attributes={"MessageRetentionPeriod": str(after)})
            self.b.advance(601)
            self.assertEqual(len(self.receive(url)), expected)

    def test_a_noisy_group_does_not_starve_another(self) -> None:
        url = self.create()
        for group in ["noisy"] * 30 + ["quiet"]:
            self.send(url, MessageGroupId=group)
        self.assertIn("quiet", [message["Attributes"]["MessageGroupId"] for message in self.receive(url)])


class Fifo(SharedSqsCase):
    def create_group(self, messages: str, **attributes: Any) -> str:
        """Returns a queue whose group "g" has one message per character."""
        url = self.create(fifo=True, ContentBasedDeduplication=True, VisibilityTimeout=600, **attributes)
        entries = [{"Id": body, "MessageBody": body, "MessageGroupId": "g"} for body in messages]
        self.sqs.send_message_batch(QueueUrl=url, Entries=entries)
        return url

    def test_a_hidden_message_blocks_its_successors(self) -> None:
        # https://github.com/localstack/localstack/issues/12457
        url = self.create_group("abc")
        self.change_visibility(url, self.receive(url)[0], 1800)
        self.b.advance(601)
        self.assertEqual(self.receive(url), [])
        self.b.advance(1200)
        self.assertEqual(bodies(self.receive(url)), list("abc"))

    def test_concurrent_receives_do_not_share_a_group(self) -> None:
        # https://github.com/localstack/localstack/issues/6766
        url = self.create_group("abcdefghij")
        with ThreadPoolExecutor(4) as pool:
            batches = pool.map(lambda _: "".join(bodies(self.receive(url, MaxNumberOfMessages=5))), range(4))
        self.assertEqual(sorted(batches), ["", "", "", "abcde"])

    def test_an_emptied_group_delivers_again(self) -> None:
        # https://github.com/localstack/localstack/issues/10107 and 13148
        url = self.create_group("a")
        for current, following in ("ab", "bc", "cd"):
            self.assertEqual(bodies(self.receive(url, VisibilityTimeout=0)), [current])
            (message,) = self.receive(url)
            self.delete(url, message)
            self.send(url, following, MessageGroupId="g")

    def test_a_receive_fills_its_batch_group_by_group(self) -> None:
        # https://github.com/floci-io/floci/issues/777
        url = self.create_group("abcdef")
        for body in "uvwxyz":
            self.send(url, body, MessageGroupId="h")
        self.assertEqual(bodies(self.receive(url)), list("abcdefuvwx"))

    def test_delayed_messages_keep_their_order(self) -> None:
        url = self.create_group("abcde", DelaySeconds=900)
        self.send(url, "f", MessageGroupId="g", DelaySeconds=0)
        self.assertEqual(self.receive(url), [])
        self.b.advance(901)
        self.assertEqual(bodies(self.receive(url)), list("abcdef"))

    def test_required_and_forbidden_parameters(self) -> None:
        url = self.create(fifo=True)
        ids = {"MessageGroupId": "g", "MessageDeduplicationId": "d"}
        self.rejected("MissingParameter", self.send, url, MessageDeduplicationId="d")
        self.rejected(INVALID, self.send, url, MessageGroupId="g")
        self.rejected(INVALID, self.send, url, DelaySeconds=1, **ids)
        entries = [{"Id": "a", "MessageBody": "a", **ids}, {"Id": "b", "MessageBody": "b"}]
        self.rejected(INVALID, self.sqs.send_message_batch, QueueUrl=url, Entries=entries)
        self.assertEqual(self.counts(url), (0, 0, 0))

    def test_deduplication_outlasts_the_message(self) -> None:
        url = self.create(fifo=True, ContentBasedDeduplication="TRUE", VisibilityTimeout=600)
        first = self.send(url, "a", MessageGroupId="g")
        self.delete(url, self.receive(url)[0])
        again = self.send(url, "b", MessageGroupId="h", MessageDeduplicationId=hashlib.sha256(b"a").hexdigest())
        self.assertEqual((again["MessageId"], again["MD5OfMessageBody"]), (first["MessageId"], md5(b"b")))
        self.assertEqual(self.receive(url), [])
        self.b.advance(301)
        later = self.send(url, "a", MessageGroupId="g")
        self.assertGreater(int(later["SequenceNumber"]), int(first["SequenceNumber"]))

    def test_deduplication_per_group_with_the_longest_ids(self) -> None:
        url = self.create(fifo=True, DeduplicationScope="messageGroup")
        for group in "aab":
            self.send(url, MessageGroupId=group * 128, MessageDeduplicationId="d" * 128)
        ids = [message["Attributes"]["MessageDeduplicationId"] for message in self.receive(url)]
        self.assertEqual(ids, ["d" * 128] * 2)

    def test_order_and_receipts_after_a_timeout(self) -> None:
        url = self.create(fifo=True, ContentBasedDeduplication=True, VisibilityTimeout=600)
        for body in "abc":
            self.send(url, body, MessageGroupId="g")
        first, retried = (self.receive(url, MaxNumberOfMessages=2, ReceiveRequestAttemptId="r") for _ in range(2))
        self.assertEqual(bodies(first), ["a", "b"])
        self.assertEqual(retried, first)
        self.assertEqual(self.receive(url), [])
        self.b.advance(601)
        self.assertEqual(bodies(self.await_messages(url, 3)), ["a", "b", "c"])
        self.assertIn("expired", self.rejected(INVALID, self.delete, url, first[0]))


if __name__ == "__main__":
    main()
