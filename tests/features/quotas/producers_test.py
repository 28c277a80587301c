#!/usr/bin/python3
"""The relay and the spool under a quota."""

import json
import subprocess

from harness.messages import Json
from harness.paths import BIN
from harness.ports import reserved_port
from harness.tiers import main
from harness.waiting import LIMIT, until
from outbox_case import OutboxCase, numbers
from quota_case import LARGE, RULES, SLOW, SMALL, TWO_LARGE, QuotaCase

ROOT = {"PENSTOCK_TOKEN": "root"}
# Together, they are larger than a quota of TWO_LARGE.
PAYLOADS = [number.ljust(10_000) for number in numbers(4)]


class Producers(QuotaCase, OutboxCase):
    relay_environment = ROOT

    def setUp(self) -> None:
        super().setUp()
        self.on_disk(access=RULES)

    def exhaust(self, limits: Json, tasks: list[Json]) -> None:
        self.limit(**limits)
        for task in tasks:
            self.start(task, queue="q-filler")

    def penstock(self, *arguments: str, endpoint: str = "") -> subprocess.CompletedProcess[bytes]:
        command = [str(BIN / "penstock"), "--endpoint", endpoint or self.endpoint, *arguments]
        return subprocess.run(command, env=ROOT, capture_output=True, timeout=LIMIT, check=False)

    def check_relay(self) -> None:
        self.db.commit(*PAYLOADS)
        self.db.commit(b"1", queue="billing")
        self.relay(self.db.source()).await_log("quota mail")
        self.db.commit(b"2", queue="billing")
        self.assertEqual(self.payloads(2, "billing"), [b"1", b"2"])
        self.db.await_pending(len(PAYLOADS))
        self.assertEqual(self.db.errors(), [])
        self.limit(enqueue_rate=1_000)
        self.assert_relayed(*PAYLOADS)

    def check_spool(self) -> None:
        spool = str(self.directory() / "spool")
        with reserved_port() as closed:
            for payload in PAYLOADS:
                enqueue = ("enqueue", "q", "t", payload.decode(), "--spool", spool, "--spool-timeout", "1ms")
                self.penstock(*enqueue, endpoint=f"127.0.0.1:{closed}").check_returncode()
        until(lambda: b"quota mail" in self.penstock("spool", "flush", spool, "--timeout", "1s").stderr)
        status = json.loads(self.penstock("spool", "status", spool, "-o", "json").stdout)
        self.assertEqual((int(status["pending"]), int(status["failed"])), (len(PAYLOADS), 0))
        self.limit(enqueue_rate=1_000)
        self.penstock("spool", "flush", spool).check_returncode()
        self.assertEqual(self.payloads(len(PAYLOADS)), PAYLOADS)
        self.assert_empty("q")

    def test_the_relay_waits_for_the_rate_and_serves_other_teams(self) -> None:
        self.exhaust({"enqueue_rate": SLOW}, [SMALL])
        self.check_relay()

    def test_the_relay_waits_for_storage_and_serves_other_teams(self) -> None:
        self.exhaust({"stored_bytes": TWO_LARGE}, [LARGE, LARGE])
        self.check_relay()

    def test_the_spool_keeps_its_files_over_the_rate(self) -> None:
        self.exhaust({"enqueue_rate": SLOW}, [SMALL])
        self.check_spool()

    def test_the_spool_keeps_its_files_over_the_stored_bytes(self) -> None:
        self.exhaust({"stored_bytes": TWO_LARGE}, [LARGE, LARGE])
        self.check_spool()


if __name__ == "__main__":
    main()
