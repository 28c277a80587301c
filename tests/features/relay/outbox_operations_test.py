#!/usr/bin/python3
"""The outbox with unusual database settings, and while operators work on the database."""

import os
import signal
from contextlib import closing

from databases import MariaDb, Postgres
from harness.tiers import main, slow
from harness.waiting import until
from outbox_case import OutboxCase, numbers
from relay_case import payload_of


class Operations(OutboxCase):
    def setUp(self) -> None:
        super().setUp()
        self.with_clock()


class OnSqlite(Operations):
    @slow
    def test_long_write_lock_repeats_no_row(self) -> None:
        """solid_queue #385."""
        self.db.commit(b"first")
        relay = self.relay(self.db.source())
        self.assert_relayed(b"first")
        relay.stop()
        self.db.commit(b"second")
        with closing(self.db.connect()) as connection:
            self.db.insert(connection, b"third")
            relay.start()
            relay.await_log("source is down .*database is locked")
            connection.commit()
        self.assert_relayed(b"second", b"third")

    def test_invalid_utf8_is_rejected(self) -> None:
        for column in ("uid", "queue", "type", "options"):
            self.db.commit(b"", **{column: b"\xff"})
        self.db.commit(b"valid")
        self.relay(self.db.source())
        self.assert_relayed(b"valid")
        self.assertEqual([error.split(":")[0] for error in self.db.errors()], ["uid", "queue", "task.type", "options"])


class OnPostgres(Operations):
    DATABASE = Postgres

    def use_new_database(self, name: str, encoding: str = "UTF8") -> None:
        with closing(self.db.connect()) as connection:
            connection.autocommit = True
            connection.cursor().execute(f"CREATE DATABASE {name} TEMPLATE template0 ENCODING '{encoding}'")
        self.addCleanup(setattr, self.db, "url", self.db.url)
        self.db.url = self.db.url.removesuffix("postgres") + name
        self.db.create()

    def assert_encoding_is_handled(self, encoding: str, euro_sign: str) -> None:
        """nextcloud #25041. Byte 81 is not a character in WIN1252 or UTF-8."""
        self.use_new_database(encoding.lower(), encoding)
        self.db.run(
            "INSERT INTO penstock_outbox (uid, queue, type, options) VALUES "
            r"(E'\x81', 'q', 't', NULL), ('a', E'\x81', 't', NULL), ('b', 'q', E'\x81', NULL), "
            r"""('c', 'q', 't', E'{"group": "\x81"}'), """
            f"""(E'{euro_sign}', 'q', 't', E'{{"group": "{euro_sign}"}}')"""
        )
        relay = self.relay(self.db.source())
        until(lambda: relay.metric("enqueued_total") or relay.metric("errors_total"))
        self.assertEqual(relay.metric("errors_total"), 0, relay.log)
        [spec] = self.consume(1)
        self.assertEqual((spec["tags"], spec["group"]), (["€"], "€"))
        self.db.await_pending()
        self.assertEqual([error.split(":")[0] for error in self.db.errors()], ["uid", "queue", "task.type", "options"])

    def test_invalid_text_in_a_database_without_an_encoding(self) -> None:
        self.assert_encoding_is_handled("SQL_ASCII", r"\xe2\x82\xac")

    def test_invalid_text_in_a_legacy_encoding(self) -> None:
        self.assert_encoding_is_handled("WIN1252", r"\x80")

    def test_database_that_starts_after_the_relay(self) -> None:
        """pg-boss #510."""
        self.db.commit(b"waits")
        self.db.control("stop")
        relay = self.relay(self.db.source())
        relay.await_log("source is down .*refused")
        self.db.control("start")
        self.assert_relayed(b"waits")

    @slow
    def test_silent_connection_is_replaced(self) -> None:
        """graphile/worker #185."""
        relay = self.relay(self.db.source(url=self.db.url + "?application_name=silenced"))
        relay.await_ready()
        [(backend,)] = self.db.run("SELECT pid FROM pg_stat_activity WHERE application_name = 'silenced'")
        os.kill(backend, signal.SIGSTOP)
        self.addCleanup(os.kill, backend, signal.SIGCONT)
        relay.await_log("the server does not respond")
        self.db.commit(b"later")
        self.assert_relayed(b"later")

    @slow
    def test_competing_relays_on_a_serializable_database_with_many_queues(self) -> None:
        """MassTransit #5001, #5114 and #6022."""
        self.use_new_database("strict")
        self.db.run("ALTER DATABASE strict SET default_transaction_isolation = serializable")
        relays = [self.relay(self.db.source()) for _ in range(3)]
        for relay in relays:
            relay.await_ready()
        self.db.run(
            "INSERT INTO penstock_outbox (queue, type, payload) "
            "SELECT 'q' || n % 40, 't', (n / 40)::text::bytea FROM generate_series(0, 3999) AS n"
        )
        for queue in range(40):
            self.assert_relayed(*numbers(100), queue=f"q{queue}")
        self.assertEqual([relay.metric("errors_total") for relay in relays], [0, 0, 0])

    def test_two_sources_in_one_relay_feed_one_queue(self) -> None:
        """MassTransit #5125."""
        self.db.run("CREATE SCHEMA billing")
        self.db.create("--table", "billing.penstock_outbox")
        self.db.run("INSERT INTO billing.penstock_outbox (queue, type, payload) VALUES ('q', 't', 'invoice')")
        self.db.commit(b"order")
        self.relay(self.db.source(), self.db.source("billing", table="billing.penstock_outbox"))
        self.assertEqual(sorted(map(payload_of, self.consume(2))), [b"invoice", b"order"])
        self.assert_relayed()

    def test_repeated_migration_waits_for_no_writer(self) -> None:
        """MassTransit #5773."""
        self.relay(self.db.source())
        with closing(self.db.connect()) as connection:
            self.db.insert(connection, b"open")
            self.db.create()
            connection.commit()
        self.assert_relayed(b"open")


@slow
class OnMariaDb(Operations):
    DATABASE = MariaDb

    def set_global(self, variable: str, value: str) -> None:
        self.db.run(f"SET GLOBAL {variable} = {value}")
        self.addCleanup(self.db.run, f"SET GLOBAL {variable} = DEFAULT")

    def test_idle_relay_leaves_a_demoted_server(self) -> None:
        """graphile/worker #449."""
        relay = self.relay(self.db.source())
        relay.await_ready()
        self.set_global("read_only", "1")
        relay.await_log("connect to the primary")

    def test_restrictive_server_settings(self) -> None:
        """gearmand #126."""
        self.db.commit(b"x" * 1_000_000, *numbers(1000))
        self.set_global("max_allowed_packet", "262144")
        self.set_global("sql_mode", "'ANSI,NO_BACKSLASH_ESCAPES,TRADITIONAL'")
        self.set_global("sql_safe_updates", "1")
        self.set_global("autocommit", "0")
        relay = self.relay(self.db.source())
        self.assert_relayed(b"x" * 1_000_000, *numbers(1000))
        self.assertEqual(relay.metric("errors_total"), 0, relay.log)


if __name__ == "__main__":
    main()
