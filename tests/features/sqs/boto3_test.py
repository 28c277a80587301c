"""The common calls of a boto3 application, in the protocol of the installed release."""

import hashlib
from concurrent.futures import ThreadPoolExecutor

from harness.tiers import main
from sqs_case import SharedSqsCase, bodies, name_of

TEXT = '<a b="c">&+% é 🐟\r\n'


class Boto3Test(SharedSqsCase):
    def test_a_message_keeps_its_body_and_attributes(self) -> None:
        url = self.create(VisibilityTimeout=3600)
        attributes = {
            "text": {"DataType": "String", "StringValue": TEXT},
            "price": {"DataType": "Number.float", "StringValue": "1.5"},
            "image": {"DataType": "Binary", "BinaryValue": b"\x00\xff"},
        }
        sent = self.send(url, TEXT, MessageAttributes=attributes)
        [message] = self.receive(url)
        self.assertEqual((message["Body"], message["MessageAttributes"]), (TEXT, attributes))
        self.assertEqual(message["MD5OfBody"], hashlib.md5(TEXT.encode()).hexdigest())
        for field in ("MessageId", "MD5OfMessageAttributes"):
            self.assertEqual(message[field], sent[field])
        self.assertEqual(self.counts(url), (0, 1, 0))
        self.delete(url, message)
        self.assertEqual(self.counts(url), (0, 0, 0))

    def test_a_long_poll_receives_a_concurrent_send(self) -> None:
        url = self.create()
        with ThreadPoolExecutor() as pool:
            poll = pool.submit(self.await_messages, url)
            self.send(url, "late")
            self.assertEqual(bodies(poll.result()), ["late"])

    def test_a_fifo_queue_orders_and_deduplicates_batches(self) -> None:
        url = self.create(fifo=True, ContentBasedDeduplication=True, VisibilityTimeout=3600)
        entries = [{"Id": body, "MessageBody": body, "MessageGroupId": "group"} for body in "abc"]
        for _ in range(2):
            self.assertEqual(len(self.sqs.send_message_batch(QueueUrl=url, Entries=entries)["Successful"]), 3)
        messages = self.receive(url)
        self.assertEqual(bodies(messages), list("abc"))
        receipts = [{"Id": message["Body"], "ReceiptHandle": message["ReceiptHandle"]} for message in messages]
        self.sqs.delete_message_batch(QueueUrl=url, Entries=receipts)
        self.assertEqual(self.counts(url), (0, 0, 0))

    def test_a_failing_message_moves_to_the_dead_letter_queue(self) -> None:
        target = self.create()
        url = self.create(RedrivePolicy={"deadLetterTargetArn": self.arn(target), "maxReceiveCount": 2})
        self.send(url, "poison")
        for count in "12":
            [message] = self.await_messages(url, VisibilityTimeout=3600)
            self.assertEqual(message["Attributes"]["ApproximateReceiveCount"], count)
            self.change_visibility(url, message, 0)
        self.assertEqual(self.receive(url), [])
        self.assertEqual(bodies(self.await_messages(target)), ["poison"])

    def test_a_deleted_queue_raises_the_modeled_exception(self) -> None:
        url = self.create()
        self.assertEqual(self.sqs.list_queues(QueueNamePrefix=name_of(url))["QueueUrls"], [url])
        self.sqs.delete_queue(QueueUrl=url)
        with self.assertRaises(self.sqs.exceptions.QueueDoesNotExist):
            self.send(url)


if __name__ == "__main__":
    main()
