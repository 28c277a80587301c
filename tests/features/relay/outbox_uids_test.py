#!/usr/bin/python3
"""Waits and cancellations for the uids of rows that a real relay enqueues or rejects."""

import hashlib
import json
from typing import Any

from harness.broker import b64
from harness.messages import decode
from harness.tiers import main
from outbox_case import OutboxCase


class Uids(OutboxCase):
    def row(self, payload: bytes = b"1", **columns: Any) -> str:
        """Commits a row, and returns the uid that the schema gave it. No relay may be running."""
        self.db.commit(payload, **columns)
        return str(self.db.run("SELECT uid FROM penstock_outbox ORDER BY id DESC LIMIT 1")[0][0])

    def rejection(self, uid: str) -> str:
        return str(self.refused("failed_precondition", self.call, "WaitTask", taskId=uid))

    def test_a_wait_and_a_cancellation_may_precede_the_relay(self) -> None:
        self.on_disk()
        cancelled, awaited = self.row(b"1"), self.row(b"2")
        self.call("CancelTask", taskId=cancelled)
        self.crash()
        wait = self.enterContext(self.b.grpc_stream("WaitTask", {"taskId": awaited}))
        self.relay(self.db.source())
        self.process("t", 1)
        self.assertEqual(decode(next(wait)["task"]["result"]), 2)
        self.assertEqual(self.state(cancelled), "cancelled")
        self.assert_empty()

    def test_each_rejection_ends_its_wait_but_a_waiting_row_is_not_reported(self) -> None:
        self.on_disk()
        reasons = {
            self.row(b"x" * 3000, queue="large"): "max_row_size",
            self.row(queue="not a name"): "queue",
            self.row(options="{"): "options",
            self.row(options=json.dumps({"key": "k", "runTimeout": "9999999s"})): "run_timeout",
        }
        behind = self.row(options=json.dumps({"key": "k"}))
        relay = self.relay(self.db.source(max_row_size="2KiB"))
        for uid, reason in reasons.items():
            self.assertIn(reason, self.rejection(uid))
        relay.await_metric("failed_rows", 5)
        self.assertNotIn("finished", self.call("WaitTask", taskId=behind, timeout="0s"))

        corrected = list(reasons)[-1]
        self.db.run(f"UPDATE penstock_outbox SET options = NULL, error = NULL WHERE uid = '{corrected}'")
        self.process("t", 2)
        self.assertEqual([self.result(corrected), self.result(behind)], [1, 1])

    def test_the_broker_learns_of_a_rejection_before_the_row_is_updated(self) -> None:
        self.on_disk()
        uid = self.row(options="{")
        self.db.run("CREATE TRIGGER stuck BEFORE UPDATE ON penstock_outbox BEGIN SELECT raise(ABORT, 'stuck'); END")
        relay = self.relay(self.db.source())
        reason = self.rejection(uid)
        relay.await_log("stuck")
        relay.close()
        self.db.run("DROP TRIGGER stuck")
        relay.start()
        self.db.await_pending()
        self.assertEqual(self.rejection(uid), reason)
        self.assertTrue(reason.endswith(*self.db.errors()))

    def test_a_row_may_list_files(self) -> None:
        self.on_disk()
        upload = {"queue": "q", "name": "a.txt", "data": b64("text"), "sha256": hashlib.sha256(b"text").hexdigest()}
        file = self.b.grpc("UploadFile", upload)["file"]
        uid = self.row(options=json.dumps({"files": [file]}))
        lost = self.row(options=json.dumps({"files": [file | {"fileId": file["fileId"][::-1]}]}))
        twice = self.row(options=json.dumps({"files": [file, file]}))
        self.relay(self.db.source())
        self.assertIn("file a.txt does not exist", self.rejection(lost))
        self.assertIn("must have distinct names", self.rejection(twice))
        self.take("t")
        self.assertEqual(self.call("ReadFile", taskId=uid, name="a.txt", input=True)["data"], b64("text"))


if __name__ == "__main__":
    main()
