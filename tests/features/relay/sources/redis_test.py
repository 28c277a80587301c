#!/usr/bin/python3
"""Redis streams and lists as sources."""

import json
import shutil
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import queue_case
import source_case
from harness.broker import b64
from harness.messages import Json
from harness.tiers import main, slow
from harness.waiting import until
from redis_server import Redis, RedisCluster
from relay_case import payload_of
from server import PASSWORD
from source_case import numbers


class Stream(queue_case.QueueCase, source_case.CursorSourceCase):
    server: Redis
    kind = "redis"

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Redis(cls.enterClassContext(ExitStack()))

    def location(self) -> Json:
        return {"url": self.server.url, "stream": self.name, "payload_field": "body"}

    def send(self, *bodies: bytes) -> None:
        pipeline = self.server.client.pipeline(transaction=False)
        for body in bodies:
            pipeline.xadd(self.name, {"body": body})
        pipeline.execute()

    def add(self, *ids: str) -> None:
        """Adds entries whose bodies are their ids."""
        for entry in ids:
            self.server.client.xadd(self.name, {"body": entry}, id=entry)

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

    def test_a_renamed_source_waits_for_a_position(self) -> None:
        self.on_disk()
        old = self.relay(self.source(name="old"))
        self.add("1-1")
        self.expect(b"1-1")
        until(lambda: self.call("ListSources", name="old"))
        old.stop()
        self.relay(self.source())
        self.await_state("DOWN", "source old of queue q has also read")
        self.assertEqual(self.seek(position="(1-1"), "")
        self.expect_nothing_else()

    def test_a_second_source_starts_beside_a_running_one(self) -> None:
        self.on_disk()
        first = self.relay(self.source())
        self.expect_nothing_else()
        first.stop()
        both = self.relay(self.source(), self.source(name="b", queue="b"))
        self.expect(b"last", queue="b")
        self.assertNotIn("has also read", both.log)
        self.relay(self.source(name="c", queue="c"))
        self.expect(b"last", queue="c")

    def test_a_missing_stream_is_logged(self) -> None:
        self.on_disk()
        self.relay(self.source()).await_log(f"waiting for the stream to be created: Redis has no key {self.name}")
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
        relay.await_log("7 entries .* were deleted before they were relayed")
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

    def test_a_lost_tail_is_a_gap_and_repeats_nothing(self) -> None:
        self.on_disk()
        self.send(*numbers(5))
        snapshot = self.server.client.dump(self.name)
        self.send(*numbers(5, 7))
        relay = self.relay(self.source())
        self.expect(*numbers(7))
        self.server.client.restore(self.name, 0, snapshot, replace=True)
        self.await_gap("restored")
        self.expect_nothing_else()
        self.assertNotIn("no longer matches", relay.log)

    def test_after_a_lost_tail_with_explicit_ids_the_advised_seek_skips_nothing(self) -> None:
        self.on_disk()
        self.add("1-0")
        snapshot = self.server.client.dump(self.name)
        self.add("5-0")
        relay = self.relay(self.source())
        self.expect(b"1-0", b"5-0")
        self.server.client.restore(self.name, 0, snapshot, replace=True)
        position = relay.await_log("`penstock source seek s --queue q --position (.*?)`")[1]
        self.add("2-0", "6-0")
        relay.crash()
        relay.await_log("no longer matches")
        self.await_state("BLIND")
        self.assertEqual(self.seek(position=position), "")
        self.expect(b"2-0", b"6-0")
        self.assertEqual(len(self.health()["gaps"]), 1)

    def test_start_latest_notices_a_recreated_stream_before_the_first_entry(self) -> None:
        self.on_disk()
        self.server.client.xadd(self.name, {"body": "old"}, id="1-0")
        relay = self.relay(self.source({"start": "latest"}))
        relay.await_ready()
        relay.stop()
        self.server.client.delete(self.name)
        self.add("1-0", "2-0")
        relay.start()
        self.await_gap("recreated")

    def test_a_restored_broker_gets_the_entries_again(self) -> None:
        self.lose_tasks_in_a_restore(*numbers(3))
        self.expect(*numbers(3))

    def test_seek(self) -> None:
        self.on_disk()
        ids = ["1700000000000-0", "1700000001000-0", "1700000001000-1", "1700000002000-0"]
        bodies = [entry.encode() for entry in ids]
        self.add(*ids)
        self.call("SeekCursor", queue="q", name="s", target={"position": ids[3]})
        self.relay(self.source())
        self.expect(bodies[3])
        targets: list[tuple[Json, int]] = [
            ({"earliest": True}, 0),
            ({"time": "2023-11-14T22:13:21Z"}, 1),
            ({"position": "1700000001000"}, 1),
            ({"position": ids[2]}, 2),
            ({"position": f"({ids[2]}"}, 3),
            ({"position": f"({ids[3]}"}, 4),
            ({"latest": True}, 4),
        ]
        for target, first in targets:
            self.assertEqual(self.seek(**target), "")
            self.expect(*bodies[first:])
        for position in ("x", "-1", "1-", "1-2-3", "("):
            self.assertIn("invalid position", self.seek(position=position))
        self.assertIn("beyond the end", self.seek(position="1700000003000"))
        self.assertIn("future", self.seek(time="2100-01-01T00:00:00Z"))
        self.assertIn("only to Kafka", self.seek(group="g"))
        self.expect_nothing_else()
        self.assertNotIn("gaps", self.health())

        self.server.client.xtrim(self.name, 1, approximate=False)
        self.assertEqual(self.seek(position=ids[1]), "")
        self.expect(b"last")
        self.await_gap("trimmed")

    def test_a_rejected_initial_seek_does_not_start_the_source(self) -> None:
        self.on_disk()
        self.add("1-0", "2-0")
        self.call("SeekCursor", queue="q", name="s", target={"position": "typo"})
        self.relay(self.source())
        self.await_state("DOWN", "initial seek was rejected")
        self.assertEqual(self.seek(position="2-0"), "")
        self.expect(b"2-0")

    @slow
    def test_a_seek_far_back_is_no_gap(self) -> None:
        self.on_disk()
        self.add("1-0")
        self.send(*[b"x" * 200_000] * 50)
        relay = self.relay(self.source({"start": "latest"}))
        relay.await_ready()
        self.assertEqual(self.seek(position="(1-0"), "")
        relay.await_metric("enqueued_total", 50)
        relay.await_metric("lag_messages", 0)
        self.assertNotIn("gaps", self.health())

    def test_a_disconnected_replica_is_blind(self) -> None:
        self.on_disk()
        stack = self.enterContext(ExitStack())
        self.server, replica = Redis(stack), Redis(stack)
        self.send(b"first")
        replica.follow(self.server)
        url = replica.url.replace("//", "//relay@")
        self.relay(self.source({"url": url, "password_file": self.file(PASSWORD)}))
        self.expect(b"first")
        self.await_state("UP", "grant +info")
        replica.client.execute_command("ACL", "SETUSER", "relay", "+info")
        self.server.kill()
        self.await_state("BLIND", "disconnected from its primary")

    @slow
    def test_an_idle_source_follows_its_url_to_another_server(self) -> None:
        self.on_disk()
        url = self.file(self.server.url)
        self.relay(self.source({"url": "", "url_file": url})).await_ready()
        self.server = Redis(self.enterContext(ExitStack()))
        Path(url).write_text(self.server.url)
        self.expect_nothing_else()


class List(queue_case.ConsumingCase, source_case.CursorSourceCase):
    server: Redis
    kind = "redis"

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = Redis(cls.enterClassContext(ExitStack()))

    def location(self) -> Json:
        return {"url": self.server.url, "list": self.name}

    def send(self, *bodies: bytes) -> None:
        self.server.client.rpush(self.name, *bodies)

    def delete_claim(self) -> None:
        self.server.client.delete(f"{self.name}:penstock-owner")

    def await_removed(self) -> None:
        until(lambda: not self.server.client.exists(f"{self.name}:inflight:s"))

    def test_a_reset_does_not_repeat_the_items_in_flight(self) -> None:
        self.on_disk()
        self.configure("q", maxWaiting=1)
        self.send(*numbers(3))
        self.relay(self.source()).await_log("queue q is full")
        self.reset()
        self.expect(*numbers(3))
        self.expect_nothing_else()

    def test_a_rename_reports_the_items_in_flight(self) -> None:
        self.on_disk()
        self.configure("q", maxWaiting=1)
        self.send(*numbers(3))
        old = self.relay(self.source(name="old"))
        old.await_log("queue q is full")
        old.stop()
        self.delete_claim()
        self.relay(self.source())
        self.await_gap(f"3 items in the Redis list {self.name}:inflight:old")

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
        kept = {f"{self.name}:{suffix}".encode() for suffix in ("rejects", "penstock-owner")}
        until(lambda: set(client.keys(f"{self.name}*")) == kept)
        self.assertTrue(client.lpop(f"{self.name}:rejects", 2) == [large])
        self.assertLess(relay.peak_mib(), 100)

    def test_a_key_of_another_type_is_left_alone(self) -> None:
        self.on_disk()
        self.server.client.set(self.name, "text")
        self.relay(self.source()).await_log("source is down .*WRONGTYPE.*check redis.stream or redis.list")
        self.assertEqual(self.server.client.getdel(self.name), b"text")
        self.expect_nothing_else()

    def test_an_unusable_rejects_key_blocks_nothing(self) -> None:
        self.on_disk()
        self.server.client.set(f"{self.name}:rejects", "text")
        self.send(b"too large")
        self.relay(self.source(max_message_size="4B"))
        self.expect_nothing_else()
        self.assertEqual(self.server.client.lrange(f"{self.name}:rejects:s", 0, -1), [b"too large"])

    def test_lost_writes_are_a_gap(self) -> None:
        self.on_disk()
        self.relay(self.source())
        self.expect_nothing_else()
        self.server.client.flushall()
        self.await_gap("Redis has lost writes")
        self.expect_nothing_else()

    @slow
    def test_several_relays_and_a_reset_cause_no_gap(self) -> None:
        self.on_disk()
        self.configure("q")
        for _ in range(3):
            self.relay(self.source()).await_ready()
        self.send(*numbers(10_000))
        until(lambda: self.count("available") == 10_000)
        self.await_removed()
        self.reset()
        self.send(b"last")
        until(lambda: self.count("available") == 10_001)
        self.assertNotIn("gaps", self.health())

    def test_a_demoted_primary_is_blind(self) -> None:
        self.on_disk()
        stack = self.enterContext(ExitStack())
        self.server = Redis(stack)
        self.relay(self.source()).await_ready()
        self.server.follow(Redis(stack))
        self.await_state("BLIND", "replica")
        self.server.client.slaveof()
        self.expect_nothing_else()

    def test_no_access_to_the_owner_key_is_a_warning(self) -> None:
        self.on_disk()
        keys = [f"~{self.name}{suffix}" for suffix in ("", ":inflight:s", ":batch:s")]
        self.server.client.execute_command("ACL", "SETUSER", "few", "on", "nopass", "+eval", "+@read", "+@write", *keys)
        self.relay(self.source({"url": self.server.url.replace("//", "//few@")}))
        self.expect_nothing_else()
        self.await_state("UP", "cannot detect competing readers")

    def check_batch_of_7bab2374(self) -> None:
        self.on_disk()
        self.server.client.rpush(f"{self.name}:inflight:s", *numbers(4))
        self.server.client.hset(f"{self.name}:batch:s", "id", "abc")
        self.call("AdvanceCursor", queue="q", name="s", value=b64(f"Redis list {self.name} in database 0\nabc 2"))
        self.send(b"too large")
        self.relay(self.source(max_message_size="4B"))
        self.expect(*numbers(2, 4))
        self.expect_nothing_else()
        self.await_removed()
        self.assertNotIn("gaps", self.health())

    def test_a_batch_of_an_older_relay_is_completed(self) -> None:
        self.check_batch_of_7bab2374()

    def test_a_cluster_works_with_and_without_a_hash_tag(self) -> None:
        self.server = RedisCluster(self.enterContext(ExitStack()))
        for name, rejects in (("jobs", "{jobs}:rejects"), ("{app}:jobs", "{app}:jobs:rejects")):
            self.name = name
            self.check_batch_of_7bab2374()
            self.assertEqual(self.server.client.lpop(rejects), b"too large")
        self.assert_down(self.source({"list": "a}b"}), "hash tag")


if __name__ == "__main__":
    main()
