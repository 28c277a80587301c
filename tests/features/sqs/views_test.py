"""The native API and the CLI show SQS queues as such."""

from harness.cli import CliCase
from harness.tiers import main
from sqs_case import SqsCase, bodies, name_of


class Views(SqsCase, CliCase):
    def test_a_queue_shows_its_url_and_settings(self) -> None:
        self.start()
        url = self.create("jobs", VisibilityTimeout=45, MessageRetentionPeriod=7200)
        message = self.send(url)["MessageId"]
        self.b.enqueue("native")
        for method in ("GetStatus", "ListQueues"):
            urls = {queue["name"]: queue.get("sqs", {}).get("url") for queue in self.b.web(method, {})["queues"]}
            self.assertEqual(urls, {"jobs": url, "native": None})
        self.assertRegex(self.cli("queue", "get", "jobs")[0], f"(?s){url}.*retention 2h.*visibility timeout 45s")
        self.assertRegex(self.cli("status", code=1)[0], "queue jobs.*: no worker or SQS consumer")
        self.assertIn("no SQS consumer", self.cli("explain", message)[0])

    def test_dead_redrive_returns_messages_in_order(self) -> None:
        self.start()
        target = self.create("failed.fifo")
        url = self.create_with_redrive(target, ContentBasedDeduplication=True)
        for body in "ab":
            self.send(url, body, MessageGroupId="g")
            self.change_visibility(url, self.await_messages(url)[0], 0)
        self.assertIn("at most 1 per message", self.cli("queue", "get", name_of(url))[0])
        self.assertIn("queue failed.fifo: 2 dead-lettered tasks", self.cli("status", code=1)[0])
        self.cli("dead", "redrive", "-q", "failed.fifo", "--all")
        self.assertEqual(bodies(self.await_messages(url, 2)), ["a", "b"])


if __name__ == "__main__":
    main()
