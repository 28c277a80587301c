"""The rows that `enqueue_in` writes. tests/features/relay/libraries_test.py has the other drivers and the relay."""

from __future__ import annotations

import asyncio
import base64
import json
import sqlite3
import types
import uuid
from collections.abc import AsyncIterator, Iterator
from contextlib import closing
from datetime import UTC, datetime
from typing import Any

import psycopg
import pytest
from opentelemetry import trace
from psycopg_pool import ConnectionPool

import penstock
from penstock import NewTask, aenqueue_in, enqueue_in
from penstock._transactional.drivers import _autocommits
from penstock.errors import FailedPrecondition, InvalidArgument
from penstock.testing import TestBroker, TestQueue
from services import TIMEOUT, Postgres

COLUMNS = "(uid text, queue text, type text, payload bytea, options text)"
tasks = penstock.Handlers("math")


@tasks.task("double")
def double(tx: int) -> int:
    return 2 * tx


@pytest.fixture
def database() -> Iterator[sqlite3.Connection]:
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.execute(f"CREATE TABLE penstock_outbox {COLUMNS}")
        yield connection


def rows(database: sqlite3.Connection) -> list[penstock.OutboxRow]:
    return [penstock.OutboxRow(*row) for row in database.execute("SELECT * FROM penstock_outbox")]


def test_only_a_commit_leaves_a_row(database: sqlite3.Connection) -> None:
    double.enqueue_in(database, 1)
    database.rollback()
    uid = double.options(delay=60, priority=0).enqueue_in(database.cursor(), tx=2)
    database.commit()
    (row,) = rows(database)
    assert row[:4] == (uid, "math", "double", b'{"tx":2}')
    assert json.loads(row.options).items() >= {"delay": "60s", "priority": 0, "contentType": "application/json"}.items()


@pytest.mark.parametrize(
    "options",
    [
        {"cache": {"ttl": 1}},
        {"tags": ["t"] * 16},
        {"tags": [""]},
        {"key": "é" * 129},
        {"priority": 10},
        {"content_type": "a" * 129},
        {"headers": {"": "a"}},
        {"run_timeout": 31 * 86_400},
        {"start_within": 1, "expire_time": datetime(2100, 1, 1, tzinfo=UTC)},
        {"expire_time": datetime(2100, 1, 1, tzinfo=UTC), "run_time": datetime(2100, 1, 1, tzinfo=UTC)},
        {"headers": {"a": "b" * (1 << 20)}},
        {"worker_labels": {"gpu": "a b"}},
        {"worker_labels": {"": "a"}},
        {"worker_labels": dict.fromkeys("abcdefghi", "a")},
        {"initial_backoff": 31 * 86_400},
        {"max_backoff": 0},
        {"max_backoff": 1, "initial_backoff": 2},
        {"backoff_multiplier": 2, "backoff": "fixed"},
        {"unique_window": 366 * 86_400, "unique_key": "k"},
        {"unique_while_waiting": True, "unique_window": 1, "unique_key": "k"},
    ],
)
def test_an_invalid_task_fails_before_the_insert(database: sqlite3.Connection, options: dict[str, Any]) -> None:
    with pytest.raises(InvalidArgument) as caught:
        enqueue_in(database, NewTask("q", "t", **options))
    assert ([caught.value.field], rows(database)) == (list(options)[:1], [])


def test_options_at_their_limits_are_valid() -> None:
    retries: dict[str, Any] = {"initial_backoff": 0.001, "max_backoff": 0.001, "backoff": "exponential"}
    labels = dict.fromkeys("abcdefgh", "a" * 64)
    row = penstock.outbox_row(NewTask("q", "t", worker_labels=labels, backoff_multiplier=100, **retries))
    assert json.loads(row.options)["workerLabels"] == labels


def test_the_steps_of_a_workflow_are_validated() -> None:
    flow = penstock.Workflow("invalid")
    flow.add(double.options(worker_labels={"gpu": ""}), 3)
    with pytest.raises(InvalidArgument, match="worker_labels: "):
        penstock.outbox_row(flow.build())


@pytest.mark.parametrize("table", ["", 'a"b', "a`b", "a.b.c", "a\n", "a%s", "a" * 57])
def test_a_table_name_is_an_identifier(database: sqlite3.Connection, table: str) -> None:
    with pytest.raises(InvalidArgument, match="table: "):
        enqueue_in(database, double.with_args(1), table=table)


def test_misuse_and_driver_errors_are_raised(database: sqlite3.Connection) -> None:
    with pytest.raises(TypeError, match="outside your transaction"):
        double.enqueue_in(ConnectionPool(open=False), 1)
    with pytest.raises(TypeError, match="got NoneType"):
        double.enqueue_in(None, 1)
    with pytest.raises(TypeError, match="is synchronous"):
        asyncio.run(double.aenqueue_in(database, 1))
    with pytest.raises(sqlite3.OperationalError, match="no such table"):
        enqueue_in(database, double.with_args(1), table="order")


def test_a_row_outside_a_transaction_is_not_inserted(database: sqlite3.Connection) -> None:
    database.isolation_level = None
    with pytest.raises(FailedPrecondition, match="no transaction is open"):
        double.enqueue_in(database.cursor(), 1)
    assert rows(database) == []
    database.execute("BEGIN")
    double.enqueue_in(database, 1)
    assert len(rows(database)) == 1


def test_postgresql_in_autocommit_mode_needs_a_transaction(postgres: Postgres) -> None:
    async def write() -> Any:
        async with await psycopg.AsyncConnection.connect(postgres.url, autocommit=True) as connection:
            await connection.execute(f"CREATE TEMPORARY TABLE penstock_outbox {COLUMNS}")
            with pytest.raises(FailedPrecondition):
                await double.aenqueue_in(connection, 1)
            async with connection.transaction():
                await double.aenqueue_in(connection, 2)
            await connection.set_autocommit(False)
            await double.aenqueue_in(connection, 3)
            return await (await connection.execute("SELECT payload FROM penstock_outbox")).fetchall()

    assert asyncio.run(write()) == [(b'{"tx":2}',), (b'{"tx":3}',)]


def test_middleware_and_trace_apply(database: sqlite3.Connection, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("penstock._producer.outgoing._middleware", [lambda task: NewTask("other", task.type)])
    with trace.use_span(trace.NonRecordingSpan(trace.SpanContext(0xABC, 1, is_remote=True))):
        double.enqueue_in(database, 1)
    (row,) = rows(database)
    assert row.queue == "other"
    assert json.loads(row.options)["headers"]["traceparent"].startswith(f"00-{0xABC:032x}-")


def test_nul_and_emoji_survive_a_latin1_connection(postgres: Postgres) -> None:
    """kestra #10326 and jobrunr #436."""
    task = NewTask("q", "t", bytes(range(256)), headers={"note": "\0😀"})

    async def write() -> Any:
        async with await psycopg.AsyncConnection.connect(postgres.url, client_encoding="latin1") as connection:
            await connection.execute(f'CREATE TEMPORARY TABLE "Order" {COLUMNS}')
            with pytest.raises(TypeError, match="is asynchronous"):
                enqueue_in(connection, task)
            await aenqueue_in(connection, task, table="pg_temp.Order")
            return await (await connection.execute('SELECT payload, options FROM "Order"')).fetchone()

    payload, options = asyncio.run(write())
    assert (payload, json.loads(options)["headers"]["note"]) == (task.payload, "\0😀")


def test_a_row_holds_a_whole_workflow(penstock_broker: TestBroker) -> None:
    flow = penstock.Workflow("twice")
    flow.add(double, flow.add(double, 3).result)
    row = penstock.outbox_row(flow.build())
    columns = {"queue": row.queue, "type": row.type, "payload": base64.b64encode(row.payload).decode()}
    client = penstock_broker.client()
    response = client.call("TaskService/Enqueue", {"task": json.loads(row.options) | columns})
    with penstock.Worker(tasks):
        assert client.wait(response["result"]["taskId"], TIMEOUT) == 12


def test_a_test_queue_replaces_the_table(database: sqlite3.Connection, penstock_queue: TestQueue) -> None:
    double.enqueue_in(database, 1)
    penstock_queue.assert_enqueued(double.with_args(1))
    assert rows(database) == []


def test_mysqlclient_in_autocommit_mode_needs_a_transaction() -> None:
    """Installing the driver needs a C compiler, so this class responds as it does with MariaDB."""

    class Connection:
        __module__ = "MySQLdb.connections"
        OperationalError = sqlite3.OperationalError
        autocommits, began, inserts = True, False, 0

        def get_autocommit(self) -> bool:
            return self.autocommits

        def cursor(self) -> Any:
            return types.SimpleNamespace(execute=self._execute, close=lambda: None)

        def _execute(self, statement: str, values: object = None) -> None:
            if statement.startswith("RELEASE") and not self.began:
                raise self.OperationalError(1305, "SAVEPOINT does not exist")
            self.inserts += statement.startswith("INSERT")

    connection = Connection()
    with pytest.raises(FailedPrecondition, match="no transaction is open"):
        double.enqueue_in(connection, 1)
    for connection.autocommits, connection.began in (True, True), (False, False):
        double.enqueue_in(connection, 1)
    assert connection.inserts == 2


@pytest.mark.parametrize(("autocommit", "began"), [(True, False), (True, True), (False, False)])
def test_a_driver_behind_sqlalchemy_may_lack_an_isolation_level(autocommit: bool, began: bool) -> None:
    mysql_connector = types.SimpleNamespace(autocommit=autocommit, in_transaction=began)
    assert _autocommits(mysql_connector) == (autocommit and not began)


def test_many_rows_need_few_statements_within_the_limits(database: sqlite3.Connection) -> None:
    statements: list[str] = []
    database.set_trace_callback(statements.append)
    database.setlimit(sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER, 999)
    many: list[NewTask[Any]] = [*map(double.with_args, range(300)), *[NewTask("q", "t", bytes(600_000))] * 2]
    uids = penstock.enqueue_all_in(database, iter(many))
    assert sum(statement.startswith("INSERT") for statement in statements) == 3
    assert [(row.uid, row.type) for row in rows(database)] == [(u, t.type) for u, t in zip(uids, many, strict=True)]
    assert {uuid.UUID(uid).version for uid in uids} == {7}
    assert len(set(uids)) == len(many)


def test_one_invalid_task_of_many_fails_before_the_first_insert(database: sqlite3.Connection) -> None:
    with pytest.raises(InvalidArgument, match=r"tasks\[300\].tags"):
        penstock.enqueue_all_in(database, [*map(double.with_args, range(300)), NewTask("q", "t", tags=[""])])
    assert (penstock.enqueue_all_in(database, []), rows(database)) == ([], [])


def test_many_rows_reach_postgresql_asynchronously(postgres: Postgres) -> None:
    async def more() -> AsyncIterator[NewTask[int]]:
        for number in range(2):
            yield double.with_args(number)

    async def write() -> None:
        async with await psycopg.AsyncConnection.connect(postgres.url) as connection:
            await connection.execute(f"CREATE TEMPORARY TABLE penstock_outbox {COLUMNS}")
            uids = await penstock.aenqueue_all_in(connection, map(double.with_args, range(300)))
            uids += await penstock.aenqueue_all_in(connection, more())
            assert len(uids) == 302
            assert [row[0] async for row in await connection.execute("SELECT uid FROM penstock_outbox")] == uids

    asyncio.run(write())


def test_a_test_queue_takes_a_uid_as_a_task_id(database: sqlite3.Connection, penstock_queue: TestQueue) -> None:
    client, uids = penstock.default_client(), penstock.enqueue_all_in(database, map(double.with_args, [1, 2]))
    assert (client.wait_all(uids), client.wait(double.enqueue_in(database, 3).upper())) == ([2, 4], 6)
    assert client.wait(uuid.UUID(uids[0]).hex) == 2


def test_a_uid_is_a_typed_task_id(database: sqlite3.Connection, penstock_queue: TestQueue) -> None:
    @penstock.Handlers("q").task("outbox.time")
    def time() -> datetime:
        return datetime.fromtimestamp(0, UTC)

    uid = time.enqueue_in(database)
    assert [uid.wait()] == penstock.default_client().wait_all([uid]) == [time()]
    assert database.execute("SELECT ?", (uid,)).fetchone() == (str(uid),)


def test_the_timeout_of_an_unrelayed_row_names_the_relay(
    database: sqlite3.Connection, penstock_broker: TestBroker
) -> None:
    with pytest.raises(penstock.errors.DeadlineExceeded, match="penstock-relay is running"):
        double.enqueue_in(database, 1).wait(0)
    with pytest.raises(penstock.errors.DeadlineExceeded, match="penstock-relay is running"):
        penstock.default_client().wait_all([double.enqueue_in(database, 1)], 0)
