#!/usr/bin/python3
"""A restored directory beside the original: as its successor, or as an independent copy."""

import subprocess
import tempfile
from pathlib import Path

from harness.paths import BIN
from harness.task_case import TaskCase
from harness.tiers import main
from harness.waiting import LIMIT


class Restore(TaskCase):
    def setUp(self) -> None:
        backups = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.on_disk("--backup.dir", str(backups))
        self.original_owner = self.owner()
        self.back_up()
        self.restore = ("--restore", str(backups / "default"))

    def back_up(self) -> None:
        with self.b.grpc_stream("CreateBackup") as progress:
            list(progress)

    def owner(self) -> str:
        relay = {"instance": "r", "state": "SOURCE_STATE_UP"}
        return str(self.call("ReportSource", name="s", queue="q", kind="redis", relay=relay)["owner"])

    def run_broker(self, directory: str, *flags: str, code: int = 0) -> str:
        command = [str(BIN / "penstock-broker"), "--grpc.address", "127.0.0.1:0", "--http.address", ""]
        command += ["--data-dir", f"{self.b.folder}/{directory}", *flags]
        done = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr

    def switch_to(self, directory: str) -> None:
        self.b.stop()
        self.b.options[self.b.options.index("--data-dir") + 1] = str(self.b.folder / directory)
        self.b.start()

    def test_only_a_new_installation_has_its_own_owner_ids(self) -> None:
        self.assertIn("restore again with --new-installation", self.run_broker("same", *self.restore))
        self.assertEqual(self.run_broker("staging", *self.restore, "--new-installation"), "")
        self.switch_to("same")
        self.assertEqual(self.owner(), self.original_owner)
        self.switch_to("staging")
        self.assertNotEqual(self.owner(), self.original_owner)

    def test_only_a_new_installation_refuses_the_originals_spools(self) -> None:
        tasks = [{"queue": "q", "type": "t"}]
        installation = self.call("EnqueueMany", tasks=tasks, spool={})["installation"]
        spool = {"endpoint": "broker:7420", "installation": installation}
        self.back_up()
        self.run_broker("same", *self.restore)
        self.run_broker("staging", *self.restore, "--new-installation")
        self.switch_to("same")
        self.assertEqual(self.call("EnqueueMany", tasks=tasks, spool=spool)["installation"], installation)
        self.switch_to("staging")
        self.refused("permission_denied", self.call, "EnqueueMany", tasks=tasks, spool=spool)

    def test_a_new_installation_is_paused_until_it_is_resumed(self) -> None:
        task = self.b.enqueue("mail")
        self.b.enqueue("held")
        self.call("PauseQueue", name="held", duration="3600s")
        schedule = {"name": "s", "times": {"interval": "3600s"}, "task": {"queue": "mail", "type": "t"}}
        self.call("CreateSchedule", schedule=schedule)
        self.back_up()
        self.run_broker("staging", *self.restore, "--new-installation")
        self.run_broker("same", *self.restore)

        self.switch_to("same")
        self.assertNotIn("paused", self.call("GetQueue", name="mail")["queue"])
        self.assertNotIn("paused", self.call("GetSchedule", name="s")["schedule"])

        self.switch_to("staging")
        self.crash()
        mail, held = (self.call("GetQueue", name=name)["queue"] for name in ("mail", "held"))
        self.assertTrue(mail["paused"])
        self.assertEqual(held["pauses"], mail["pauses"])
        self.assertEqual(self.call("Lease", queues=["mail"]).get("deliveries", []), [])
        paused = self.call("GetSchedule", name="s")["schedule"]
        self.assertTrue(paused["paused"])
        self.assertNotIn("nextTimes", paused)

        self.call("ResumeQueue", name="mail")
        self.assertEqual(self.take("t", "mail").complete(), task)
        self.assertIn("nextTimes", self.call("ResumeSchedule", name="s")["schedule"])

    def test_a_broker_starts_only_on_the_activated_directory(self) -> None:
        self.run_broker("failed", *self.restore, "--backup", "99", "--activate", code=78)
        self.assertIn("has not finished", self.run_broker("failed", code=78))
        self.run_broker("data", *self.restore, "--activate", code=78)
        self.switch_to("data")

        self.run_broker("restored", *self.restore, "--activate")
        self.run_broker("restored/", "--verify", "--activate")
        self.switch_to("restored")
        self.assertIn("the current data is in", self.run_broker("data", code=78))
        self.run_broker("data", "--verify", "--activate")
        self.switch_to("data")


if __name__ == "__main__":
    main()
