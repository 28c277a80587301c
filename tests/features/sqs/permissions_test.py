"""The permission that each action needs. The table is deliberately independent of the broker's."""

import base64
import json
import tempfile
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError

import aws
from harness.paths import BIN
from harness.tiers import main
from programs import run
from sqs_case import SqsCase, name_of

# Each of these principals has the permission of its name for the queues `ours*`.
ANY = {"submit", "signal", "enqueue", "work", "read", "operate", "administer"}
ARN = "arn:aws:sqs:us-east-1:000000000000:"
URL = {"QueueUrl": "ours"}
HANDLE = base64.b64encode(json.dumps({"taskId": "x", "sourceArn": ARN + "ours"}).encode()).decode()
ALLOWED: dict[str, tuple[set[str], dict[str, Any]]] = {
    "send_message": ({"submit", "enqueue"}, URL),
    "send_message_batch": ({"submit", "enqueue"}, URL),
    "receive_message": ({"work"}, URL),
    "delete_message": ({"work"}, URL),
    "delete_message_batch": ({"work"}, URL),
    "change_message_visibility": ({"work"}, URL),
    "change_message_visibility_batch": ({"work"}, URL),
    "create_queue": (ANY, {"QueueName": "ours"}),
    "get_queue_url": (ANY, {"QueueName": "ours"}),
    "get_queue_attributes": (ANY, URL),
    "list_queue_tags": (ANY, URL),
    "list_dead_letter_source_queues": (ANY, URL),
    "list_queues": (ANY | {"outsider"}, {}),
    "start_message_move_task": (set(), {"SourceArn": ARN + "ours"}),
    "cancel_message_move_task": ({"operate", "administer"}, {"TaskHandle": HANDLE}),
    "list_message_move_tasks": ({"read", "operate", "administer"}, {"SourceArn": ARN + "ours"}),
    "set_queue_attributes": ({"administer"}, URL),
    "tag_queue": ({"administer"}, URL),
    "untag_queue": ({"administer"}, URL),
    "add_permission": ({"administer"}, URL),
    "remove_permission": ({"administer"}, URL),
    "purge_queue": ({"administer"}, URL),
    "delete_queue": ({"administer"}, URL),
}


class Permissions(SqsCase):
    def setUp(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        path, key_file = directory / "access.yaml", directory / "sqs.key"
        grants = {who: ("ours*", who) for who in ANY} | {"root": ("*", "all"), "outsider": ("theirs*", "all")}
        rules = (f"  - {{who: [{who}], queues: ['{on}'], rights: [{right}]}}\n" for who, (on, right) in grants.items())
        path.write_text("rules:\n" + "".join(rules))
        create = (BIN / "penstock", "access", "token", "create")
        printed = {who: run(*create, who, "--file", path, "--sqs", key_file) for who in grants}
        self.start("--access.file", str(path), "--sqs.key-file", str(key_file), "--sqs.auto-create")
        self.tokens = {who: keys.splitlines()[1].partition("=")[2] for who, keys in printed.items()}
        self.clients = {
            who: self.client(self.b.endpoint, aws.Credentials(*(line.partition("=")[2] for line in keys.splitlines())))
            for who, keys in printed.items()
        }
        self.sqs = self.clients.pop("root")
        self.create("ours")

    def admitted(self, action: str, **fields: Any) -> set[str]:
        """The principals that get past the permission check. The request may still be invalid."""
        admitted = set(self.clients)
        for who, client in self.clients.items():
            try:
                getattr(client, action)(**fields)
            except ClientError as error:
                if error.response["Error"]["Code"] == "AccessDenied":
                    admitted.remove(who)
                else:
                    self.assertIn(error.response["ResponseMetadata"]["HTTPStatusCode"], (400, 404), error)
        return admitted

    def test_every_action(self) -> None:
        self.assertCountEqual(ALLOWED, self.sqs.meta.method_to_api_mapping)
        for action, (allowed, fields) in ALLOWED.items():
            self.assertEqual(self.admitted(action, **fields), allowed, action)

    def test_creating_a_queue(self) -> None:
        self.rejected("AccessDenied", self.clients["enqueue"].create_queue, QueueName="ours-new")
        self.rejected(
            "AWS.SimpleQueueService.NonExistentQueue", self.clients["read"].get_queue_url, QueueName="ours-new"
        )
        self.clients["submit"].send_message(QueueUrl="ours-new", MessageBody="x")
        self.assertEqual(self.receive("ours-new")[0]["Attributes"]["SenderId"], "submit")

    def test_only_the_endpoint_sets_the_sender(self) -> None:
        source = self.create_with_redrive("ours", name="ours-source")
        self.clients["enqueue"].send_message(QueueUrl=source, MessageBody="x")
        self.b.enqueue("ours-source", self.tokens["enqueue"], headers={"penstock-sqs-sender": "root"})
        for url in (source, "ours"):
            messages = self.await_messages(url, 2, VisibilityTimeout=600)
            self.assertCountEqual([one["Attributes"]["SenderId"] for one in messages], ["enqueue", "000000000000"])
            for message in messages:
                self.change_visibility(url, message, 0)

    def test_other_queues_stay_hidden_and_unreachable(self) -> None:
        self.create(
            "ours-source", RedrivePolicy={"deadLetterTargetArn": self.arn(self.create("theirs")), "maxReceiveCount": 1}
        )
        self.sqs = self.clients["outsider"]
        page = self.sqs.list_queues(MaxResults=1)
        self.assertEqual(([name_of(url) for url in page["QueueUrls"]], page.get("NextToken")), (["theirs"], None))
        self.assertEqual(self.sqs.list_dead_letter_source_queues(QueueUrl="theirs")["queueUrls"], [])
        for target in (ARN + "ours", ARN + "ours-missing"):
            policy = {"RedrivePolicy": json.dumps({"deadLetterTargetArn": target, "maxReceiveCount": 1})}
            self.rejected("AccessDenied", self.sqs.create_queue, QueueName="theirs-new", Attributes=policy)
            self.rejected("AccessDenied", self.sqs.set_queue_attributes, QueueUrl="theirs", Attributes=policy)
            move = {"SourceArn": ARN + "theirs", "DestinationArn": target}
            self.rejected("AccessDenied", self.sqs.start_message_move_task, **move)


if __name__ == "__main__":
    main()
