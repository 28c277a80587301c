"""Where a Kafka source reads: seeks, consumer groups, rollbacks and many partitions. kafka_test.py runs these cases."""

import os
import shutil
import subprocess
import time
from abc import ABC
from contextlib import closing
from typing import Any

from harness.broker import b64
from harness.paths import BIN
from harness.waiting import LIMIT, until
from kafka_case import KafkaCase
from kafka_server import Kafka, kafka
from source_case import CursorSourceCase, numbers


class PositionsCase(KafkaCase, CursorSourceCase, ABC):
    server: Kafka

    def application(self, group: str) -> Any:
        """Another application's consumer, which is a member of the group and has partitions."""
        settings = {"group.id": group, "enable.auto.commit": False, "heartbeat.interval.ms": 300}
        consumer = kafka.Consumer(self.server.settings | settings)
        consumer.subscribe([self.name])
        until(lambda: consumer.poll(0) is None and consumer.assignment())
        return consumer

    def recreate(self) -> None:
        self.server.delete(self.name)
        self.server.create(self.name)

    def test_640_partitions_with_a_20_ms_round_trip(self) -> None:
        self.on_disk()
        self.server.grow(self.name, 640)
        self.addCleanup(self.server.delete, self.name)
        source = self.source({"brokers": self.server.distant_brokers, "properties": {"debug": "protocol"}})
        relay = self.relay(source, log={"level": "debug"})
        for _ in range(2):
            relay.stop()
            bodies = [os.urandom(200) for _ in range(640 * 3)]
            self.server.spread(self.name, bodies, 640)
            relay.start()
            self.expect_in_any_order(*bodies)
        self.assertIn(relay.log.count("Sent ListOffsetsRequest"), range(1, 640))
        self.assertEqual(self.seek(latest=True), "")
        self.expect_nothing_else()
        relay.await_metric("lag_messages", 0)
        self.assertEqual(relay.metric("gaps_total"), 0)
        self.assertLess(relay.peak_mib(), 100)

    def test_seeks_move_all_relays(self) -> None:
        self.on_disk()
        self.name += ".old"
        self.server.create(self.name, 2, {"retention.ms": "-1"})
        for second in range(1, 5):
            self.server.produce(self.name, [b"%d" % second], partition=second % 2, timestamp=second * 1000)
        self.call("SeekCursor", queue="q", name="s", target={"latest": True})
        for relay in [self.relay(self.source()) for _ in range(2)]:
            relay.await_log("partitions assigned source=s partitions=1")
        for target, bodies in (
            ({"time": "1970-01-01T00:00:04Z"}, [b"4"]),
            ({"earliest": True}, numbers(1, 5)),
            ({"position": "1:1"}, [b"3"]),
            ({"position": "0:latest, 1:1970-01-01T00:00:01Z"}, [b"1", b"3"]),
        ):
            self.assertEqual(self.seek(**target), "")
            self.expect_in_any_order(*bodies)
        for position, problem in (("0", "invalid"), ("0:0,0:1", "once"), ("2:0", "no partition 2"), ("0:3", "0 to 2")):
            self.assertIn(problem, self.seek(position=position))
        self.assertIn("has no offsets", self.seek(group="misspelled"))
        self.expect_nothing_else()
        self.assertNotIn("gaps", self.health())

    def test_a_seek_skips_the_backlog_of_a_full_queue(self) -> None:
        self.on_disk()
        self.configure("q", maxWaiting=10)
        self.send(*numbers(50))
        self.relay(self.source()).await_metric("enqueued_total", 10)
        self.assertEqual(self.seek(latest=True), "")
        self.expect(*numbers(10))
        self.expect_nothing_else()

    def test_a_source_continues_where_a_group_stops(self) -> None:
        self.on_disk()
        self.server.grow(self.name, 2)
        self.send(*numbers(100))
        self.server.produce(self.name, [b"no offset"], partition=1)
        group = self.name + ".old"
        with closing(self.application(group)) as old:
            old.commit(offsets=[kafka.TopicPartition(self.name, 0, 80)], asynchronous=False)
            relay = self.relay(self.source({"start_group": group}))
            self.await_state("DOWN", "is still reading")
            old.commit(offsets=[kafka.TopicPartition(self.name, 0, 90)], asynchronous=False)
        self.expect_in_any_order(b"no offset", *numbers(90, 100))
        relay.stop()
        relay.start()
        self.expect_nothing_else()
        self.assertEqual(self.seek(group=group), "")
        self.expect(*numbers(90, 100), b"last")
        self.assertEqual(self.server.committed(group, self.name), 90)

    def test_the_group_of_an_application_is_taken_over_only_on_purpose(self) -> None:
        self.on_disk()
        self.send(*numbers(10))
        with closing(self.application(self.name)) as old:
            old.commit(offsets=[kafka.TopicPartition(self.name, 0, 8)], asynchronous=False)
        self.assert_down(self.source(), "has the offsets of another application")
        self.relay(self.source({"start_group": self.name}))
        self.expect(b"8", b"9")

    def test_another_installation_needs_its_own_group(self) -> None:
        self.on_disk()
        relay = self.relay(self.source())
        self.expect_nothing_else()
        until(lambda: self.server.committed(self.name, self.name) == 1)
        relay.stop()
        self.on_disk()
        self.assert_down(self.source(), "belongs to another Penstock installation")
        self.assert_empty()
        self.relay(self.source({"consumer_group": self.name + ".staging"}))
        self.expect(b"last")

    def test_a_foreign_member_contests_the_source_but_a_paused_relay_does_not(self) -> None:
        self.on_disk()
        self.server.grow(self.name, 2)
        self.configure("full", maxWaiting=1)
        paused = self.source({"consumer_group": self.name + ".paused"}, name="paused", queue="full")
        peers = [self.relay(paused) for _ in range(2)]
        for peer in peers:
            peer.await_log("partitions assigned source=paused partitions=1")
        self.send(*numbers(2))
        self.relay(self.source())
        self.expect(*numbers(2))
        with closing(self.application(self.name)):
            # The relay has partition 0, because the members are sorted by client id.
            self.server.produce(self.name, [b"held"], partition=1)
            self.await_state("CONTESTED", "reads partition 1")
            self.expect_nothing_else()
        self.expect(b"held")
        self.await_state("UP")
        self.assertNotIn("another member", peers[0].log + peers[1].log)

    def test_records_behind_an_open_transaction_are_reported(self) -> None:
        self.on_disk()
        relay = self.relay(self.source())
        producer = kafka.Producer(self.server.settings | {"transactional.id": self.name})
        producer.init_transactions()
        producer.begin_transaction()
        producer.produce(self.name, b"open")
        producer.flush(LIMIT)
        self.send(b"held")
        relay.await_metric("lag_messages", 2)
        self.await_state("UP", "an open transaction")
        producer.abort_transaction()
        self.expect(b"held")
        until(lambda: not self.health().get("message"))
        self.assertEqual(self.seek(latest=True), "")  # after a marker
        self.expect_nothing_else()

    def test_a_topic_is_recreated_before_the_first_record_is_read(self) -> None:
        self.on_disk()
        self.send(*numbers(100))
        relay = self.relay(self.source({"start": "latest"}))
        relay.await_ready()
        relay.stop()
        self.recreate()
        self.send(*numbers(150))
        relay.start()
        self.await_state("DOWN", "penstock source seek s --queue q")
        until(lambda: relay.metric("errors_total") >= 3)
        self.assertEqual(relay.metric("gaps_total"), 1)
        self.assertEqual(self.seek(earliest=True), "")
        self.expect(*numbers(150))

    def test_the_cursor_and_group_of_an_older_relay_are_adopted(self) -> None:
        self.on_disk()
        self.send(*numbers(3))
        with closing(self.application(self.name)) as old:
            old.commit(offsets=[kafka.TopicPartition(self.name, 0, 3)], asynchronous=False)
            cluster = old.list_topics(self.name, timeout=LIMIT).cluster_id
        value = f"Kafka topic {self.name} in cluster {cluster}\n0 3 -1 0\n"
        self.call("AdvanceCursor", queue="q", name="s", value=b64(value))
        relay = self.relay(self.source())
        relay.await_ready()
        relay.stop()
        self.recreate()
        self.send(*numbers(5))
        relay.start()
        self.await_gap("was recreated")
        self.assert_empty()

    def test_an_idle_source_notices_a_recreated_topic(self) -> None:
        self.on_disk()
        relay = self.relay(self.source())
        self.expect_nothing_else()
        for gaps, count in enumerate((5, 5, 2), 1):
            self.recreate()
            self.send(*numbers(count))
            relay.await_metric("gaps_total", gaps)
            self.assert_empty()
            self.assertEqual(self.seek(earliest=True), "")
            self.expect(*numbers(count))

    def test_one_truncated_partition_continues_without_replaying_the_others(self) -> None:
        self.on_disk()
        self.server.grow(self.name, 8)
        timestamp = int(time.time() * 1000)
        self.server.spread(self.name, numbers(16), 8, timestamp=timestamp)
        relay = self.relay(self.source())
        self.expect_in_any_order(*numbers(16))
        relay.stop()
        self.server.delete(self.name)
        self.server.create(self.name, 8)
        self.server.spread(self.name, numbers(15), 8, timestamp=timestamp)
        self.server.produce(self.name, [b"a", b"b"], partition=7)
        relay.start()
        self.await_gap("1 of 8 partitions (next offsets 7:2)")
        self.assertEqual(self.seek(position="7:1"), "")
        self.expect(b"a", b"b")
        self.expect_nothing_else()

    def test_a_restored_broker_is_reported_and_reads_the_records_again(self) -> None:
        backups = self.directory()
        self.on_disk("--backup.dir", str(backups))
        relay = self.relay(self.source())
        self.expect_nothing_else()
        self.cli("backup", "create")
        self.send(b"lost")
        until(lambda: self.server.committed(self.name, self.name) == 2)
        relay.stop()
        self.b.stop()
        data = self.b.folder / "data"
        shutil.rmtree(data)
        subprocess.check_output([BIN / "penstock-broker", "--data-dir", data, "--restore", backups / "default"])
        self.b.start()
        relay.start()
        self.await_gap("the cursor went back")
        self.expect(b"lost")
