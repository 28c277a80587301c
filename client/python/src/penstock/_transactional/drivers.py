"""Inserts outbox rows through the application's database driver, without depending on any."""

from __future__ import annotations

import importlib
import itertools
import re
from collections.abc import Iterable, Iterator
from contextlib import closing
from typing import Any

from penstock._transactional.row import OutboxRow
from penstock.errors import InvalidArgument

_TABLE = re.compile(r"([A-Za-z_][A-Za-z0-9_]{0,62}\.)?[A-Za-z_][A-Za-z0-9_]{0,55}")
# Drivers are identified by their top-level package.
_MYSQL = {"MySQLdb", "pymysql"}
_DRIVERS = {"django", "sqlalchemy", "psycopg", "psycopg2", "asyncpg", "sqlite3", *_MYSQL}
_PLACEHOLDERS = {"sqlite3": "?", "asyncpg": "${}"}
# Old versions of SQLite allow 999 parameters. MySQL's packets may be limited to 4 MiB, and escapes double a payload.
_ROWS_MAX = 999 // len(OutboxRow._fields)
_BYTES_MAX = 1 << 20
_NO_SUCH_SAVEPOINT = 1305  # MySQL's ER_SP_DOES_NOT_EXIST


class Writer:
    """The outbox table, as one connection, cursor or session sees it."""

    def __init__(self, tx: Any, table: str) -> None:
        if not isinstance(table, str) or not _TABLE.fullmatch(table):
            rule = "must be [SCHEMA.]NAME, of letters, digits and underscores, with at most 56 in NAME"
            raise InvalidArgument(f"table: {rule}, got {table!r:.80}", field="table")
        base = _driver_class(tx)
        self._tx, self._table = tx, table
        self._driver = base.__module__.partition(".")[0]
        self.is_async = self._driver == "asyncpg" or base.__name__.lower().startswith("async")
        self.django_connection: Any = getattr(tx, "db", tx) if self._driver == "django" else None

    def insert(self, rows: list[OutboxRow]) -> Any:
        """Executes one statement. Returns an awaitable if `is_async`."""
        if self._driver == "sqlalchemy":
            insert = self._sqlalchemy_table().insert()
            if len(rows) == 1:  # SQLAlchemy caches only this form
                return self._tx.execute(insert, rows[0]._asdict())
            return self._tx.execute(insert.values([row._asdict() for row in rows]))
        statement, values = self._statement(len(rows)), tuple(itertools.chain.from_iterable(rows))
        if self._driver == "asyncpg":
            return self._tx.execute(statement, *values)
        if hasattr(self._tx, "execute"):
            return self._tx.execute(statement, values)
        with closing(self._tx.cursor()) as cursor:
            return cursor.execute(statement, values)

    def autocommits(self) -> bool:
        """Whether the driver shows that an insert would be committed on its own."""
        if (database := self.django_connection) is not None:
            enabled = database.settings_dict["AUTOCOMMIT"] if database.connection is None else database.autocommit
            return bool(enabled and not database.in_atomic_block)
        if self._driver == "sqlalchemy":
            return _sqlalchemy_autocommits(self._tx)
        return _autocommits(getattr(self._tx, "connection", self._tx))

    async def autocommits_async(self) -> bool:
        if self._driver != "sqlalchemy":
            return self.autocommits()
        tx = self._tx if hasattr(self._tx, "run_sync") else self._tx()  # a scoped session
        return bool(await tx.run_sync(_sqlalchemy_autocommits))

    def _statement(self, rows: int) -> str:
        quote = "`" if self._driver in _MYSQL or getattr(self.django_connection, "vendor", "") == "mysql" else '"'
        table = ".".join(f"{quote}{part}{quote}" for part in self._table.split("."))
        placeholders = map(_PLACEHOLDERS.get(self._driver, "%s").format, itertools.count(1))
        values = ", ".join(
            f"({', '.join(itertools.islice(placeholders, len(OutboxRow._fields)))})" for _ in range(rows)
        )
        return f"INSERT INTO {table} (uid, queue, type, payload, options) VALUES {values}"

    def _sqlalchemy_table(self) -> Any:
        sql = importlib.import_module("sqlalchemy")
        schema, _, name = self._table.rpartition(".")
        columns = [
            sql.column(field, sql.LargeBinary if field == "payload" else sql.Text) for field in OutboxRow._fields
        ]
        return sql.table(name, *columns, schema=schema or None)


def split_rows(rows: Iterable[OutboxRow]) -> Iterator[list[OutboxRow]]:
    """Yields the rows of each statement."""
    chunk: list[OutboxRow] = []
    size = 0
    for row in rows:
        row_size = sum(map(len, row))
        if chunk and (len(chunk) == _ROWS_MAX or size + row_size > _BYTES_MAX):
            yield chunk
            chunk, size = [], 0
        chunk.append(row)
        size += row_size
    if chunk:
        yield chunk


def _autocommits(connection: Any) -> bool:
    if hasattr(connection, "is_in_transaction"):  # asyncpg
        return not connection.is_in_transaction()
    if hasattr(connection, "in_transaction"):  # sqlite3, which also has `autocommit`, or MySQL Connector
        begins = getattr(connection, "isolation_level", "") is not None
        return not connection.in_transaction and (not begins or getattr(connection, "autocommit", None) is True)
    if any(base.__module__.startswith("MySQLdb.") for base in connection.__class__.__mro__):
        return bool(connection.get_autocommit()) and not _keeps_savepoint(connection)
    if hasattr(connection, "server_status"):  # PyMySQL, whose lowest bit is SERVER_STATUS_IN_TRANS
        return bool(connection.get_autocommit()) and not connection.server_status & 1
    if getattr(connection, "autocommit", None) is not True or not _is_idle(connection):
        return False
    if hasattr(connection, "get_transaction_status"):  # psycopg2, whose `with` block begins at its first statement
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1")
    return _is_idle(connection)


def _keeps_savepoint(connection: Any) -> bool:
    """Whether a transaction is open. mysqlclient hides the server's status, and MySQL has no variable for it."""
    with closing(connection.cursor()) as cursor:
        cursor.execute("SAVEPOINT penstock_probe")
        try:
            cursor.execute("RELEASE SAVEPOINT penstock_probe")
        except connection.OperationalError as error:
            if error.args[0] != _NO_SUCH_SAVEPOINT:
                raise
            return False
    return True


def _is_idle(connection: Any) -> bool:
    return getattr(getattr(connection, "info", None), "transaction_status", None) == 0  # libpq's PQTRANS_IDLE


def _sqlalchemy_autocommits(tx: Any) -> bool:
    if hasattr(tx, "get_bind"):  # a session
        if tx.bind is None:
            return False
        tx = tx.connection()
    if not tx.in_transaction():
        tx.begin()  # as the insert would; a listener may send BEGIN
    # The adapter of asyncpg has its own setting, and begins at the first statement.
    if getattr(tx.connection.dbapi_connection, "autocommit", None) is False:
        return False
    return _autocommits(tx.connection.driver_connection)


def _driver_class(tx: object) -> type:
    # Errors name only the class, because the repr of a connection may contain its password.
    name = type(tx).__name__
    for base in tx.__class__.__mro__:
        if base.__name__.endswith(("Pool", "Engine")):
            raise TypeError(f"{name} would insert outside your transaction; pass its connection or session")
        if base.__module__.partition(".")[0] in _DRIVERS and (hasattr(tx, "execute") or hasattr(tx, "cursor")):
            return base
    raise TypeError(
        f"expected a connection, cursor or session of {', '.join(sorted(_DRIVERS))}, got {name}; "
        "with another driver, insert penstock.outbox_row(task)"
    )
