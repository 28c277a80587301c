#!/usr/bin/python3
"""The Kafka source with the mock cluster of librdkafka, which needs no JVM and can inject errors."""

import ctypes as c
from typing import Any

from harness.messages import Json
from harness.tiers import main, slow
from harness.waiting import LIMIT
from kafka_case import SHORT_SESSION, KafkaCase
from source_case import numbers

LIBRARY = c.CDLL("librdkafka.so.1")
PRODUCER, COPY, FETCH, NOT_LEADER = 0, 2, 1, 6


def pointer(name: str, *arguments: Any) -> c.c_void_p:
    function = getattr(LIBRARY, "rd_kafka_" + name)
    function.restype = c.c_void_p
    return c.c_void_p(function(*arguments))


class Mock(KafkaCase):
    def create_topic(self, partitions: int) -> None:
        conf, error = pointer("conf_new"), (c.create_string_buffer(512), c.c_size_t(512))
        for setting in ((b"log_level", b"0"), (b"test.mock.num.brokers", b"1")):
            self.assertEqual(LIBRARY.rd_kafka_conf_set(conf, *setting, *error), 0)
        self.producer = pointer("new", PRODUCER, conf, *error)
        self.addCleanup(LIBRARY.rd_kafka_destroy, self.producer)
        self.cluster = pointer("handle_mock_cluster", self.producer)
        LIBRARY.rd_kafka_mock_topic_create(self.cluster, b"t", partitions, 1)
        self.topic = pointer("topic_new", self.producer, b"t", None)
        self.addCleanup(LIBRARY.rd_kafka_topic_destroy, self.topic)

    def source(self, **options: Any) -> Json:
        brokers = c.string_at(pointer("mock_cluster_bootstraps", self.cluster)).decode()
        return {"name": "s", "queue": "q", "type": "t", "kafka": {"brokers": brokers, "topic": "t"} | options}

    def spread(self, *bodies: bytes) -> None:
        """Sends the nth body to the nth partition."""
        for partition, body in enumerate(bodies):
            size, no_key = c.c_size_t(len(body)), (None, c.c_size_t(0))
            self.assertEqual(LIBRARY.rd_kafka_produce(self.topic, partition, COPY, body, size, *no_key, None), 0)
        self.assertEqual(LIBRARY.rd_kafka_flush(self.producer, LIMIT * 1000), 0)

    def test_handler_rejects_a_task_with_files(self) -> None:
        self.create_topic(1)
        self.check_handler_rejects_files({"kafka": self.source()["kafka"]}, "Kafka")

    def test_a_distant_topic_starts_at_its_end_and_seeks(self) -> None:
        self.create_topic(64)
        self.spread(*numbers(64))
        LIBRARY.rd_kafka_mock_broker_set_rtt(self.cluster, 1, 20)
        self.on_disk()
        self.relay(self.source(start="latest")).await_ready()
        self.spread(*numbers(64, 128))
        self.expect_in_any_order(*numbers(64, 128))
        self.assertEqual(self.seek(position="3:earliest,5:1"), "")
        self.expect_in_any_order(b"3", b"67", b"69")
        self.assert_empty()

    def test_a_renamed_source_waits_for_a_position(self) -> None:
        self.create_topic(1)
        self.on_disk()
        old = self.relay(self.source() | {"name": "old"})
        old.await_ready()
        old.stop()
        self.relay(self.source())
        self.await_state("DOWN", "source old of queue q has also read")
        self.assertEqual(self.seek(latest=True), "")

    def test_another_installation_does_not_join_the_group(self) -> None:
        self.create_topic(4)
        self.on_disk()
        production, relay = self.b, self.relay(self.source(properties={"debug": "cgrp"}), log={"level": "debug"})
        relay.await_log(r"OffsetCommit for 4 partition\(s\).*Success")
        self.on_disk()
        self.relay(self.source())
        self.await_state("CONTESTED", "belongs to another Penstock installation")
        self.b = production
        self.spread(*numbers(4))
        self.expect_in_any_order(*numbers(4))

    @slow
    def test_a_rejected_initial_seek_does_not_start_the_source(self) -> None:
        self.create_topic(2)
        self.spread(b"skipped", b"read")
        self.on_disk()
        self.call("SeekCursor", queue="q", name="s", target={"position": "2:0"})
        self.relay(self.source())
        self.await_state("DOWN", "initial seek was rejected")
        self.assertEqual(self.seek(position="0:1"), "")
        self.expect_in_any_order(b"read")
        self.assert_empty()

    @slow
    def test_a_group_is_used_even_if_its_members_cannot_be_listed(self) -> None:
        self.create_topic(1)
        self.spread(b"old")
        self.on_disk()
        source = self.source(start="latest", consumer_group="old", properties={"debug": "cgrp"})
        relay = self.relay(source, log={"level": "debug"})
        relay.await_log(r"OffsetCommit for 1 partition\(s\).*Success")
        relay.stop()
        self.spread(b"new")
        self.on_disk()
        self.relay(self.source(start_group="old")).await_log("cannot check that the consumer group has stopped")
        self.expect_in_any_order(b"new")

    @slow
    def test_a_source_is_blind_while_its_fetches_fail_silently(self) -> None:
        self.create_topic(1)
        errors = (c.c_int * 100_000)(*[NOT_LEADER] * 100_000)
        LIBRARY.rd_kafka_mock_push_request_errors_array(self.cluster, FETCH, c.c_size_t(len(errors)), errors)
        self.spread(b"late")
        self.on_disk()
        self.relay(self.source(properties=SHORT_SESSION))
        self.await_state("BLIND", "partition 0 has records from offset 0")
        LIBRARY.rd_kafka_mock_clear_request_errors(self.cluster, FETCH)
        self.expect_in_any_order(b"late")
        self.await_state("UP")


if __name__ == "__main__":
    main()
