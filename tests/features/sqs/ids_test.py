"""Identifiers differ between stores, and stay the same within one."""

import json
import shutil
import uuid

from harness.paths import BIN
from harness.tiers import main
from programs import run
from sqs_case import SqsCase


class Ids(SqsCase):
    def issue(self):
        """Returns the receipt handle, message ID and event ID of one message."""
        self.create("events")
        self.create("q", VisibilityTimeout=600)
        self.b.web("UpdateQueue", {"queue": {"name": "q", "settings": {"events": {"queue": "events"}}}})
        sent = self.send("q")
        (message,) = self.receive("q")
        self.assertEqual(message["MessageId"], sent["MessageId"])
        self.assertEqual(uuid.UUID(sent["MessageId"]).version, 4)
        self.delete("q", message)
        (event,) = self.await_messages("events")
        return message["ReceiptHandle"], message["MessageId"], json.loads(event["Body"])["id"]

    def test_new_stores_issue_different_ids(self):
        self.start(dev=True)
        first = self.issue()
        self.start(dev=True)
        self.assertEqual(set(first) & set(self.issue()), set())
        self.rejected("ReceiptHandleIsInvalid", self.delete, "q", {"ReceiptHandle": first[0]})

    def test_copies_of_a_store_issue_different_ids(self):
        folder = self.start().folder
        self.b.stop()
        shutil.copytree(folder / "data", folder / "copy")
        self.b.start()
        first = self.issue()
        self.b.stop()
        shutil.rmtree(folder / "data")
        (folder / "copy").rename(folder / "data")
        self.b.start()
        self.assertEqual(set(first) & set(self.issue()), set())

    def test_ids_survive_crashes_and_a_repair(self):
        self.start()
        failed = self.create(VisibilityTimeout=600)
        url = self.create_with_redrive(failed, VisibilityTimeout=600)
        self.send(url)
        (late,) = self.receive(url)
        self.change_visibility(url, late, 0)
        sent = [self.send(url)["MessageId"]]
        self.b.restart()
        self.b.restart()
        sent.append(self.send(url)["MessageId"])
        self.delete(url, late)
        self.assertEqual(self.counts(failed), (0, 0, 0))
        self.b.stop()
        data = self.b.folder / "data"
        run(BIN / "penstock-broker", "--repair", "--data-dir", data.rename(data.with_name("old")), "--to", data)
        self.b.start()
        self.assertEqual([message["MessageId"] for message in self.receive(url)], sent)


if __name__ == "__main__":
    main()
