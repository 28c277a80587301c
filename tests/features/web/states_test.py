#!/usr/bin/python3
"""The web port of a broker that is not as usual: short of disk space, a paused fork, with a page of its own."""

import tempfile
from pathlib import Path

from harness.broker import Case, b64
from harness.tiers import main
from harness.waiting import until


class States(Case):
    def restart(self, broker, *options):
        broker.stop()
        broker.options += options
        broker.start()

    def broker_with_tasks(self):
        """Also a task that is completed, and one that waits."""
        broker = self.broker()
        done = broker.enqueue()
        broker.finish("q", {"completed": {"result": b64("report")}})
        return broker, done, broker.enqueue()

    def assert_shows(self, broker, done):
        self.assertEqual(broker.web("GetStatus", {"maxAge": "1s"})["queues"][0]["name"], "q")
        self.assertEqual(broker.http("GET", f"/tasks/{done}/result").body, b"report")
        for method in ("GetStats", "GetCaller", "ListAuditEntries"):
            broker.web(method)

    def test_with_too_little_disk_space_an_operator_can_look_and_make_room(self):
        broker, done, waiting = self.broker_with_tasks()
        broker.options[broker.options.index("--disk.watermark") + 1] = "1000TiB"
        self.restart(broker)
        until(lambda: "disk" in str(broker.web("GetStatus")["broker"].get("problems")))
        self.assertIn("disk", self.refused("resource_exhausted", broker.enqueue))
        self.assert_shows(broker, done)
        broker.web("CancelTask", {"taskId": waiting})
        self.assertIn("CancelTask", str(broker.web("ListAuditEntries")))

    def test_a_paused_fork_shows_all_and_changes_nothing(self):
        broker, done, waiting = self.broker_with_tasks()
        broker.web("PauseQueue", {"name": "q"})
        self.restart(broker, "--paused-fork")
        self.assert_shows(broker, done)
        audit = broker.web("ListAuditEntries")
        self.assertIn("PauseQueue", str(audit))
        self.assertIn("inspection mode", self.refused("failed_precondition", broker.enqueue))
        self.assertIn(
            "inspection mode", self.refused("failed_precondition", broker.web, "CancelTask", {"taskId": waiting})
        )
        self.assertEqual(broker.web("ListAuditEntries"), audit)

    def test_a_folder_takes_the_place_of_the_dashboard(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="penstock_web_")))
        (folder / "index.html").write_text("<p>ours")
        page = self.broker("--web.dashboard-dir", str(folder), dev=True).http("GET", "/")
        self.assertEqual((page.status, page.body), (200, b"<p>ours"))
        self.assertIn("text/html", page.getheader("Content-Type"))


if __name__ == "__main__":
    main()
