#!/usr/bin/python3
"""Redis streams and lists as sources."""

import json
import shutil
from contextlib import ExitStack
from typing import Any

import source_case
from harness.messages import Json
from harness.tiers import main, slow
from harness.waiting import until
from redis_server import Redis
from relay_case import payload_of
from source_case import numbers


class Stream(source_case.CursorSourceCase):
    server: Redis
    kind = "redis"

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Redis(cls.enterClassContext(ExitStack()))

    def location(self) -> Json:
        return {"url": self.server.url, "stream": self.name, "payload_field": "body"}

    def send(self, *bodies: bytes) -> None:
        for body in bodies:
            self.server.client.xadd(self.name, {"body": body})

    def test_tls_and_authentication(self) -> None:
        self.check_url_security("WRONGPASS")

    def test_guide(self) -> None:
        self.on_disk()
        self.run_example("Redis streams", {"redis://redis.example": self.server.url})
        self.server.client.xadd("signups", {"user": b"\xff"})
        self.server.client.xadd("signups", {"user": "7", "plan": 'a"b'})
        (spec,) = self.consume(1, "mail")
        self.assertEqual((json.loads(payload_of(spec)), spec["key"]), ({"user": "7", "plan": 'a"b'}, "7"))
        self.assertIn(b"not UTF-8", payload_of(self.consume(1, "mail.rejects")[0]))

    def test_a_missing_stream_is_logged(self) -> None:
        self.on_disk()
        self.relay(self.source()).await_log(f"waiting for the stream to be created source=s stream={self.name}")
        self.expect_nothing_else()

    @slow
    def test_the_lag_is_not_zero_while_the_broker_is_down(self) -> None:
        self.on_disk()
        relay = self.relay(self.source())
        relay.await_metric("lag_messages", 0)
        self.b.stop()
        self.send(b"late")
        until(lambda: relay.metric("paused") == 1 and relay.metric("lag_messages") != 0)
        self.b.start()
        self.expect(b"late")
        relay.await_metric("paused", 0)
        relay.await_metric("lag_messages", 0)

    def test_type_and_group_come_from_fields(self) -> None:
        self.on_disk()
        for fields in ({}, {"kind": "admin.wipe"}, {"kind": "mail.a b"}, {"Kind": "mail.send", "tenant": "acme"}):
            self.server.client.xadd(self.name, {"body": "b", **fields})
        self.server.client.xadd(self.name, {"kind": "mail.send"})
        self.relay(self.source(type="", type_header="kind", allowed_types=["mail.*"], group_header="tenant"))
        (spec,) = self.expect(b"b")
        self.assertEqual((spec["type"], spec["group"], spec["headers"]["tenant"]), ("mail.send", "acme", "acme"))
        reports = str(self.reports(4))
        for reason in ("no header kind", "allowed_types", "tasks[0].type", "no field body"):
            self.assertIn(reason, reports)

    def test_the_limit_on_types_blocks_nothing(self) -> None:
        self.on_disk("--limits.types", "2")
        for kind in ("a", "b", "c", "a"):
            self.server.client.xadd(self.name, {"body": kind, "kind": kind})
        self.relay(self.source(type_header="kind"))
        self.assertCountEqual(map(payload_of, self.consume(3)), [b"a", b"b", b"a"])  # types have no order
        self.assertIn("limits.types", self.reports(1)[0]["reason"])

    def test_invalid_metadata_blocks_nothing(self) -> None:
        self.on_disk()
        many = {f"h{number}": "" for number in range(2000)}
        cases: list[dict[Any, Any]] = [
            {"": "v"},
            {b"\xff\0": b"\0"},
            {"content-type": b"\xff"},
            {"content-type": "x" * 300},
            many,
        ]
        cases += [{name: value} for name in ("kind", "tenant", "user") for value in (b"\xff", b"\0\n", "x" * 300)]
        for fields in cases:
            self.server.client.xadd(self.name, {"body": "b", **fields})
        relay = self.relay(self.source(type_header="kind", group_header="tenant", fifo=True, key_header="user"))
        relay.await_metric("lag_messages", 0)
        rejected = int(relay.metric("rejected_total") or 0)
        self.reports(rejected)
        self.consume(len(cases) - rejected)
        self.expect_nothing_else()

    def test_a_stream_that_a_restart_lost_is_read_again(self) -> None:
        """dapr components-contrib #3219, redpanda-connect #2116."""
        self.on_disk()
        relay = self.relay(self.source())
        self.send(*numbers(3))
        self.expect(*numbers(3))
        self.server.kill()
        shutil.rmtree(self.server.directory / "appendonlydir")
        self.server.start()
        self.expect_nothing_else()
        relay.await_log("recreated or restored, so entries may be missing")

    def test_start_latest_applies_once(self) -> None:
        self.on_disk()
        self.send(b"old")
        relay = self.relay(self.source({"start": "latest"}))
        relay.await_ready()
        relay.stop()
        self.send(b"new")
        relay.start()
        self.expect(b"new")
        self.assertEqual(relay.metric("gaps_total"), 0)

    def test_only_unread_entries_count_as_a_gap(self) -> None:
        self.on_disk()
        relay = self.relay(self.source())
        self.expect_nothing_else()
        self.server.client.xtrim(self.name, 0, approximate=False)
        self.expect_nothing_else()
        self.assertEqual(relay.metric("gaps_total"), 0)
        relay.stop()
        self.send(*numbers(10))
        self.server.client.xtrim(self.name, 3, approximate=False)
        relay.start()
        self.expect(*numbers(7, 10))
        relay.await_log("deleted before they were relayed source=s entries=7")
        self.assertEqual(relay.metric("gaps_total"), 1)

    def test_a_recreated_stream_stops_the_source_if_it_reuses_ids(self) -> None:
        self.on_disk()
        self.server.client.xadd(self.name, {"body": "old"}, id="2-0")
        relay = self.relay(self.source())
        self.expect(b"old")
        transaction = self.server.client.pipeline().delete(self.name)
        for number in range(1, 4):
            transaction.xadd(self.name, {"body": number}, id=f"{number}-0")
        transaction.execute()
        relay.await_log("source is down .*was recreated")
        self.reset()
        self.expect(*numbers(1, 4))
        self.server.client.delete(self.name)
        self.expect_nothing_else()


class List(source_case.CursorSourceCase):
    server: Redis
    kind = "redis"

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Redis(cls.enterClassContext(ExitStack()))

    def location(self) -> Json:
        return {"url": self.server.url, "list": self.name}

    def send(self, *bodies: bytes) -> None:
        self.server.client.rpush(self.name, *bodies)

    def test_guide(self) -> None:
        self.on_disk()
        self.server.client.lpush("thumbnails", *numbers(3))
        self.run_example("Redis lists", {"redis://redis.example": self.server.url})
        self.expect(*numbers(3), queue="images")

    @slow
    def test_a_full_redis_is_drained_and_keeps_rejected_items(self) -> None:
        self.on_disk()
        client, large = self.server.client, b"x" * (120 << 20)
        self.send(b"before", large, b"after")
        client.config_set("maxmemory", 1)
        self.addCleanup(client.config_set, "maxmemory", 0)
        relay = self.relay(self.source())
        self.expect(b"before", b"after")
        until(lambda: client.keys(f"{self.name}*") == [f"{self.name}:rejects".encode()])
        self.assertTrue(client.lpop(f"{self.name}:rejects", 2) == [large])
        self.assertLess(relay.peak_mib(), 100)

    def test_a_key_of_another_type_is_left_alone(self) -> None:
        self.on_disk()
        self.server.client.set(self.name, "text")
        self.relay(self.source()).await_log("source is down .*WRONGTYPE.*check redis.stream or redis.list")
        self.assertEqual(self.server.client.getdel(self.name), b"text")
        self.expect_nothing_else()


if __name__ == "__main__":
    main()
