#!/usr/bin/python3
"""The Kafka source and handler."""

import hashlib
import json
import os
import signal
import subprocess
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

import kafka_positions_case
from databases import SUPPORT
from harness.broker import b64
from harness.messages import Json
from harness.tiers import main
from harness.waiting import LIMIT, until
from kafka_case import SHORT_SESSION
from kafka_server import Kafka, kafka
from relay_case import payload_of
from server import PASSWORD
from source_case import numbers
from token_endpoint import CLIENT_SECRET, token_endpoint


class Topic(kafka_positions_case.PositionsCase):
    server: Kafka
    kind = "kafka"
    supports_scram = kafka.libversion()[1] >= 0x020601FF

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Kafka(cls.enterClassContext(ExitStack()))

    def setUp(self) -> None:
        super().setUp()
        self.server.create(self.name)

    def location(self) -> Json:
        return {
            "brokers": self.server.brokers,
            "topic": self.name,
            "consumer_group": self.name,
            "properties": SHORT_SESSION,
        }

    def send(self, *bodies: bytes) -> None:
        self.server.produce(self.name, bodies, partition=0)

    def secure(self, mechanism: str, password: str, **more: str) -> Json:
        tls = self.server.client_tls
        properties = {"security.protocol": "sasl_ssl", "sasl.mechanism": mechanism, "sasl.username": "relay"}
        properties |= {
            "ssl.ca.location": tls["ca"],
            "ssl.certificate.location": tls["cert"],
            "ssl.key.location": tls["key"],
        }
        options = {"properties": properties | more, "property_files": {"sasl.password": self.file(password)}}
        return self.source({"brokers": f"localhost:{self.server.tls_port}", **options})

    def test_guide(self) -> None:
        self.on_disk()
        self.server.create("orders")
        self.server.produce("orders", [b"{}"], key="42")
        relay = self.run_example("Kafka topics", {"kafka.example:9092": self.server.brokers})
        self.assertEqual(self.expect(b"{}", queue="orders")[0]["key"], "42")
        until(lambda: self.server.committed("penstock.orders.orders", "orders") == 1)
        relay.stop()

        self.server.produce("orders", [b"secure"])
        self.server.write("tls/kafka.password", PASSWORD)
        replacements = {
            "kafka.example:9093": f"localhost:{self.server.tls_port}",
            "/etc/penstock": str(self.server.tls),
        }
        self.run_example("TLS and authentication", replacements)
        self.expect(b"secure", queue="orders")

    def test_authentication_errors_name_their_cause(self) -> None:
        self.on_disk()
        self.assert_down(self.secure("PLAIN", "hunter2"), "Invalid username or password")
        wrong_ca = {"ssl.ca.location": self.server.client_tls["cert"]}
        self.assert_down(self.secure("PLAIN", PASSWORD, **wrong_ca), "certificate verify failed")

    def test_scram(self) -> None:
        self.on_disk()
        if not self.supports_scram:
            self.assert_down(self.secure("SCRAM-SHA-256", PASSWORD), "cannot use SCRAM with Kafka 4.*2.6.1")
        else:
            self.relay(self.secure("SCRAM-SHA-256", PASSWORD))
            self.expect_nothing_else()
            self.assert_down(self.secure("SCRAM-SHA-256", "hunter2"), "invalid credentials")

    def oidc(self, secret: str) -> Json:
        source = self.secure("OAUTHBEARER", "")
        del source["kafka"]["properties"]["sasl.username"]
        source["kafka"]["properties"] |= {
            "sasl.oauthbearer.method": "oidc",
            "sasl.oauthbearer.client.id": "relay",
            "sasl.oauthbearer.token.endpoint.url": self.enterContext(token_endpoint()),
        }
        source["kafka"]["property_files"] = {"sasl.oauthbearer.client.secret": self.file(secret)}
        return source

    def test_oidc(self) -> None:
        source = self.oidc(CLIENT_SECRET)
        if self.relay_environment is None and (checked := self.check_config(source)).returncode != 0:
            self.assertRegex(checked.stderr, "was built without OAuth/OIDC.*install a librdkafka")
            return
        self.on_disk()
        self.assert_down(self.oidc("hunter2"), "invalid_client")
        options = {name: value for name, value in source["kafka"].items() if name != "consumer_group"}
        self.relay(source, queues=["out"], handlers=[{"type": "t", "kafka": options}])
        self.start({"queue": "out", "type": "t", "payload": b64("through Kafka")})
        self.expect(b"through Kafka")

    def test_tombstones_and_binary_metadata(self) -> None:
        """spring-cloud-function #1060: a tombstone lost its key and headers."""
        self.on_disk()
        headers = [("a", b"1"), ("a", b"2"), ("null", None), ("raw", b"\xfe"), ("penstock-origin", b"forged")]
        self.server.produce(self.name, [None], key=b"\xff", headers=headers)
        self.server.produce(self.name, [b""], key=b"\xff")
        self.relay(self.source())
        tombstone, empty = self.expect(b"", b"")
        self.assertEqual(tombstone["key"], "sha256:" + hashlib.sha256(b"\xff").hexdigest())
        added = {"penstock-key-bin": "/w==", "penstock-origin": f"kafka:{self.name}/0/0", "penstock-tombstone": "true"}
        self.assertEqual(tombstone["headers"], {"a": "1,2", "null": "", "raw-bin": "/g=="} | added)
        self.assertNotIn("penstock-tombstone", empty["headers"])

    def test_transaction_markers_are_neither_lag_nor_gaps(self) -> None:
        """pinot #19161, druid #16689: markers were reported as lost or unread records."""
        self.on_disk()
        producer = kafka.Producer(self.server.settings | {"transactional.id": self.name})
        producer.init_transactions()
        for body, end in ((b"committed", producer.commit_transaction), (b"aborted", producer.abort_transaction)):
            producer.begin_transaction()
            producer.produce(self.name, body)
            producer.flush(LIMIT)
            end()
        relay = self.relay(self.source())
        self.expect(b"committed")
        until(lambda: self.server.committed(self.name, self.name) == 4)
        relay.await_metric("lag_messages", 0)
        relay.stop()
        self.server.expire(self.name, 4)
        relay.start()
        self.expect_nothing_else()
        self.assertEqual(relay.metric("gaps_total"), 0)

    def test_relays_share_partitions_and_read_new_ones_from_the_beginning(self) -> None:
        self.on_disk()
        self.send(b"before the start")
        relays = [self.relay(self.source({"start": "latest"}, fifo=True)) for _ in range(2)]
        relays[0].await_ready()
        self.server.grow(self.name, 4)
        codecs = ("gzip", "snappy", "lz4", "zstd")
        for _ in range(2):
            for partition, codec in enumerate(codecs):
                self.server.produce(self.name, numbers(200), codec, partition=partition, key=codec)
            specs = self.consume(800)
            for codec in codecs:
                self.assertEqual([payload_of(spec) for spec in specs if spec["key"] == codec], numbers(200))
            for relay in relays:
                relay.await_log("partitions assigned source=s partitions=2")
        self.expect_nothing_else()

    def test_a_recreated_topic_stops_the_source(self) -> None:
        """MongoDb-Sink-Connector #39."""
        self.on_disk()
        relay = self.relay(self.source())
        self.expect_nothing_else()
        for count in (5, 2):  # refilled past the cursor, and not
            relay.stop()
            self.server.delete(self.name)
            self.server.create(self.name)
            self.send(*numbers(count))
            relay.start()
            relay.await_log("source is down .*was recreated")
            self.assert_empty()
            self.reset()
            self.expect(*numbers(count))

    def test_a_topic_is_recreated_while_the_relay_is_stalled(self) -> None:
        self.on_disk()
        relay = self.relay(self.source())
        self.expect_nothing_else()
        relay.process.send_signal(signal.SIGSTOP)
        output = self.server.directory / "output"
        until(lambda: f"in group {self.name} has failed" in output.read_text())
        self.server.delete(self.name)
        self.server.create(self.name)
        self.send(*numbers(5))
        relay.process.send_signal(signal.SIGCONT)
        relay.await_log("source is down .*was recreated")
        self.assert_empty()

    def test_retention_passes_the_cursor(self) -> None:
        """clickhouse-kafka-connect #511."""
        self.on_disk()
        relay = self.relay(self.source())
        self.expect_nothing_else()
        relay.stop()
        self.send(*numbers(1, 10))
        self.server.expire(self.name, 6)
        relay.start()
        self.expect(*numbers(6, 10))
        self.await_gap("deleted before they were relayed, at the offsets 0:1-5")
        self.assertEqual(relay.metric("gaps_total"), 1)
        self.reset()
        self.expect(*numbers(6, 10))

    def test_blocked_beyond_the_poll_interval(self) -> None:
        """confluent-kafka-go #344."""
        self.on_disk()
        self.configure("q", maxWaiting=10)
        self.send(*numbers(50))
        relay = self.relay(self.source({"properties": SHORT_SESSION | {"max.poll.interval.ms": 3000}}))
        relay.await_log("maximum poll interval")
        self.expect(*numbers(50))
        self.expect_nothing_else()

    def test_compressed_backlogs_need_bounded_memory(self) -> None:
        """librdkafka #2076: a small response expands to hundreds of MiB."""
        self.on_disk()
        for codec, count, body, fields in (
            ("zstd", 3000, b"x" * 100_000, {}),
            ("gzip", 3000, b"x" * 100_000, {}),
            ("zstd", 500_000, b"", {}),
            ("lz4", 40_000, b"", {"key": b"k" * 5000}),
        ):
            with self.subTest(codec=codec, count=count):
                self.setUp()
                self.server.produce(self.name, [body] * count, codec, **fields)
                self.configure(self.name, maxWaiting=100)
                relay = self.relay(self.source(queue=self.name))
                self.consume(300, self.name)
                relay.await_metric("paused", 1)
                until(lambda: self.server.committed(self.name, self.name) == 400)
                self.assertLess(relay.peak_mib(), 100)
                relay.stop()

    def test_records_may_be_larger_than_a_fetch(self) -> None:
        self.on_disk()
        bodies = [os.urandom(500_000) for _ in range(3)]
        self.send(*bodies)
        self.relay(self.source({"properties": {"message.max.bytes": 1_000_000}}))
        self.expect(*bodies)

    def test_a_configured_fetch_size_applies(self) -> None:
        self.on_disk()
        self.server.produce(self.name, (os.urandom(1000) for _ in range(500)), batch=5)
        properties = {"debug": "protocol", "fetch.max.bytes": 50_000}
        relay = self.relay(self.source({"properties": properties}), log={"level": "debug"})
        self.assertEqual(relay.await_log("source is (up|down)")[1], "up", relay.log)
        relay.await_metric("enqueued_total", 500)
        self.assertRegex(relay.log, r"Received FetchResponse \(v\d+, 50\d{3} bytes")

    def test_handler_names_the_cause_of_a_failed_login(self) -> None:
        self.on_disk()
        options = self.secure("PLAIN", "hunter2", **{"message.timeout.ms": "3000"})["kafka"]
        del options["consumer_group"]
        relay = self.relay(queues=["q"], handlers=[{"type": "t", "kafka": options}])
        self.await_failure(self.start({"type": "t"}), "Invalid username or password")
        self.assertNotIn("hunter2", relay.log)

    def test_no_partition_starves_under_back_pressure(self) -> None:
        """librdkafka #1854."""
        self.on_disk()
        self.configure("q", maxWaiting=50)
        self.server.grow(self.name, 12)
        for partition in range(12):
            bodies = (number.ljust(50_000) for number in numbers(2500 if partition < 3 else 20))
            self.server.produce(self.name, bodies, "zstd", partition=partition, key=str(partition))
        self.relay(self.source())
        received = defaultdict(list)
        while len(received) < 12 or min(map(len, received.values())) < 20:
            for spec in self.consume(10):
                received[spec["headers"]["penstock-key"]].append(payload_of(spec).strip())
            self.assertLess(max(map(len, received.values())), 2000)
        for bodies in received.values():
            self.assertEqual(bodies, numbers(len(bodies)))

    def test_compaction_removes_the_record_at_the_cursor(self) -> None:
        """kafkajs #562, kafka-connect-hdfs #154: the consumer waited for an offset that no longer existed."""
        self.on_disk()
        self.name += ".compacted"
        config = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
        self.server.create(self.name, config=config)
        self.server.produce(self.name, [b"first"], key="a")
        relay = self.relay(self.source())
        self.expect(b"first")
        relay.stop()
        self.server.produce(self.name, numbers(10), key="a")
        self.server.produce(self.name, [b"other"], key="b")
        until(lambda: len(self.server.read_all(self.name)) == 2)
        relay.start()
        self.expect(b"9", b"other")
        relay.await_metric("lag_messages", 0)

    def test_handler_fails_only_the_records_that_kafka_rejects(self) -> None:
        """librdkafka #488: the other records of the batch failed too."""
        self.on_disk()
        self.configure("q", retryPolicy={"maxAttempts": 1})
        topic = self.name + ".strict"
        self.server.create(topic, config={"cleanup.policy": "compact", "max.message.bytes": "2000"})
        options = {"brokers": self.server.brokers, "topic": topic, "properties": {"linger.ms": 200}}
        for invalid, problem in (({"key": "k", "payload": b64(b"x" * 3000)}, "too large"), ({}, "validate record")):
            tasks = [self.start({"type": "t"} | spec) for spec in ({"key": "a"}, invalid, {"key": "b"})]
            relay = self.relay(queues=["q"], handlers=[{"type": "t", "kafka": options}])
            for task, state in zip(tasks, ("completed", "dead", "completed"), strict=True):
                self.ends(task, state)
            self.await_failure(tasks[1], problem)
            relay.stop()

    def test_events_survive_crashes(self) -> None:
        """vector #13714, #21031 and #24193: events were dropped while Kafka was down."""
        tasks = self.publish_events_through_crashes({"brokers": self.server.brokers, "topic": self.name})
        records = self.server.read_all(self.name)
        self.assertEqual({json.loads(record.value())["subject"] for record in records}, tasks)
        self.assertEqual(len({dict(record.headers())["penstock-message-id"] for record in records}), len(tasks))

    def test_handler_publishes_events(self) -> None:
        self.on_disk()
        self.server.create("task-events")
        self.run_example("Publish to Kafka", {"kafka.example:9092": self.server.brokers})
        task = self.emit_event()
        (record,) = self.server.read("task-events", 1)
        self.assertEqual(json.loads(record.value())["subject"], task)
        self.assertEqual(dict(record.headers())["content-type"], b"application/cloudevents+json")

    def test_handler_completes_only_what_is_stored(self) -> None:
        self.on_disk()
        topic = self.name + ".later"
        options = {"brokers": self.server.brokers, "topic": topic, "headers": ["public"]}
        properties = {"topic.metadata.propagation.max.ms": 0, "message.timeout.ms": 5000}
        self.relay(queues=["q"], handlers=[{"type": "t", "kafka": options | {"properties": properties}}])
        first = self.start({"type": "t", "key": "foobar", "headers": {"public": "a", "private": "b"}})
        second = self.start({"type": "t", "key": "foobar", "payload": b64(b"x" * (1 << 20))})
        self.await_failure(first, f"cannot publish to Kafka topic {topic}")
        self.server.create(topic, 8)
        self.ends(second, "completed")
        # The Java client's murmur2 hash of the key.
        empty, large = self.server.read(topic, 2, partition=(-790332482 & 0x7FFFFFFF) % 8)
        self.assertEqual((empty.key(), empty.value(), len(large.value())), (b"foobar", b"", 1 << 20))
        headers = dict(empty.headers())
        self.assertEqual((headers["public"], headers.get("private")), (b"a", None))
        self.assertRegex(headers["penstock-message-id"].decode(), rf"^{first}-\d+$")


class CurrentLibrary(Topic):
    """The relay loads a newer librdkafka than it was built with, as the guide recommends for SCRAM and OIDC."""

    supports_scram = True

    @classmethod
    def setUpClass(cls) -> None:
        programs = subprocess.check_output([SUPPORT / "conda_env", "librdkafka", "librdkafka=2.14"], text=True)
        cls.relay_environment = os.environ | {"LD_LIBRARY_PATH": str(Path(programs.strip()).with_name("lib"))}
        super().setUpClass()


if __name__ == "__main__":
    main()
