#!/usr/bin/python3
"""An outbox that is blind or contested, or whose broker or database was restored. The arguments select the classes."""

import json
import shutil
import signal
import sqlite3
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path
from urllib.parse import urlsplit

from databases import MariaDb, Mysql, Postgres
from harness.messages import Json
from harness.paths import BIN
from harness.tiers import main, slow
from harness.waiting import until
from outbox_case import OutboxCase, numbers
from relay_case import Relay
from sources.slow_link import slow_link

SOURCE = "penstock_outbox_source"


class AnyDatabase:
    def setUp(self) -> None:
        super().setUp()
        self.backups = self.directory()
        self.on_disk("--backup.dir", str(self.backups))

    def health(self) -> Json:
        return self.call("ListSources", name="shop").get("sources", [{}])[0]

    def await_state(self, state: str) -> None:
        until(lambda: self.health().get("state") == f"SOURCE_STATE_{state}")

    def assert_one_gap(self, relay: Relay, pattern: str) -> None:
        """The gap is reported without new rows, and relaying continues."""
        until(lambda: self.health().get("gaps"))
        self.pass_rows(b"after the gap")
        [gap] = self.health()["gaps"]
        self.assertRegex(gap["message"], pattern)
        self.assertEqual(relay.metric("gaps_total"), 1)

    def pass_rows(self, *payloads: bytes, queue: str = "q") -> None:
        self.db.commit(*payloads, queue=queue)
        self.assert_relayed(*payloads, queue=queue)

    def working_relay(self, **options: str) -> Relay:
        relay = self.relay(self.db.source(**options))
        self.pass_rows(b"first")
        return relay

    def restore_broker(self) -> None:
        self.b.stop(signal.SIGKILL)
        data = self.b.folder / "data"
        shutil.rmtree(data)
        command = [BIN / "penstock-broker", "--data-dir", data, "--restore", self.backups / "default"]
        subprocess.run(command, check=True, capture_output=True)
        self.b.start()

    def save_database(self) -> None:
        self.db.run("DROP TABLE IF EXISTS saved", f"CREATE TABLE saved AS SELECT * FROM {SOURCE}")

    def restore_database(self) -> None:
        self.db.run(f"DELETE FROM {SOURCE}", f"INSERT INTO {SOURCE} SELECT * FROM saved")

    def use_released_schema(self) -> None:
        self.db.run(*(f"ALTER TABLE {SOURCE} DROP COLUMN {column}" for column in ("owner", "batches", "progress")))
        self.db.run(f"INSERT INTO {SOURCE} (id, name, uid) VALUES (1, 'shop', 'released')")

    def test_second_installation_takes_no_row_until_it_takes_over(self) -> None:
        first = self.working_relay()
        first.stop()
        self.db.commit(*numbers(50))
        staging = self.broker()
        second = self.relay(self.db.source(), broker=f"127.0.0.1:{staging.grpc_port}")
        takeover = second.await_log("another Penstock installation.* run: (UPDATE .*);")[1].replace("\\", "")
        first.start()
        self.assert_relayed(*numbers(50))
        self.assertEqual((second.metric("enqueued_total"), second.metric("up")), (0, 0))
        self.db.run(takeover)
        self.db.commit(b"moved")
        self.await_state("CONTESTED")
        second.await_metric("enqueued_total", 1)
        self.assertEqual(second.metric("gaps_total"), 0)
        self.assert_empty()

    def test_restored_broker_has_a_gap(self) -> None:
        relay = self.working_relay()
        self.cli("backup", "create")
        self.pass_rows(*numbers(30))
        self.pass_rows(b"1", b"2", queue="new/queue")
        relay.stop(signal.SIGKILL)
        self.restore_broker()
        relay.start()
        self.assert_one_gap(relay, "at least 32 relayed rows.* 2 of queue new/queue.* 30 of queue q, relayed after 2")

    def test_restored_database_has_a_gap(self) -> None:
        relay = self.working_relay()
        self.save_database()
        self.pass_rows(b"its transaction is lost", queue="other")
        relay.stop()
        self.restore_database()
        relay.start()
        self.assert_one_gap(relay, "the database went back")

    @slow
    def test_new_rows_do_not_hide_restores_from_a_running_relay(self) -> None:
        relay = self.working_relay()
        self.save_database()
        self.pass_rows(b"its transaction is lost")
        self.restore_database()
        self.pass_rows(*numbers(10))
        self.assert_one_gap(relay, "the database went back")
        self.cli("backup", "create")
        self.pass_rows(b"its task is lost")
        self.restore_broker()
        self.pass_rows(*numbers(10))
        relay.await_log("at least 1 relayed rows")
        self.assertEqual(relay.metric("gaps_total"), 2)

    def test_released_table_is_upgraded_and_keeps_its_identity(self) -> None:
        self.use_released_schema()
        self.working_relay(url=self.owner_url())
        self.assertEqual(self.db.run(f"SELECT name, uid, length(owner) FROM {SOURCE}"), [("shop", "released", 24)])

    def owner_url(self) -> str:
        return ""


class AnyServer(AnyDatabase):
    @slow
    def test_released_grants_relay_with_a_warning_that_names_the_migration(self) -> None:
        self.use_released_schema()
        relay = self.working_relay(url=self.restricted_url())
        until(lambda: "ALTER TABLE" in self.health().get("message", ""))
        migration = self.health()["message"].partition("run: ")[2]
        self.assertEqual(relay.metric("errors_total"), 0)
        self.cli("backup", "create")
        self.pass_rows(b"lost")
        self.restore_broker()
        self.assert_one_gap(relay, "at least 1 relayed rows")
        self.db.run(migration)
        until(lambda: self.db.run(f"SELECT length(owner) FROM {SOURCE}") == [(24,)])
        until(lambda: "message" not in self.health())

    @slow
    def test_idle_relay_follows_new_connections_to_another_server(self) -> None:
        other = self.DATABASE(self.enterContext(ExitStack()))
        other.create()
        other.commit(b"on the new primary")
        path = self.file(self.db.url)
        self.relay(self.db.source(url_file=path)).await_ready()
        Path(path).write_text(other.url)
        self.assertEqual(self.payloads(1), [b"on the new primary"])

    @slow
    def test_two_relays_with_640_queues_and_20_ms_round_trips(self) -> None:
        port = urlsplit(self.db.url).port
        url = self.db.url.replace(f":{port}/", f":{self.enterContext(slow_link(port, round_trip=0.02))}/")
        broker = f"127.0.0.1:{self.enterContext(slow_link(self.b.grpc_port, round_trip=0.02))}"
        relays = [self.relay(self.db.source(url=url), broker=broker) for _ in range(2)]
        rows = ", ".join(f"('q{number % 640}', 't')" for number in range(3200))
        self.db.run(f"INSERT INTO penstock_outbox (queue, type) VALUES {rows}")
        self.db.await_pending()
        self.pass_rows(b"last")
        cursors = self.call("ListCursors", pageSize=1000)["cursors"]
        self.assertEqual(sorted(int(cursor["taskCount"]) for cursor in cursors), [1] + [5] * 640)
        self.assertEqual([relay.metric("gaps_total") for relay in relays], [0, 0])
        until(lambda: len(json.loads(self.db.run(f"SELECT progress FROM {SOURCE}")[0][0])) <= 100)


class OnSqlite(AnyDatabase, OutboxCase):
    def test_changed_symbolic_link_is_followed(self) -> None:
        directory = self.directory()
        self.db.run(f"VACUUM INTO '{directory}/old.db'")
        self.db.commit(b"in the new file")
        (directory / "current").symlink_to("old.db")
        (directory / "next").symlink_to(self.db.path)
        self.relay(self.db.source(url=f"{directory}/current")).await_ready()
        (directory / "next").replace(directory / "current")
        self.assert_relayed(b"in the new file")

    def test_deleted_write_ahead_log_is_reopened(self) -> None:
        relay = self.working_relay()
        self.db.run("PRAGMA wal_checkpoint(TRUNCATE)")
        for suffix in ("-shm", "-wal"):
            Path(f"{self.db.path}{suffix}").unlink()
        relay.await_log("moved, replaced or deleted")
        self.pass_rows(b"in the new log")

    def test_restore_of_the_last_batch_does_not_repeat_it(self) -> None:
        self.working_relay().stop()
        self.db.commit(b"once")
        with closing(self.db.connect()) as live, closing(sqlite3.connect(":memory:")) as backup:
            live.backup(backup)
            relay = self.relay(self.db.source())
            self.assert_relayed(b"once")
            backup.backup(live)
        self.assert_one_gap(relay, "the database went back")

    def test_seek_is_rejected_and_repeats_no_row(self) -> None:
        self.working_relay()
        self.call("SeekCursor", queue="q", name="shop", target={"earliest": True})

        def seek() -> Json:
            return self.call("GetCursor", queue="q", name="shop")["cursor"]["seek"]

        until(lambda: "pending" not in seek())
        self.assertIn("an outbox has no position", seek()["error"])
        self.pass_rows(b"second")
        self.assertNotIn("gaps", self.health())


class OnPostgres(AnyServer, OutboxCase):
    DATABASE = Postgres

    def restricted_url(self) -> str:
        self.db.run(
            "DROP ROLE IF EXISTS relay",
            f"CREATE ROLE relay LOGIN PASSWORD '{urlsplit(self.db.url).password}'",
            "GRANT SELECT, UPDATE, DELETE ON penstock_outbox TO relay",
            f"GRANT SELECT, INSERT, UPDATE ON {SOURCE} TO relay",
        )
        return self.db.url.replace("//postgres:", "//relay:")

    def administer(self, statement: str) -> None:
        with closing(self.db.driver.connect(self.db.url, options="-c default_transaction_read_only=off")) as connection:
            connection.autocommit = True
            connection.cursor().execute(statement)
            connection.cursor().execute("SELECT pg_reload_conf()")

    def assert_blind_while_read_only(self, scope: str) -> None:
        self.working_relay()
        self.administer(f"ALTER {scope} SET default_transaction_read_only = on")
        try:
            self.await_state("BLIND")
        finally:
            self.administer(f"ALTER {scope} RESET default_transaction_read_only")
            until(lambda: self.db.run("SHOW transaction_read_only") == [("off",)])
        self.pass_rows(b"promoted")

    def test_idle_relay_leaves_a_demoted_server(self) -> None:
        self.assert_blind_while_read_only("SYSTEM")

    @slow
    def test_idle_relay_leaves_a_database_that_is_read_only_for_new_sessions(self) -> None:
        self.assert_blind_while_read_only("DATABASE postgres")

    def test_row_level_security_is_blind_unless_a_policy_shows_every_row(self) -> None:
        self.working_relay(url=self.restricted_url())
        self.db.run(
            "ALTER TABLE penstock_outbox ENABLE ROW LEVEL SECURITY",
            "CREATE POLICY others ON penstock_outbox TO postgres USING (true)",
            "CREATE POLICY tenant ON penstock_outbox USING (queue = 'visible')",
        )
        self.await_state("BLIND")
        self.pass_rows(b"still relayed", queue="visible")
        self.db.commit(b"hidden")
        self.db.run("CREATE POLICY relay ON penstock_outbox TO relay USING (true)")
        self.assert_relayed(b"hidden")
        self.await_state("UP")
        self.db.run("CREATE POLICY narrow ON penstock_outbox AS RESTRICTIVE USING (queue = 'visible')")
        self.await_state("BLIND")

    def test_source_table_without_the_update_permission(self) -> None:
        url = self.restricted_url()
        self.db.run(f"REVOKE UPDATE ON {SOURCE} FROM relay")
        self.working_relay(url=url).await_log("allow the relay to UPDATE")

    def test_published_table_is_not_altered(self) -> None:
        self.use_released_schema()
        self.db.run(f"CREATE PUBLICATION replica FOR TABLE {SOURCE}")
        self.working_relay().await_log("subscribers need the columns first")
        self.assertEqual(self.db.run(f"SELECT * FROM {SOURCE}"), [(1, "shop", "released")])


class OnMariaDb(AnyServer, OutboxCase):
    DATABASE = MariaDb

    def owner_url(self) -> str:
        return f"mysql://root@localhost/shop?socket={self.db.directory}/socket"

    def restricted_url(self) -> str:
        return self.db.url


class OnMysql(OnMariaDb):
    DATABASE = Mysql


if __name__ == "__main__":
    main()
