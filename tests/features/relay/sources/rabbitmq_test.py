#!/usr/bin/python3
"""The RabbitMQ source and handler."""

import json
from contextlib import ExitStack
from itertools import islice
from pathlib import Path

import queue_case
from harness.broker import b64
from harness.messages import Json
from harness.tiers import main
from harness.waiting import until
from rabbitmq_server import RabbitMq
from relay_case import Relay
from server import PASSWORD
from source_case import numbers


class Queue(queue_case.ConsumingCase):
    server: RabbitMq
    kind = "amqp"
    exactly_once = False

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = RabbitMq(cls.enterClassContext(ExitStack()))

    def setUp(self) -> None:
        super().setUp()
        self.server.declare(self.name)

    def location(self) -> Json:
        return {"url": self.server.url, "queue": self.name}

    def send(self, *bodies: bytes) -> None:
        self.server.publish(self.name, *bodies)

    def delete_claim(self) -> None:
        self.server.delete(f"{self.name}.penstock-owner")

    def login(self, user: str) -> Json:
        return {"url": self.server.url.replace("//", f"//{user}@"), "password_file": self.file(PASSWORD)}

    def use_quorum_queue(self, arguments: Json | None = None) -> None:
        self.name += "q"
        self.server.declare(self.name, {"x-queue-type": "quorum", "x-delivery-limit": 2} | (arguments or {}))
        self.addCleanup(self.server.delete, self.name)

    def publisher(self) -> Relay:
        return self.relay(
            queues=["q"], handlers=[{"type": "t", "amqp": {"url": self.server.url, "routing_key": self.name}}]
        )

    def test_tls_and_authentication(self) -> None:
        self.check_url_security("ACCESS_REFUSED")

    def test_a_client_certificate_replaces_the_password(self) -> None:
        self.on_disk()
        self.relay(self.source({"url": f"amqps://localhost:{self.server.tls_port}/%2f", "tls": self.server.client_tls}))
        self.expect_nothing_else()

    def test_guide(self) -> None:
        self.on_disk()
        self.server.declare("invoices", {"x-queue-type": "quorum"})
        self.run_example("RabbitMQ queues", {"/etc/penstock/rabbitmq.url": self.file(self.server.url)})
        self.server.publish("invoices", b"first", message_id="1")
        self.expect(b"first", queue="billing")
        self.server.publish("invoices", b"duplicate", message_id="1")
        self.server.publish("invoices", b"no id", b"no id")
        self.expect(b"no id", b"no id", queue="billing")

    def test_a_stream_is_an_error(self) -> None:
        self.on_disk()
        self.server.declare("log", {"x-queue-type": "stream"})
        self.relay(self.source({"queue": "log"})).await_log("source is down .*amqp.queue is a stream")

    def test_headers_and_properties_are_kept(self) -> None:
        self.on_disk()
        headers = {"n": -5, "table": {"a": [True, None]}, "raw": b"\xfe"}
        self.server.publish(self.name, b"x", headers=headers, type="mail", content_type="text/plain")
        self.relay(self.source(type_header="amqp-type", fifo=True))
        (spec,) = self.expect(b"x")
        self.assertEqual((spec["type"], spec["contentType"], spec["key"]), ("mail", "text/plain", self.name))
        self.assertEqual(
            [spec["headers"][name] for name in ("n", "table", "raw-bin")], ["-5", '{"a":[true,null]}', "/g=="]
        )

    def test_rejected_messages_are_moved_whole(self) -> None:
        self.on_disk()
        large = bytes(range(256)) * (110 << 12)
        self.server.publish(self.name, large, expiration="3600000", headers={"CC": [self.name]})
        self.server.publish(self.name, b"small", headers={"long": "x" * 10_000})
        relay = self.relay(self.source())
        self.expect_nothing_else()
        self.reports(2)
        properties, body = self.server.take(f"{self.name}.rejects")
        self.assertEqual((body == large, properties.expiration), (True, None))
        properties, body = self.server.take(f"{self.name}.rejects")
        self.assertEqual((body, len(properties.headers["long"])), (b"small", 10_000))
        self.assertLess(relay.peak_mib(), 100)

    def test_a_deeply_nested_header_is_rejected(self) -> None:
        self.on_disk()
        self.server.publish(self.name, b"deep", headers=json.loads('{"a": [' * 20 + "]}" * 20))
        self.relay(self.source())
        self.expect_nothing_else()
        self.assertIn("nested too deeply", self.reports(1)[0]["reason"])
        self.assertEqual(self.server.take(f"{self.name}.rejects")[1], b"deep")

    def test_headers_that_exceed_a_frame_block_nothing(self) -> None:
        """amqplib #135 and #462, Rebus.RabbitMq #82: dead-lettering adds to headers that only just fit."""
        self.on_disk()
        expiring = {"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": self.name}
        self.server.declare(f"{self.name}.expiring", expiring)
        self.server.publish(f"{self.name}.expiring", b"body", headers={"trace": "x" * 131_000, "small": "kept"})
        relay = self.relay(self.source())
        self.assertEqual(self.reports(1)[0]["body_base64"], b64(b"body"))
        self.expect_nothing_else()
        properties, body = self.server.take(f"{self.name}.rejects")
        self.assertEqual((body, properties.headers["small"], properties.headers.get("trace")), (b"body", "kept", None))
        relay.await_log("lacks headers that exceed RabbitMQ's frame_max .* headers=1")

    def test_a_closed_connection_is_replaced(self) -> None:
        """graylog2-server #4474, ditto #228: nothing was acknowledged or published after a reconnect."""
        self.on_disk()
        self.configure("out", retryPolicy={"maxAttempts": 1})
        handler = {"type": "t", "amqp": {"url": self.server.url, "routing_key": self.name}}
        relay = self.relay(self.source(), queues=["out"], handlers=[handler])
        for body in (b"before", b"after"):
            self.ends(self.start({"type": "t", "payload": b64(body)}, queue="out"), "completed")
            self.expect(body)
            self.server.control("close_all_connections", "test")
        relay.await_log("CONNECTION_FORCED")
        self.expect_nothing_else()

    def test_a_deleted_rejects_queue_loses_nothing(self) -> None:
        self.on_disk()
        self.relay(self.source(max_message_size="4B")).await_ready()
        self.server.delete(f"{self.name}.rejects")
        self.send(b"too large")
        self.reports(1)
        self.assertEqual(self.server.take(f"{self.name}.rejects")[1], b"too large")

    def test_a_recreated_queue_is_consumed_again(self) -> None:
        """rabbitmq-c #870: the consumer stayed connected and received nothing."""
        self.on_disk()
        relay = self.relay(self.source())
        relay.await_ready()
        self.server.delete(self.name)
        self.server.declare(self.name)
        self.expect_nothing_else()
        self.assertIn("source is down", relay.log)
        self.await_gap("was deleted")

    def check_held_messages(self, options: Json, cause: str, fifo: bool = False) -> None:
        """More invalid messages than the prefetch limit cannot be copied."""
        self.on_disk()
        large = b"x" * 1_100_000
        self.send(*numbers(10), large, large, large, *numbers(10, 20))
        self.server.publish(self.name, b"small", headers={"long": "x" * 10_000})
        relay = self.relay(self.source(options | {"prefetch": 2}, fifo=fifo))
        self.expect(*numbers(20))
        self.expect_nothing_else()
        self.reports(4)
        self.await_state("UP", "4 stay unacknowledged")
        self.assertIn(cause, self.health()["message"])
        relay.stop()
        self.server.delete(f"{self.name}.rejects")
        self.relay(self.source(self.login("minimal"), fifo=fifo))
        self.reports(4)
        self.assertCountEqual(
            [len(self.server.take(f"{self.name}.rejects")[1]) for _ in range(4)], [5, *[len(large)] * 3]
        )
        self.expect_nothing_else()
        self.await_state("UP")
        self.assertNotIn("message", self.health())

    def test_a_refused_copy_costs_no_message(self) -> None:
        self.use_quorum_queue()
        self.server.declare(f"{self.name}.rejects")
        self.check_held_messages(self.login("reader"), "RabbitMQ: ")

    def test_a_missing_rejects_queue_costs_no_message(self) -> None:
        self.use_quorum_queue({"x-single-active-consumer": True})
        self.check_held_messages(self.login("reader"), "cannot declare", fifo=True)

    def test_a_full_rejects_queue_costs_no_message(self) -> None:
        self.server.declare(f"{self.name}.rejects", {"x-max-length": 0, "x-overflow": "reject-publish"})
        self.check_held_messages({}, "its queue is full", fifo=True)

    def test_a_memory_alarm_costs_no_message(self) -> None:
        self.on_disk()
        self.use_quorum_queue()
        self.send(b"before", b"x" * (20 << 20), b"after")
        self.addCleanup(self.server.control, "set_vm_memory_high_watermark", "0.4")
        self.server.control("set_vm_memory_high_watermark", "0")
        self.relay(self.source())
        self.expect(b"before", b"after")
        self.await_state("UP", "1 stay unacknowledged")

    def test_a_consumer_that_is_no_relay_causes_a_warning(self) -> None:
        self.on_disk()
        for _ in range(2):
            self.relay(self.source()).await_ready()
        with self.server.channel() as channel:
            channel.basic_consume(self.name, print)
            self.await_state("UP", "also consumes")
        until(lambda: "message" not in self.health())

    def test_a_consume_only_user_gets_a_warning(self) -> None:
        self.on_disk()
        self.server.declare(f"{self.name}.rejects")
        self.relay(self.source(self.login("reader")))
        self.expect_nothing_else()
        self.await_state("UP", "cannot detect competing readers")

    def test_an_idle_source_follows_its_url_to_another_server(self) -> None:
        self.on_disk()
        url = self.file(f"{self.server.url}/old")
        with self.server.channel("old") as channel:
            channel.queue_declare(self.name, durable=True)
        relay = self.relay(self.source({"url": "", "url_file": url}))
        relay.await_ready()
        Path(url).write_text(self.server.url)
        self.expect_nothing_else()
        self.assertIn("no longer has this relay as a consumer", relay.log)

    def test_a_paused_source_sends_heartbeats(self) -> None:
        self.on_disk()
        self.configure("q", maxWaiting=10)
        self.send(*numbers(50))
        relay = self.relay(self.source())
        relay.await_metric("paused", 1)
        self.server.await_heartbeat_timeout()
        self.expect(*numbers(50))
        self.assertNotIn("RabbitMQ", relay.log)

    def check_one_active_relay(self, user: str) -> None:
        self.on_disk()
        active = self.relay(self.source(self.login(user), fifo=True))
        active.await_ready()
        standby = self.relay(self.source(self.login(user), fifo=True))
        standby.await_ready()
        self.send(*numbers(50))
        self.expect(*numbers(50))
        self.assertEqual(standby.metric("enqueued_total"), 0)
        active.stop()
        self.expect_nothing_else()

    def test_fifo_has_one_active_relay(self) -> None:
        self.check_one_active_relay("minimal")

    def test_fifo_has_one_active_relay_on_a_quorum_queue(self) -> None:
        for user in ("minimal", "reader"):
            self.use_quorum_queue()
            self.check_one_active_relay(user)

    def test_fifo_waits_for_the_lock_and_for_other_consumers(self) -> None:
        self.on_disk()
        self.use_quorum_queue()
        with self.server.channel() as channel:
            channel.queue_declare(f"{self.name}.penstock-lock", exclusive=True)
            self.relay(self.source(fifo=True)).await_log("standing by")
            channel.basic_consume(self.name, print)
            channel.queue_delete(f"{self.name}.penstock-lock")
            self.await_state("UP", "another application")
        self.expect_nothing_else()
        with self.server.channel() as channel:
            channel.basic_consume(self.name, print)
            self.await_state("UP", "breaks the order")

    def test_fifo_does_not_stand_by_for_a_queue_without_consumers(self) -> None:
        self.on_disk()
        self.server.delete(self.name)
        self.server.declare(self.name, {"x-single-active-consumer": True})
        self.assert_down(self.source(fifo=True), "x-single-active-consumer")

    def test_handler_rejects_a_task_with_files(self) -> None:
        self.check_handler_rejects_files({"amqp": {"url": self.server.url, "routing_key": self.name}}, "RabbitMQ")

    def test_handler_publishes_events(self) -> None:
        self.on_disk()
        with self.server.channel() as channel:
            channel.queue_bind(self.name, "amq.topic", "penstock.task.*")
        self.run_example("Publish to RabbitMQ", {"/etc/penstock/rabbitmq.url": self.file(self.server.url)})
        task = self.emit_event()
        properties, body = self.server.take(self.name)
        self.assertEqual(json.loads(body)["subject"], task)
        self.assertEqual((properties.content_type, properties.delivery_mode), ("application/cloudevents+json", 2))

    def test_events_survive_crashes(self) -> None:
        tasks = self.publish_events_through_crashes({"url": self.server.url, "routing_key": self.name})
        with self.server.channel() as channel:
            count = channel.queue_declare(self.name, passive=True).method.message_count
            events = [json.loads(body) for _, _, body in islice(channel.consume(self.name), count)]
        self.assertEqual({event["subject"] for event in events}, tasks)

    def test_handler_retries_returned_and_nacked_messages(self) -> None:
        """op-rabbit #83, vector #18923: such messages counted as delivered."""
        self.on_disk()
        self.server.delete(self.name)
        self.publisher()
        first = self.start({"type": "t", "payload": b64(b"x" * 300_000)})
        self.await_failure(first, "no queue for the routing key")
        self.server.declare(self.name, {"x-max-length": 1, "x-overflow": "reject-publish"})
        self.ends(first, "completed")
        second = self.start({"type": "t"})
        self.await_failure(second, "its queue is full")
        for task, size in ((first, 300_000), (second, 0)):
            properties, body = self.server.take(self.name)
            self.assertEqual((properties.message_id.split("-")[0], len(body)), (task, size))

    def test_handler_waits_during_a_memory_alarm(self) -> None:
        self.on_disk()
        self.addCleanup(self.server.kill)
        self.server.control("set_vm_memory_high_watermark", "0")
        task = self.start({"type": "t", "payload": b64(b"x" * 300_000)})  # a message in one read is still accepted
        self.publisher().await_log("RabbitMQ blocks publishing")
        self.assertEqual(self.state(task), "running")
        self.server.control("set_vm_memory_high_watermark", "0.4")
        self.ends(task, "completed")
        self.assertEqual(self.server.take(self.name)[0].headers["penstock-task-id"], task)


if __name__ == "__main__":
    main()
