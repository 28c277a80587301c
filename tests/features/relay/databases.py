"""Private database servers on loopback, behind one interface. Each lives until its ExitStack closes."""

import os
import shutil
import signal
import sqlite3
import subprocess
import tempfile
from abc import ABC, abstractmethod
from contextlib import ExitStack, closing, suppress
from importlib import import_module
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

from harness.messages import Json
from harness.ports import reserved_port
from harness.waiting import LIMIT, until
from relay_case import RELAY

SUPPORT = Path(__file__).resolve().parents[2] / "support"
UUID = r"^[0-9a-f]{8}-[0-9a-f]{4}-[147][0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$"


class Database(ABC):
    dialect: str
    driver: Any
    url: str
    placeholder = "%s"
    # Statements that differ between databases.
    truncate: str
    backdate_two_hours: str
    block_deletes: str
    allow_deletes = "DROP TRIGGER blocked"

    def __init__(self, stack: ExitStack) -> None:
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="penstock_database_")))

    @abstractmethod
    def connect(self) -> Any:
        """Returns a DB-API connection without autocommit."""

    @abstractmethod
    def crash(self) -> None:
        """Forces crash recovery with SIGKILL, and waits for it."""

    def source(self, name: str = "shop", url: str = "", **options: Any) -> Json:
        with tempfile.NamedTemporaryFile("w", dir=self.directory, delete=False) as file:
            print(url or self.url, file=file)
        return {"name": name, self.dialect: {"url_file": file.name, **options}}

    def run(self, *statements: str) -> list[Any]:
        """Commits the statements, and returns the rows of the last."""
        with closing(self.connect()) as connection:
            cursor = connection.cursor()
            for statement in statements:
                cursor.execute(statement)
            rows = list(cursor.fetchall()) if cursor.description else []
            connection.commit()
            return rows

    def create(self, *arguments: str) -> None:
        schema = subprocess.check_output([RELAY, "schema", self.dialect, *arguments], text=True)
        self.run(*schema.split(";")[:-1])

    def drop(self) -> None:
        self.run("DROP TABLE IF EXISTS penstock_outbox", "DROP TABLE IF EXISTS penstock_outbox_source")

    def insert(self, connection: Any, *payloads: bytes | None, **columns: Any) -> None:
        columns = {"queue": "q", "type": "t"} | columns
        row = f"({', '.join([self.placeholder] * (len(columns) + 1))})"
        connection.cursor().execute(
            f"INSERT INTO penstock_outbox (payload, {', '.join(columns)}) VALUES {', '.join([row] * len(payloads))}",
            [value for payload in payloads for value in (payload, *columns.values())],
        )

    def commit(self, *payloads: bytes | None, **columns: Any) -> None:
        with closing(self.connect()) as connection:
            self.insert(connection, *payloads, **columns)
            connection.commit()

    def await_pending(self, rows: int = 0) -> None:
        until(lambda: self.run("SELECT count(*) FROM penstock_outbox WHERE error IS NULL") == [(rows,)])

    def errors(self) -> list[str]:
        return [row[0] for row in self.run("SELECT error FROM penstock_outbox WHERE error IS NOT NULL ORDER BY id")]

    def is_up(self) -> bool:
        try:
            return bool(self.run("SELECT 1"))
        except self.driver.OperationalError:
            return False


class Sqlite(Database):
    dialect, driver, placeholder = "sqlite", sqlite3, "?"
    truncate = "DELETE FROM penstock_outbox; DELETE FROM sqlite_sequence"
    backdate_two_hours = "UPDATE penstock_outbox SET created_at = datetime(created_at, '-2 hours')"
    block_deletes = "CREATE TRIGGER blocked BEFORE DELETE ON penstock_outbox BEGIN SELECT raise(ABORT, 'blocked'); END"

    def __init__(self, stack: ExitStack) -> None:
        super().__init__(stack)
        self.path = self.directory / "shop.db"
        self.run("PRAGMA journal_mode = WAL")

    def connect(self) -> Any:
        return sqlite3.connect(self.path, timeout=LIMIT)

    def source(self, name: str = "shop", url: str = "", **options: Any) -> Json:
        return {"name": name, "sqlite": {"path": url or str(self.path), **options}}

    def crash(self) -> None:
        """Kills a writer whose uncommitted row has spilled into the log."""
        script = (
            "import os, sqlite3, sys; db = sqlite3.connect(sys.argv[1], timeout=300);"
            "db.execute(sys.argv[2]); os.kill(os.getpid(), 9)"
        )
        insert = "INSERT INTO penstock_outbox (queue, type, payload) VALUES ('q', 't', zeroblob(3000000))"
        assert subprocess.call(["/usr/bin/python3", "-c", script, self.path, insert]) == -signal.SIGKILL


class Postgres(Database):
    dialect = "postgres"
    truncate = "TRUNCATE penstock_outbox RESTART IDENTITY"
    backdate_two_hours = "UPDATE penstock_outbox SET created_at = created_at - interval '2 hours'"
    block_deletes = (
        "CREATE OR REPLACE FUNCTION blocked() RETURNS trigger AS $$ BEGIN RAISE 'blocked'; END $$ LANGUAGE plpgsql;"
        "CREATE TRIGGER blocked BEFORE DELETE ON penstock_outbox FOR EACH ROW EXECUTE FUNCTION blocked()"
    )
    allow_deletes = "DROP TRIGGER blocked ON penstock_outbox"

    def __init__(self, stack: ExitStack) -> None:
        super().__init__(stack)
        self.driver = import_module("psycopg2")
        stack.callback(self.control, "stop")
        self.url = self.control("start")
        # Defaults that the relay must not depend on.
        self.run(
            "ALTER ROLE postgres SET timezone = 'Asia/Jakarta'", "ALTER ROLE postgres SET synchronous_commit = off"
        )

    def control(self, action: str) -> str:
        return subprocess.check_output([SUPPORT / "postgres", action, self.directory], text=True).strip()

    def connect(self) -> Any:
        return self.driver.connect(self.url, options="-c synchronous_commit=on")

    def crash(self) -> None:
        """When one backend is killed, PostgreSQL aborts all others and recovers from its log."""
        with closing(self.connect()) as victim, closing(self.connect()) as witness:
            os.kill(victim.get_backend_pid(), signal.SIGKILL)
            with suppress(self.driver.Error):
                witness.cursor().execute("SELECT pg_sleep(%s)", [LIMIT])
                raise AssertionError("PostgreSQL did not crash")
        until(self.is_up)

    def start_pgbouncer(self, stack: ExitStack) -> str:
        """Returns the URL of a transaction pooler that shares one server connection among all clients."""
        server, port = urlsplit(self.url), stack.enter_context(reserved_port())
        config = self.directory / "pgbouncer.ini"
        config.write_text(
            f"[databases]\npostgres = host=127.0.0.1 port={server.port} user=postgres password={server.password}\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n"
            "pool_mode = transaction\ndefault_pool_size = 1\n"
        )
        user = ["--user", "postgres"] if os.geteuid() == 0 else []
        process = stack.enter_context(subprocess.Popen(["/usr/sbin/pgbouncer", "--quiet", *user, config]))
        stack.callback(process.kill)
        return f"postgresql://postgres@127.0.0.1:{port}/postgres"


class MariaDb(Database):
    dialect = "mysql"
    truncate = "TRUNCATE penstock_outbox"
    backdate_two_hours = "UPDATE penstock_outbox SET created_at = created_at - INTERVAL 2 HOUR"
    block_deletes = (
        "CREATE TRIGGER blocked BEFORE DELETE ON penstock_outbox FOR EACH ROW "
        "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'blocked'"
    )
    password = "p@ss/w:rd"

    def __init__(self, stack: ExitStack) -> None:
        super().__init__(stack)
        self.driver = import_module("pymysql")
        port = stack.enter_context(reserved_port())
        self.url = f"mysql://relay:{quote(self.password, safe='')}@127.0.0.1:{port}/shop"
        self.certificate = self.make_certificate("server")
        (self.directory / "init.sql").write_text(
            "CREATE DATABASE IF NOT EXISTS shop;\n"
            f"CREATE USER IF NOT EXISTS relay@'127.0.0.1' IDENTIFIED BY '{self.password}';\n"
            "GRANT SELECT, INSERT, UPDATE, DELETE ON shop.* TO relay@'127.0.0.1';\n"
        )
        common = ["--no-defaults", f"--datadir={self.directory}/data", *(["--user=root"] if os.geteuid() == 0 else [])]
        settings = {
            "bind-address": "127.0.0.1",
            "port": port,
            "socket": self.directory / "socket",
            "pid-file": self.directory / "pid",
            "init-file": self.directory / "init.sql",
            "ssl-cert": self.certificate,
            "ssl-key": self.certificate.with_suffix(".key"),
            # Defaults that the relay must not depend on.
            "default-time-zone": "+07:00",
            "transaction-isolation": "READ-UNCOMMITTED",
        }
        self.command = [*self.install(common), "--skip-name-resolve", *(f"--{k}={v}" for k, v in settings.items())]
        self.start()
        stack.callback(self.kill)

    def install(self, options: list[str]) -> list[str]:
        """Creates the data directory, and returns the server's command."""
        command = ["mariadb-install-db", *options, "--auth-root-authentication-method=normal", "--skip-test-db"]
        subprocess.check_output([*command, "--skip-name-resolve"])
        return [shutil.which("mariadbd") or "/usr/sbin/mariadbd", *options]

    def make_certificate(self, name: str) -> Path:
        path = self.directory / f"{name}.pem"
        command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=127.0.0.1"]
        command += ["-addext", "subjectAltName=IP:127.0.0.1"]
        subprocess.run([*command, "-out", path, "-keyout", path.with_suffix(".key")], check=True, capture_output=True)
        return path

    def start(self) -> None:
        with (self.directory / "log").open("w") as log:
            self.process = subprocess.Popen(self.command, stdout=log, stderr=log)
        until(lambda: self.process.poll() is not None or self.is_up())
        assert self.process.returncode is None, (self.directory / "log").read_text()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def connect(self) -> Any:
        return self.driver.connect(
            unix_socket=str(self.directory / "socket"),
            user="root",
            database="shop",
            binary_prefix=True,
            init_command="SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
        )

    def crash(self) -> None:
        self.kill()
        self.start()


class Mysql(MariaDb):
    def install(self, options: list[str]) -> list[str]:
        programs = subprocess.check_output([SUPPORT / "conda_env", "mysql", "mysql-server=9.6"], text=True).strip()
        subprocess.check_output([f"{programs}/mysqld", *options, "--initialize-insecure"])
        return [f"{programs}/mysqld", *options, "--loose-mysqlx=OFF"]
