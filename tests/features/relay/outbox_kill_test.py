#!/usr/bin/python3
"""100,000 rows from four writers, while three relays, the broker and the database are killed. Also bounds memory."""

import itertools
import random
import signal
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from databases import MariaDb, Mysql, Postgres
from harness.tiers import main
from harness.waiting import until
from outbox_case import OutboxCase
from relay_case import Relay

ROUNDS, WRITERS, TRANSACTIONS, ROWS = 25, 4, 20, 50


class OnSqlite(OutboxCase):
    def write(self, writer: int) -> None:
        """Each transaction also inserts an order. After a lost connection, only that tells whether it committed."""
        committed = 0
        while committed < TRANSACTIONS:
            order = next(self.orders)
            try:
                with closing(self.db.connect()) as connection:
                    connection.cursor().execute(f"INSERT INTO orders VALUES ({order}, {writer})")
                    self.db.insert(connection, *(b"%d %d %d" % (writer, order, row) for row in range(ROWS)))
                    if order % 7 == 0:
                        connection.rollback()
                    else:
                        connection.commit()
                        committed += 1
            except self.db.driver.Error:
                if not self.database_may_fail:
                    raise
                until(self.db.is_up)

    def run_round(self, fault: str, relays: list[Relay]) -> None:
        self.database_may_fail = fault == "database"
        before = self.count("enqueuedTotal")
        with ThreadPoolExecutor(WRITERS) as pool:
            writers = pool.map(self.write, range(WRITERS))
            until(lambda: self.count("enqueuedTotal") > before)
            if fault == "database":
                self.db.crash()
            elif fault == "broker":
                self.crash()
            elif fault == "stall" and self.db.dialect != "sqlite":  # it could keep SQLite's only write lock
                random.choice(relays).process.send_signal(signal.SIGSTOP)
            else:
                fault = "relays"
                for relay in relays:
                    relay.crash()
            self.faults[fault] += 1
            list(writers)
        for relay in relays:
            relay.process.send_signal(signal.SIGCONT)

    def test_no_row_is_lost_or_duplicated(self) -> None:
        self.on_disk()
        self.configure("q")
        self.db.run("CREATE TABLE orders (id integer PRIMARY KEY, writer integer)")
        self.orders, self.faults = itertools.count(), Counter()
        relays = [self.relay(self.db.source()) for _ in range(3)]
        for fault in itertools.islice(itertools.cycle(["relays", "broker", "stall", "database"]), ROUNDS):
            self.run_round(fault, relays)
        self.db.await_pending()
        for relay in relays:
            relay.stop()

        orders = self.db.run("SELECT id, writer FROM orders")
        expected = Counter((writer, order, row) for order, writer in orders for row in range(ROWS))
        tasks = [tuple(map(int, payload.split())) for payload in self.payloads(self.count("enqueuedTotal"))]
        lost, extra = (expected - Counter(tasks)).total(), (Counter(tasks) - expected).total()
        print(f"{len(expected)} rows, faults {dict(self.faults)}: {lost} lost, {extra} duplicated or rolled back")
        self.assertGreaterEqual(len(expected), 100_000)
        self.assertEqual((lost, extra, self.db.errors()), (0, 0, []))
        self.assert_empty()
        self.assertNotIn("gaps", self.call("ListSources")["sources"][0])
        self.assertTrue(sorted(tasks, key=lambda task: task[0]) == sorted(tasks), "a writer's rows were reordered")

    def test_memory_does_not_grow_with_the_backlog(self) -> None:
        self.on_disk("--limits.payload", "4MiB", "--limits.message", "8MiB")
        for batch in range(200):
            self.db.commit(b"x" * (4_000_000 if batch % 10 == 0 else 600_000), *[b"{}"] * 500, queue=f"q{batch % 21}")
        relay = self.relay(self.db.source())
        self.db.await_pending()
        self.assertEqual(relay.metric("enqueued_total"), 200 * 501)
        print(f"peak memory: {relay.peak_mib():.0f} MiB")
        self.assertLess(relay.peak_mib(), 100)


class OnPostgres(OnSqlite):
    DATABASE = Postgres


class OnMariaDb(OnSqlite):
    DATABASE = MariaDb


class OnMysql(OnSqlite):
    DATABASE = Mysql


if __name__ == "__main__":
    main()
