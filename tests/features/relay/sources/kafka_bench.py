#!/usr/bin/python3
"""Compares the Kafka source with a direct batch enqueue. The targets are half of its rate, and less than 100 MiB.
Also measures the time from a record to its task with a 20 ms round trip. The target is 1 s with 64 partitions.

PYTHONPATH=tests/support:tests/features/relay tests/features/relay/sources/kafka_bench.py

RECORDS sets the length of the topic (default: 1,000,000).
"""

import json
import os
import statistics
import time
import uuid
from contextlib import ExitStack

from harness.tiers import main
from harness.waiting import until
from kafka_server import Kafka, kafka
from relay_case import RelayCase

PARTITIONS, SIZE = 4, 256
RECORDS = int(os.environ.get("RECORDS", 1_000_000)) // PARTITIONS * PARTITIONS


class Benchmark(RelayCase):
    def direct_rate(self) -> float:
        self.on_disk()
        output = self.cli("bench", "fill", f"--tasks={RECORDS}", "--batch=1000", f"--payload={SIZE}B", "-o", "json")
        return float(json.loads(output)["tasks_per_second"])

    def relay_rate_and_mib(self, server: Kafka) -> tuple[float, float]:
        self.on_disk()
        options = {"brokers": server.brokers, "topic": "t", "consumer_group": uuid.uuid4().hex}
        relay = self.relay({"name": "s", "queue": "q", "type": "t", "kafka": options})
        before = until(lambda: relay.metric("enqueued_total"))  # excludes joining the group
        start = time.monotonic()
        relay.await_metric("enqueued_total", RECORDS)
        return (RECORDS - before) / (time.monotonic() - start), relay.peak_mib()

    def test_latency(self) -> None:
        server = Kafka(self.enterClassContext(ExitStack()))
        producer = kafka.Producer(server.settings | {"linger.ms": 0, "socket.nagle.disable": True})
        for partitions in (64, 640):
            topic = f"t{partitions}"
            server.create(topic, partitions)
            self.on_disk()
            relay = self.relay(
                {"name": topic, "queue": "q", "type": "t", "kafka": {"brokers": server.distant_brokers, "topic": topic}}
            )
            for _ in range(2):
                relay.stop()
                server.spread(topic, [os.urandom(SIZE)] * partitions, partitions)
                start = time.monotonic()
                relay.start()
                self.consume(partitions)
            print(f"{partitions} partitions: a record from each, {time.monotonic() - start:.1f} s after a restart")
            producer.list_topics(topic)
            seconds = []
            for i in range(50):
                time.sleep(i % 5 * 0.15)  # after a pause, the relay verifies the partition
                start = time.monotonic()
                producer.produce(topic, os.urandom(SIZE), partition=i * 37 % partitions)
                self.consume(1)
                seconds.append(time.monotonic() - start)
            print(f"{partitions} partitions: median {statistics.median(seconds):.2f} s, maximum {max(seconds):.2f} s")
            self.doCleanups()

    def test_drain_a_topic(self) -> None:
        server = Kafka(self.enterClassContext(ExitStack()))
        server.create("t", PARTITIONS)
        for partition in range(PARTITIONS):
            server.produce("t", (os.urandom(SIZE) for _ in range(RECORDS // PARTITIONS)), partition=partition)
        ratios = []
        for _ in range(3):
            direct = self.direct_rate()
            self.doCleanups()
            relayed, mib = self.relay_rate_and_mib(server)
            self.doCleanups()
            print(f"direct {direct:,.0f} tasks/s, Kafka {relayed:,.0f} tasks/s, relay {mib:.0f} MiB")
            self.assertLess(mib, 100)
            ratios.append(relayed / direct)
        print(f"median ratio {statistics.median(ratios):.2f} (target 0.5)")


if __name__ == "__main__":
    main()
