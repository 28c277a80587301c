#!/usr/bin/python3
"""The outbox on each database. The arguments select the classes."""

import json
import socket
from contextlib import ExitStack, closing
from urllib.parse import urlsplit

from databases import UUID, MariaDb, Mysql, Postgres
from harness.tiers import main
from harness.waiting import LIMIT, until
from outbox_case import OutboxCase, numbers
from relay_case import payload_of


class AnyDatabase:
    def setUp(self) -> None:
        super().setUp()
        self.with_clock()

    def test_committed_rows_become_tasks_in_order_and_rolled_back_rows_do_not(self) -> None:
        relay = self.relay(self.db.source())
        with closing(self.db.connect()) as connection:
            self.db.insert(connection, b"rolled back")
            connection.rollback()
        self.db.commit(*numbers(1100), uid="u" * 64)  # more keys than a cursor can store
        self.assert_relayed(*numbers(1100))
        self.assertEqual(relay.metric("enqueued_total", source="shop"), 1100)

    def test_columns_arrive_unchanged(self) -> None:
        """Brighter #2316: an outbox could not read a NULL body."""
        uid = "'); DROP TABLE x; -- \\ é"
        options = {"contentType": "", "headers": {"h": "é'😀"}, "tags": ["mine"], "group": "g"}
        self.db.commit(bytes(range(256)), uid=uid, options=json.dumps(options, ensure_ascii=False))
        self.db.commit(None, b"")
        self.db.run("""INSERT INTO penstock_outbox (queue, type, payload) VALUES ('q', 't', '{"b": 1.10, "a": 2}')""")
        self.relay(self.db.source())
        null, empty, binary, plain = sorted(self.consume(4), key=payload_of)
        self.assertEqual([payload_of(spec) for spec in (null, empty, binary)], [b"", b"", bytes(range(256))])
        self.assertEqual((binary["tags"], binary["headers"], binary["group"]), (["mine", uid], {"h": "é'😀"}, "g"))
        self.assertNotEqual(binary.get("contentType"), "application/json")
        self.assertEqual((payload_of(plain), plain["contentType"]), (b'{"b": 1.10, "a": 2}', "application/json"))
        self.assertNotEqual(null["tags"], empty["tags"])
        self.assertRegex(plain["tags"][0], UUID)
        self.db.await_pending()

    def test_invalid_rows_keep_their_errors_and_the_rest_continue(self) -> None:
        """maxwell #1122: one oversized row stopped all others."""
        self.db.commit(b"first", b"x" * ((1 << 20) + 1), b"x" * 1_200_000)
        self.db.commit(b"repaired", queue="it's \\ é")
        self.db.commit(b"", type="")
        for options in ("{", '{"priority": "hunter2"}', '{"queue": "other"}', '{"cache": {"ttl": "1s"}}'):
            self.db.commit(b"", options=options)
        self.db.commit(b"last")
        relay = self.relay(self.db.source(max_row_size="1100KiB"))
        self.assert_relayed(b"first", b"last")
        causes = ["task.payload", "max_row_size", "queue", "task.type", "options", "priority", "columns", "cache"]
        for cause, error in zip(causes, self.db.errors(), strict=True):
            self.assertIn(cause, error)
        relay.await_metric("rejected_total", len(causes))
        self.db.run("UPDATE penstock_outbox SET queue = 'q', error = NULL WHERE queue <> 'q'")
        self.assert_relayed(b"repaired")
        self.assertNotIn("hunter2", relay.log)

    def test_crash_between_enqueue_and_delete_then_a_month_of_downtime(self) -> None:
        self.db.run(self.db.block_deletes)
        self.db.commit(b"once")
        relay = self.relay(self.db.source())
        relay.await_log("source is down .*blocked")
        self.assertEqual(self.payloads(1), [b"once"])
        self.b.advance(30 * 86400)
        relay.crash()
        self.db.run(self.db.allow_deletes)
        self.db.commit(b"later")
        self.assert_relayed(b"later")

    def test_reused_id_is_a_new_row(self) -> None:
        self.db.commit(b"old")
        relay = self.relay(self.db.source())
        self.assert_relayed(b"old")
        relay.stop()
        self.db.run(*self.db.truncate.split(";"))
        self.db.commit(b"new")
        self.assertEqual(self.db.run("SELECT id FROM penstock_outbox"), [(1,)])
        relay.start()
        self.assert_relayed(b"new")

    def test_delay_counts_from_the_insert_in_any_time_zone(self) -> None:
        """watermill-sql #53: delayed messages were stuck on a server outside UTC."""
        self.db.commit(b"due", options='{"delay": "1h"}')
        self.db.commit(b"in an hour", options='{"delay": "3h"}')
        self.db.run(self.db.backdate_two_hours)
        self.relay(self.db.source())
        self.assert_relayed(b"due")
        self.b.advance(3600)
        self.assert_relayed(b"in an hour")

    def test_later_rows_of_a_fifo_key_wait_behind_a_rejected_row(self) -> None:
        # The relay rejects the first kind of row, and the client's validation the second.
        for key, invalid in (("a", '"unknown": 1'), ("b", '"priority": 99')):
            self.db.commit(f"{key}1".encode(), options=f'{{"key": "{key}", {invalid}}}')
            self.db.commit(f"{key}2".encode(), options=f'{{"key": "{key}"}}')
        self.db.commit(b"c1", options='{"key": "c"}')
        relay = self.relay(self.db.source())
        self.assertEqual(self.payloads(1), [b"c1"])
        relay.stop()
        self.db.commit(b"a3", options='{"key": "a"}')
        self.db.commit(b"c2", options='{"key": "c"}')
        relay.start()
        self.assertEqual(self.payloads(1), [b"c2"])
        self.db.run("""UPDATE penstock_outbox SET options = '{"key": "a"}', error = NULL WHERE id = 1""")
        self.assertEqual(self.payloads(3), [b"a1", b"a2", b"a3"])
        self.db.run("DELETE FROM penstock_outbox WHERE id = 3")
        self.assert_relayed(b"b2")


class AnyServer(AnyDatabase):
    def test_open_transaction_blocks_nobody_and_is_relayed_late(self) -> None:
        """kamu-cli #1398 and xtdb #2546."""
        relay = self.relay(self.db.source())
        with closing(self.db.connect()) as slow:
            self.db.insert(slow, b"late")
            for _ in range(2):
                self.db.commit(*numbers(50))
                self.assert_relayed(*numbers(50))
            slow.commit()
        self.assert_relayed(b"late")
        self.assertEqual(relay.metric("errors_total"), 0)

    def test_wrong_password_is_not_logged_and_can_be_replaced(self) -> None:
        path = self.file(self.db.url.replace(urlsplit(self.db.url).password, "hunter2"))
        relay = self.relay(self.db.source(url_file=path), log={"level": "trace"})
        relay.await_log("authentication failed|Access denied")
        with open(path, "w") as file:
            file.write(self.db.url)
        relay.await_ready()
        self.assertNotIn("hunter2", relay.log)


class OnSqlite(AnyDatabase, OutboxCase):
    def test_delete_without_effect_does_not_repeat_tasks(self) -> None:
        self.db.run("CREATE TRIGGER ignored BEFORE DELETE ON penstock_outbox BEGIN SELECT raise(IGNORE); END")
        self.db.commit(b"once")
        self.relay(self.db.source()).await_log("still visible after its deletion")
        self.assertEqual(self.count("enqueuedTotal"), 1)


class OnPostgres(AnyServer, OutboxCase):
    DATABASE = Postgres

    def test_relays_share_a_pooled_connection_and_leave_no_settings(self) -> None:
        """river #238."""
        url = self.db.start_pgbouncer(self.enterContext(ExitStack()))
        relays = [self.relay({"name": "shop", "postgres": {"url": url}}) for _ in range(2)]
        for relay in relays:
            relay.await_ready()
        errors = [relay.metric("errors_total") for relay in relays]
        self.db.commit(*numbers(100))
        self.assert_relayed(*numbers(100))
        self.assertEqual([relay.metric("errors_total") for relay in relays], errors)
        with closing(self.db.driver.connect(url)) as connection, connection.cursor() as cursor:
            cursor.execute("SHOW enable_seqscan")
            self.assertEqual(cursor.fetchall(), [("on",)])

    def test_table_in_a_schema_with_reserved_names(self) -> None:
        self.db.run('CREATE SCHEMA "Select"')
        self.db.create("--table", "Select.order")
        self.db.run("""INSERT INTO "Select"."order" (queue, type, payload) VALUES ('q', 't', '1')""")
        self.relay(self.db.source(table="Select.order"))
        self.assertEqual(self.payloads(1), [b"1"])

    def test_read_only_server_is_not_used(self) -> None:
        self.db.commit(b"waits")
        url = self.db.url + "?options=-c%20default_transaction_read_only%3Don"
        self.relay(self.db.source(url=url)).await_log("session is read-only")
        self.assert_empty()


class OnMariaDb(AnyServer, OutboxCase):
    DATABASE = MariaDb

    def test_rows_are_not_enqueued_before_a_commit_has_synced_the_log(self) -> None:
        self.db.run(self.db.block_deletes.replace("DELETE ON penstock_outbox", "UPDATE ON penstock_outbox_source"))
        self.db.commit(b"visible")
        relay = self.relay(self.db.source())
        until(lambda: "blocked" in relay.log or relay.metric("enqueued_total"))
        self.assert_empty()
        self.db.run(self.db.allow_deletes)
        self.assert_relayed(b"visible")

    def test_tls_verifies_the_server(self) -> None:
        self.db.commit(b"private")
        other = self.db.make_certificate("other")
        self.relay(self.db.source(url=f"{self.db.url}?tls_ca={other}")).await_log("source is down .*(TLS|SSL)")
        self.assert_empty()
        url = f"mysql://relay@{self.db.url.partition('@')[2]}?tls_ca={self.db.certificate}"
        self.relay(self.db.source(url=url, password_file=self.file(self.db.password)))
        self.assert_relayed(b"private")

    def test_verify_ca_checks_the_issuer_but_not_the_host_name(self) -> None:
        self.db.commit(b"private")
        url = self.db.url.replace("127.0.0.1", "localhost")
        for query in (f"tls_ca={self.db.certificate}", f"tls=verify_ca&tls_ca={self.db.make_certificate('other')}"):
            self.relay(self.db.source(url=f"{url}?{query}")).await_log("source is down .*(TLS|SSL)")
        self.assert_empty()
        self.relay(self.db.source(url=f"{url}?tls=verify_ca&tls_ca={self.db.certificate}"))
        self.assert_relayed(b"private")

    def test_verify_ca_sends_no_login_to_a_server_without_tls(self) -> None:
        with socket.create_connection(("127.0.0.1", urlsplit(self.db.url).port), LIMIT) as server:
            greeting = bytearray(server.recv(1024))
        greeting[greeting.index(0, 5) + 15] &= ~0x08  # the capability CLIENT_SSL
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(LIMIT)
            url = f"mysql://u:p@127.0.0.1:{listener.getsockname()[1]}/shop?tls=verify_ca&tls_ca={self.db.certificate}"
            relay = self.relay(self.db.source(url=url))
            with listener.accept()[0] as connection:
                connection.sendall(greeting)
                self.assertEqual(connection.recv(1024), b"")
        relay.await_log("SSL is required")

    def test_read_only_server_is_used_after_its_promotion(self) -> None:
        self.db.commit(b"waits")
        self.db.run("SET GLOBAL read_only = 1")
        self.relay(self.db.source()).await_log("connect to the primary")
        self.assert_empty()
        self.db.run("SET GLOBAL read_only = 0")
        self.assert_relayed(b"waits")


class OnMysql(OnMariaDb):
    DATABASE = Mysql


if __name__ == "__main__":
    main()
