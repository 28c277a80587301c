#!/usr/bin/python3
"""A message source whose rejects queue is in another partition, across a failover."""

from contextlib import ExitStack

from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from redis_server import Redis
from relay_case import RelayCase, payload_of
from source_case import numbers


class Cluster(RelayCase, TaskCluster):
    @property
    def endpoint(self) -> str:
        return str(self.cluster.endpoints)

    def test_the_new_leader_continues_in_the_middle_of_a_batch(self) -> None:
        server = Redis(self.enterContext(ExitStack()))
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.configure("q", maxWaiting=100)
        server.client.rpush("jobs", *numbers(300), b"x" * 2_000_000, *numbers(300, 600))
        source = {"name": "s", "redis": {"url": server.url, "list": "jobs"}, "queue": "q", "type": "t"}
        relay = self.relay(source | {"rejects_queue": "apart"})
        relay.await_metric("enqueued_total", 100)
        self.cluster.end("a")
        self.cluster.start("a")
        self.lead("c", "b")
        self.assertEqual([payload_of(spec) for spec in self.consume(600)], numbers(600))
        self.assertEqual(self.consume(1, "apart")[0]["type"], "penstock.source.rejected")
        self.assert_empty("apart")
        self.verify()


if __name__ == "__main__":
    main()
