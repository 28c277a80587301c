#!/usr/bin/python3
"""Tasks from `enqueue_in` of every library, through real drivers, databases and the relay."""

import os
import subprocess
import tempfile
import unittest
from contextlib import ExitStack
from pathlib import Path
from typing import TypeVar
from urllib.parse import urlsplit

from databases import UUID, Database, MariaDb, Postgres, Sqlite
from harness.paths import BIN
from relay_case import RelayCase, payload_of

PRODUCERS = Path(__file__).resolve().with_name("producers")
D = TypeVar("D", bound=Database)


class Libraries(RelayCase):
    built: Path

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.built = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="penstock_producers_")))
        subprocess.run([PRODUCERS / "build_producers", cls.built], check=True)

    def relayed(self, kind: type[D]) -> D:
        self.on_disk()
        database = kind(self.enterContext(ExitStack()))
        database.create()
        self.relay(database.source())
        return database

    def produce(self, database: Database, language: str, driver: str, url: str) -> None:
        commands: dict[str, list[str | Path]] = {
            "python": [PRODUCERS.parents[3] / "client/python/build/env/bin/python", PRODUCERS / "producer.py"],
            "typescript": ["node", self.built / "producer.cjs"],
            "go": [self.built / "producer"],
        }
        environment = os.environ | {"PYTHONPATH": str(self.built / "python"), "PENSTOCK_ENDPOINT": self.endpoint}
        with self.subTest(language=language, driver=driver, url=url):
            uid = subprocess.check_output([*commands[language], driver, url], env=environment, text=True).strip()
            self.assertRegex(uid, UUID)
            database.await_pending()
            self.assertEqual(database.errors(), [])
            [spec] = self.consume(1)
            self.assertEqual((payload_of(spec), spec["contentType"]), (bytes(range(256)), "application/octet-stream"))
            self.assertEqual((spec["group"], spec["headers"]["note"]), ("é😀'\\", "\0"))
            self.assertEqual((spec["tags"], spec["priority"]), ([uid], 0))
            self.assert_empty()

    def produce_many_in_go(self, database: Database, driver: str, url: str) -> None:
        count = 1002  # two statements
        with self.subTest(driver=driver, url=url):
            environment = os.environ | {"PENSTOCK_ENDPOINT": self.endpoint}
            command = [str(self.built / "producer"), driver, url, str(count)]
            uids = subprocess.check_output(command, env=environment, text=True).split()
            database.await_pending()
            self.assertEqual(database.errors(), [])
            specs = self.consume(count)
            self.assertEqual(
                [(payload_of(spec), spec["tags"]) for spec in specs], [(b"%d" % i, [uid]) for i, uid in enumerate(uids)]
            )
            self.assertEqual([file["name"] for file in specs[-1]["files"]], ["é.txt"])
            self.assert_empty()

    def test_postgres(self) -> None:
        db = self.relayed(Postgres)
        for driver, module in [
            ("dbapi", "psycopg"),
            ("dbapi", "psycopg2"),
            ("session", "psycopg"),
            ("async-session", "asyncpg"),
        ]:
            self.produce(db, "python", driver, db.url.replace(":", f"+{module}:", 1))
        for language, driver in [("python", "asyncpg"), ("typescript", "pg"), ("go", "pgx"), ("go", "pgx-native")]:
            self.produce(db, language, driver, db.url)
        for driver in ("pgx", "pgx-native"):
            self.produce_many_in_go(db, driver, db.url)

    def test_pgx_without_prepared_statements(self) -> None:
        """river #629 and #1153."""
        db = self.relayed(Postgres)
        for mode in ("exec", "simple_protocol"):
            self.produce(db, "go", "pgx-native", f"{db.url}?default_query_exec_mode={mode}")
            self.produce_many_in_go(db, "pgx-native", f"{db.url}?default_query_exec_mode={mode}")

    def test_mariadb_through_connections_without_emoji(self) -> None:
        """jobrunr #436."""
        db = self.relayed(MariaDb)
        for driver in ("dbapi", "session"):
            self.produce(db, "python", driver, db.url.replace(":", "+pymysql:", 1) + "?charset=utf8")
        self.produce(db, "typescript", "mysql2/promise", db.url + "?charset=utf8_general_ci")
        dsn = f"relay:{db.password}@tcp(127.0.0.1:{urlsplit(db.url).port})/shop?charset=utf8"
        self.produce(db, "go", "mysql", dsn)
        self.produce_many_in_go(db, "mysql", dsn)

    def test_sqlite_and_the_cpp_example(self) -> None:
        db = self.relayed(Sqlite)
        for driver in ("dbapi", "session"):
            self.produce(db, "python", driver, f"sqlite:///{db.path}?timeout=300")
        uid = subprocess.check_output([BIN / "outbox_example", db.path], text=True).strip()
        self.assertRegex(uid, UUID)
        [spec] = self.consume(1, "mail")
        self.assertEqual((payload_of(spec), spec["tags"], spec.get("contentType", "")), (b'{"order":42}', [uid], ""))
        self.assertEqual(db.run("SELECT id FROM orders"), [(42,)])


if __name__ == "__main__":
    unittest.main()
