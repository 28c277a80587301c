#!/usr/bin/python3
"""Source cursors with other features."""

import shutil
import subprocess
import tempfile

from cursor_case import CURSOR, CursorCase
from harness.cli import CliCase
from harness.messages import child, graph, step
from harness.paths import BIN
from harness.tiers import main


class Features(CursorCase, CliCase):
    def test_a_cursor_outlives_its_queue_and_never_expires(self) -> None:
        self.with_clock()
        version = self.advance()
        self.call("DeleteQueue", name="q", force=True)
        self.b.advance(40 * 86400)
        self.assertEqual(self.cursor()["version"], version)

    def test_unique_keys_the_cache_and_graphs_apply(self) -> None:
        self.on_disk()
        unique, cached = child(uniqueKey={"key": "k"}), child(cache={"ttl": "60s"})
        tasks = [unique, unique, cached, cached, {"queue": "q", **graph(step("a"))}]
        self.refused("aborted", self.advance, "1", tasks=tasks)
        response = self.call("AdvanceCursor", tasks=tasks, **CURSOR)
        self.assertEqual(["duplicate" in one for one in response["results"]], [False, True, False, True, False])
        self.crash()
        self.assertEqual(self.cursor()["version"], response["version"])
        self.take("a").complete()
        self.ends(response["results"][4]["taskId"], "completed")

    def test_a_restore_rewinds_the_cursor_with_its_tasks_and_repeats_no_version(self) -> None:
        backups = self.enterContext(tempfile.TemporaryDirectory())
        self.on_disk("--backup.dir", backups)
        saved = self.advance()
        owner = self.report()
        self.report(name="rabbit", kind="amqp")
        self.cli("backup", "create")
        self.crash()
        lost = self.advance(saved)
        self.b.stop()
        data = self.b.folder / "data"
        shutil.rmtree(data)
        subprocess.run([BIN / "penstock-broker", "--data-dir", data, "--restore", f"{backups}/default"], check=True)
        self.b.start()
        self.assertEqual((self.cursor()["version"], self.count("available")), (saved, 1))
        self.assertGreater(int(self.advance(saved)), int(lost))
        self.assertEqual(self.report(), owner)
        self.assertEqual([source["name"] for source in self.sources() if "gaps" in source], ["rabbit"])
        self.assertIn("the broker was restored", self.problems())


if __name__ == "__main__":
    main()
