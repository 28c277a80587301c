"""The SQS port in a cluster. The clients do not retry, so every error of a failover would show."""

import json
import os
from unittest import mock

from harness.tiers import main
from harness.waiting import until
from raw_http import Port, finish
from signature_test import AccessFiles
from sqs_case import bodies
from sqs_cluster import SQS, SqsClusterCase


class Forwarding(SqsClusterCase):
    def begin_at_follower(self, *options: str) -> None:
        self.leader = self.begin("--sqs.failover-timeout", "4m", *options).await_well()
        self.follower = self.others(self.leader)[0]
        self.use(self.follower)
        self.port = Port(self.cluster.port(self.follower, SQS))

    def waiting_polls(self) -> int:
        workers = json.loads(self.ok("worker", "list", "-o", "json"))["items"]
        return sum(int(worker.get("waiting_polls", 0)) for worker in workers)

    def test_every_broker_serves_every_partition(self) -> None:
        self.begin_at_follower("--cluster.partitions", "apart")
        for name in self.cluster.brokers:
            self.use(name)
            urls = [self.create("apart"), self.create("main")]
            self.assertEqual(urls[0], f"{self.cluster.endpoint(name)}/000000000000/apart")
            self.assertEqual(self.sqs.list_queues()["QueueUrls"], urls)
            self.rejected("AWS.SimpleQueueService.NonExistentQueue", self.send, "missing")
            for url in urls:
                self.send(url, name)
                [message] = self.await_messages(url)
                self.assertEqual(message["Body"], name)
                self.delete(url, message)

    def test_a_failover_is_only_a_pause(self) -> None:
        self.begin_at_follower()
        url, polled = self.create(), self.create()
        poll = self.port.poll(polled)
        until(self.waiting_polls)
        self.cluster.end(self.leader)
        self.send(url)
        self.assertEqual(self.counts(url), (1, 0, 0))
        self.send(polled)
        response = finish(poll)
        self.assertEqual(response.status, 200, response.body)
        # On a slow machine, the poll's time is up before the send.
        self.assertEqual(bodies(response.json().get("Messages") or self.await_messages(polled)), ["body"])

    def test_a_poll_abandoned_at_a_follower_swallows_nothing(self) -> None:
        self.begin_at_follower()
        url = self.create()
        poll = self.port.poll(url)
        until(self.waiting_polls)
        poll.close()
        self.send(url)
        self.assertEqual(bodies(self.await_messages(url)), ["body"])

    def test_without_a_leader_the_response_is_503(self) -> None:
        self.make("--sqs.failover-timeout", "200ms").start()
        response = Port(self.cluster.port("a", SQS)).json("CreateQueue", QueueName="q")
        self.assertEqual(response.error(), (503, "ServiceUnavailable"))

    def test_the_leader_applies_the_permissions_of_a_signature(self) -> None:
        files = AccessFiles(self)
        producer = files.create("producer")
        self.enterContext(mock.patch.dict(os.environ, PENSTOCK_TOKEN=files.admin.secret_key))
        self.begin_at_follower(*files.options)
        self.use(self.follower, credentials=files.admin)
        url = self.create("q")
        self.assertRegex(self.ok("audit"), r"admin.*\(sqs\)")
        self.use(self.follower, credentials=producer)
        self.send(url)
        self.rejected("AccessDenied", self.receive, url)


if __name__ == "__main__":
    main()
