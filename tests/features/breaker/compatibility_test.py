#!/usr/bin/python3
"""Circuit breakers in backups, and with the workers of the previous release."""

import subprocess
import tempfile

from breaker_case import BreakerCase
from harness.messages import child
from harness.old_release import OldWorkerCase
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until


class Backup(BreakerCase):
    def test_a_restore_keeps_open_circuits_and_refunded_attempts(self) -> None:
        backups = self.enterContext(tempfile.TemporaryDirectory())
        self.on_disk("--backup.dir", backups)
        self.create("q", per="THROTTLE_PER_GROUP")
        task = self.trip(group="acme", retryPolicy={"maxAttempts": 2})
        with self.b.grpc_stream("CreateBackup", {}) as progress:
            self.assertIn("backup", list(progress)[-1])
        self.call("DeleteThrottle", name="crm")

        self.b.stop()
        data = self.b.folder / "data"
        data.rename(self.b.folder / "lost")
        restore = [BIN / "penstock-broker", "--restore", f"{backups}/default", "--data-dir", data]
        subprocess.run(restore, check=True, stdout=subprocess.DEVNULL, timeout=LIMIT)
        self.b.start()
        self.assertEqual(self.start(child(group="initech", priority=1)), self.take("c").complete())
        self.assertEqual(self.reset("acme"), 1)
        run = self.take("c")
        self.assertEqual((run.complete(), run.delivery["attempt"], run.delivery["maxAttempts"]), (task, 2, 3))
        self.trip(group="acme")
        self.assertEqual(self.open_circuits(), 1)


class OldWorker(BreakerCase, OldWorkerCase):
    def test_an_old_worker_opens_probes_and_closes_a_circuit(self) -> None:
        self.on_disk()
        self.create("q", circuitBreaker={"window": 1, "openFor": "0.010s", "maxOpenFor": "0.010s"})
        self.start_old_worker()
        policy = {"maxAttempts": 2, "initialBackoff": "0.010s"}
        failing = self.start(child("h"), payloadJson={"number": -1}, retryPolicy=policy)
        until(lambda: self.count("failedTotal") > 3)
        self.call("CancelTask", taskId=failing)
        self.ends(failing, "cancelled")
        for number in range(4):
            self.assertEqual(self.open_circuits(), 1)
            self.assertEqual(self.result(self.start(child("h"), payloadJson={"number": number})), 2 * number)
        self.assertEqual(self.open_circuits(), 0)


if __name__ == "__main__":
    main()
