"""SQS clients under a quota."""

import json
import tempfile
from pathlib import Path

from botocore.exceptions import ClientError

from harness.tiers import main
from signed import AccessFile
from sqs_case import SqsCase

BODY = "x" * 10_000


class Sqs(SqsCase):
    def limit(self, **limits: float) -> AccessFile:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        access, file = AccessFile(directory), directory / "access.yaml"
        file.write_text(f"{file.read_text()}\nquotas: {json.dumps([{'name': 'mail', 'queues': ['q'], **limits}])}\n")
        self.start(*access.options, dev=True)
        self.sqs = self.client(self.b.endpoint, access.credentials)
        return access

    def exhaust(self, **limits: float) -> None:
        """One message exhausts the quota, and further ones get an error that SDKs retry."""
        access = self.limit(**limits)
        self.send(self.create("q"), BODY)
        retrying = self.client(self.b.endpoint, access.credentials, retries={"total_max_attempts": 2})
        batch = [{"Id": name, "MessageBody": BODY[:5_000]} for name in "ab"]
        for action, fields in (("send_message", {"MessageBody": BODY}), ("send_message_batch", {"Entries": batch})):
            with self.assertRaisesRegex(ClientError, "quota mail") as caught:
                getattr(retrying, action)(QueueUrl="q", **fields)
            metadata = caught.exception.response["ResponseMetadata"]
            self.assertEqual((metadata["HTTPStatusCode"], metadata["RetryAttempts"]), (503, 1))
        self.send(self.create("billing"), BODY)
        self.assertEqual(self.counts("q"), (1, 0, 0))

    def test_sending_resumes_at_the_rate(self) -> None:
        self.exhaust(enqueue_rate=0.001)
        self.b.advance(1_000)
        self.send("q", "next")
        self.assertEqual([message["Body"] for message in self.await_messages("q", 2)], [BODY, "next"])

    def test_a_batch_does_not_block_a_single_message(self) -> None:
        self.limit(enqueue_rate=0.001)
        batch = [{"Id": str(number), "MessageBody": "x"} for number in range(10)]
        self.sqs.send_message_batch(QueueUrl=self.create("q"), Entries=batch)
        self.send("q", "single")
        self.assertEqual(self.counts("q"), (11, 0, 0))

    def test_deleting_a_message_frees_its_bytes(self) -> None:
        self.exhaust(stored_bytes=14_000)
        self.delete("q", *self.await_messages("q"))
        self.send("q", BODY)
        self.assertEqual(self.counts("q"), (1, 0, 0))


if __name__ == "__main__":
    main()
