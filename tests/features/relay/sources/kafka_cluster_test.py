#!/usr/bin/python3
"""The Kafka source and handler with a replicated topic whose leaders fail."""

from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from harness.broker import b64
from harness.tiers import main
from harness.waiting import LIMIT, until
from kafka_server import Kafka, kafka_admin
from relay_case import RelayCase, payload_of
from source_case import numbers

PARTITIONS = 3
REPLICATION = """
    broker.heartbeat.interval.ms=500
    broker.session.timeout.ms=5000
    min.insync.replicas=2
    offsets.topic.replication.factor=3
"""


class Controller(Kafka):
    def overrides(self) -> str:
        return f"""{REPLICATION}
            process.roles=controller
            listeners=CONTROLLER://{self.controller}
            advertised.listeners=CONTROLLER://{self.controller}
        """


class Node(Kafka):
    def __init__(self, stack: ExitStack, number: int, controller: Controller) -> None:
        self.number, self.voter = number, controller.controller
        super().__init__(stack)

    def overrides(self) -> str:
        return f"""{REPLICATION}
            process.roles=broker
            node.id={self.number}
            controller.quorum.voters=1@{self.voter}
            listeners=PLAINTEXT://{self.brokers}
            advertised.listeners=PLAINTEXT://{self.brokers}
        """

    @contextmanager
    def killed(self) -> Iterator[None]:
        self.kill()
        yield
        self.start()

    def metadata(self) -> Any:
        return kafka_admin.AdminClient(self.settings).list_topics(timeout=LIMIT)

    def all_in_sync(self) -> bool:
        topics = self.metadata().topics.values()
        return {len(partition.isrs) for topic in topics for partition in topic.partitions.values()} == {3}


class Cluster(RelayCase):
    def test_each_kafka_broker_fails_in_turn(self) -> None:
        """librdkafka #4460: a request for offsets waited for the dead broker forever."""
        stack = self.enterContext(ExitStack())
        controller = Controller(stack)
        nodes = [Node(stack, number, controller) for number in (2, 3, 4)]
        nodes[0].create("in", PARTITIONS, replicas=3)
        nodes[0].create("out", replicas=3)
        self.on_disk()
        self.configure("q", maxWaiting=100)  # keeps batches in flight
        self.configure("out", retryPolicy={"maxAttempts": 1000, "maxBackoff": "2s"})
        brokers = ",".join(node.brokers for node in nodes)
        source = {"name": "s", "queue": "q", "type": "t", "kafka": {"brokers": brokers, "topic": "in"}}
        handler = {"type": "t", "kafka": {"brokers": brokers, "topic": "out"}}
        relays = [self.relay(source, queues=["out"], handlers=[handler]) for _ in range(2)]

        specs = []
        for turn, node in enumerate(nodes):
            before, during = numbers(1000 * turn, 1000 * turn + 500), numbers(1000 * turn + 500, 1000 * turn + 1000)
            for partition in range(PARTITIONS):
                node.produce("in", before, partition=partition, key=str(partition))
            specs += self.consume(300)
            until(node.all_in_sync)
            self.call("EnqueueMany", tasks=[{"queue": "out", "type": "t", "payload": b64(n)} for n in before + during])
            with node.frozen() if turn == 1 else node.killed():
                survivor = nodes[turn - 1]
                until(lambda at=survivor: len(at.metadata().brokers) == 2)
                for partition in range(PARTITIONS):
                    survivor.produce("in", during, partition=partition, key=str(partition))
                specs += self.consume(1000 * PARTITIONS - 300)
                until(lambda total=1000 * (turn + 1): self.count("completedTotal", "out") == total)

        received = defaultdict(list)
        for spec in specs:
            received[spec["headers"]["penstock-key"]].append(payload_of(spec))
        self.assertEqual(received, {str(partition): numbers(3000) for partition in range(PARTITIONS)})
        self.assertEqual({record.value() for record in nodes[0].read_all("out")}, set(numbers(3000)))
        for relay in relays:
            relay.await_ready()
            relay.await_metric("lag_messages", 0)
            self.assertEqual(relay.metric("gaps_total"), 0)
            self.assertNotIn("recreated or truncated", relay.log)
        self.assert_empty()


if __name__ == "__main__":
    main()
