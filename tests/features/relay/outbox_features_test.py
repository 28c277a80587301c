#!/usr/bin/python3
"""The outbox with the broker's limits, permissions and other features, and during outages."""

import json
import time

from harness.messages import graph, step
from harness.tiers import main, slow
from harness.waiting import until
from outbox_case import OutboxCase, numbers


class Features(OutboxCase):
    @slow
    def test_full_queues_keep_their_order_and_do_not_block_others(self) -> None:
        self.on_disk()
        for queue in ("a", "b"):
            self.configure(queue, maxWaiting=70)
            self.db.commit(*numbers(1200), queue=queue)
        self.db.commit(b"behind them")
        relay = self.relay(self.db.source())
        self.assertEqual(self.payloads(1), [b"behind them"])
        relay.await_metric("lag_messages", 2 * (1200 - 70))
        relay.await_metric("paused", 1)
        self.assertEqual(self.payloads(1200, "b"), numbers(1200))
        self.assert_relayed(*numbers(1200), queue="a")
        relay.await_metric("paused", 0)

    def test_rows_that_can_never_fit_are_rejected(self) -> None:
        self.on_disk()
        self.configure("q", maxWaitingBytes=2000)
        self.db.commit(b"x" * 3000, b"x" * (5 << 20), b"fits")
        relay = self.relay(self.db.source(max_row_size="8MiB"))
        self.assert_relayed(b"fits")
        relay.await_metric("failed_rows", 2)

    def test_rows_wait_for_a_missing_permission(self) -> None:
        root = {"who": ["root"], "queues": ["*"], "rights": ["all"]}
        producer = {"who": ["relay"], "queues": ["q"], "rights": ["enqueue"]}
        self.on_disk(access=[root, producer])
        self.token = "root"
        self.db.commit(b"denied", queue="other")
        self.db.commit(None, type="", options=json.dumps(graph(step("s", task={"queue": "other"}))))
        self.db.commit(b"allowed")
        relay = self.relay(self.db.source(), token_file=self.file("relay"))
        self.assertEqual(self.payloads(1), [b"allowed"])
        relay.await_log("waiting for the broker source=shop queue=other .*lacks the enqueue permission")
        relay.await_ready()
        self.assert_empty("other")
        self.b.write_access([root, producer | {"queues": ["*"]}])
        self.assert_relayed(b"denied", queue="other")
        self.assertEqual(len(self.db.errors()), 1)

    def test_workflows_fifo_keys_and_unique_keys(self) -> None:
        self.on_disk()
        self.db.commit(b"7", type="", options=json.dumps(graph(step("s", input="$input"))))
        self.db.commit(b"kept", b"duplicate", queue="unique", options='{"unique_key": {"key": "k"}}')
        self.db.commit(*numbers(20), queue="fifo", options='{"key": "k"}')
        self.relay(self.db.source())
        run = self.take("s")
        self.assertEqual(run.input, 7)
        run.complete()
        self.assert_relayed(b"kept", queue="unique")
        self.assert_relayed(*numbers(20), queue="fifo")

    def test_table_has_one_source_name(self) -> None:
        self.on_disk()
        self.relay(self.db.source()).await_ready()
        second = self.relay(self.db.source("renamed"))
        second.await_log("belongs to the source 'shop'")
        self.assertEqual(second.probe("/readyz"), 503)

    def test_a_reset_does_not_repeat_the_last_batch(self) -> None:
        self.on_disk()
        self.db.run(self.db.block_deletes)
        self.db.commit(b"once")
        relay = self.relay(self.db.source())
        self.assertEqual(self.payloads(1), [b"once"])
        relay.stop()
        for _ in range(2):
            self.call("ResetCursor", queue="q", name="shop")
        self.crash()
        self.db.run(self.db.allow_deletes)
        self.db.commit(b"later")
        relay.start()
        self.assert_relayed(b"later")

    def test_another_database_needs_a_cursor_reset(self) -> None:
        self.on_disk()
        self.db.commit(b"old")
        relay = self.relay(self.db.source())
        self.assert_relayed(b"old")
        relay.stop()
        self.setUp()
        self.db.commit(b"new")
        relay.start()
        relay.await_log("belongs to another source")
        self.assert_empty()
        self.call("ResetCursor", queue="q", name="shop")
        self.assert_relayed(b"new")

    @slow
    def test_health_and_lag_while_the_broker_is_down(self) -> None:
        self.on_disk()
        relay = self.relay(self.db.source())
        relay.await_ready()
        self.b.stop()
        relay.await_ready(False)
        self.assertEqual((relay.probe("/healthz"), relay.metric("up")), (200, 0))
        self.db.commit(*numbers(3))
        self.db.run(self.db.backdate_two_hours)
        until(lambda: relay.metric("oldest_age_seconds") >= 7200)
        self.assertEqual(relay.metric("lag_messages"), 3)
        self.b.start()
        self.assert_relayed(*numbers(3))
        relay.await_ready()
        relay.await_metric("oldest_age_seconds", 0)

    def test_large_backlog_is_estimated_without_a_full_scan(self) -> None:
        self.on_disk()
        self.b.stop()
        self.addCleanup(self.b.start)
        self.db.run(
            "WITH RECURSIVE n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n LIMIT 100000) "
            "INSERT INTO penstock_outbox (id, queue, type) SELECT id, 'q', 't' FROM n"
        )
        self.db.commit(b"after a gap", id=150_000)
        self.relay(self.db.source()).await_metric("lag_messages", 150_000)

    @slow
    def test_dropped_tables_are_retried_with_backoff(self) -> None:
        """MassTransit #5822: a dropped database caused a tight loop of connections and log lines."""
        self.on_disk()
        self.db.drop()
        start = time.monotonic()
        relay = self.relay(self.db.source())
        until(lambda: relay.metric("errors_total") >= 5)
        # A slow machine only lowers the rate.
        self.assertLessEqual(relay.metric("errors_total"), 1 + 20 * (time.monotonic() - start))
        self.db.create()
        self.db.commit(b"recovered")
        self.assert_relayed(b"recovered")

    def test_replaced_sqlite_file_is_reopened(self) -> None:
        self.on_disk()
        path, replacement = self.directory() / "app.db", self.directory() / "new.db"
        self.db.run(f"VACUUM INTO '{path}'")
        self.db.commit(b"in the new file")
        self.db.run(f"VACUUM INTO '{replacement}'")
        self.relay(self.db.source(url=str(path))).await_ready()
        replacement.replace(path)
        self.assertEqual(self.payloads(1), [b"in the new file"])


if __name__ == "__main__":
    main()
