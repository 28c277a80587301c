#!/usr/bin/python3
"""A workflow finishes on the release that stored its first step."""

import shutil
import subprocess

from harness.messages import child, encode
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until
from release_case import NO_RELEASE, RESULT, ReleaseCase


class Pinning(ReleaseCase):
    def test_only_its_release_continues_a_workflow(self) -> None:
        self.on_disk()
        for fields in {}, {"key": "fifo"}, {"group": "tenant"}:
            with self.subTest(fields):
                task = self.due("v1", **fields)
                self.assertEqual((self.release(task), self.pinned()), ("v1", {"v1": 1}))
                self.assertEqual(self.reasons(task)[0], NO_RELEASE)
                self.assertEqual(self.stats()["unhandledTypes"], ["h (no worker has release v1)"])
                for other in "v2", "":
                    plain = self.start({"type": "h"})
                    self.assertEqual(self.take("h", release=other).complete(), plain)
                self.assertEqual(self.take("h", release="v1").complete(), task)
                self.assertNotIn("release", self.ends(task, "completed"))
                self.assertEqual(self.pinned(), {})

    def test_only_the_first_step_pins(self) -> None:
        self.on_disk()
        task = self.due("")
        run = self.take("h", release="v2")
        run.apply("later", run=RESULT)
        self.assertEqual((self.release(task), self.pinned()), ("", {}))
        run.complete()
        plain = self.start({"type": "h"})
        self.take("h", release="v1").end({"released": {}})
        self.assertEqual(self.take("h", release="v2").complete(), plain)

    def test_follow_ups_and_reruns_are_not_pinned(self) -> None:
        self.on_disk()
        run = self.begin("v1", keepInput=True)
        run.end({"completed": {"enqueue": [child("h", payload=encode("next"))]}})
        follow_up = self.take("h", release="v2")
        self.assertEqual(follow_up.input, "next")
        follow_up.complete()
        self.call("RerunTask", taskId=run.id)
        self.assertNotIn("workerLabels", self.take("h", release="v2").spec)

    def test_labels_still_apply(self) -> None:
        self.on_disk()
        task = self.due("v=1", workerLabels={"gpu": "yes"})
        self.session("h", release="v=1")
        reason = self.call("ExplainTask", taskId=task)["reasons"][0]
        self.assertIn("has the labels gpu=yes (1 worker connected; missing: gpu=yes)", reason["text"])
        self.assertIn("no worker of release v=1 that", reason["text"])
        self.assertEqual(self.stats()["unhandledTypes"], ["h (no worker of release v=1 has gpu=yes)"])
        self.assertEqual(self.call("GetDemand", queues=["q"], labels={"gpu": "yes"}), {"startable": "1"})
        self.assertEqual(self.call("GetDemand", queues=["q"]), {})
        self.crash()
        self.assertEqual(self.take("h", release="v=1", labels={"gpu": "yes"}).complete(), task)

    def test_a_task_behind_a_pinned_one_names_the_missing_release(self) -> None:
        self.on_disk()
        self.due("v1", key="fifo")
        self.session("h", release="v2")
        explained = self.call("ExplainTask", taskId=self.start({"type": "h"}, key="fifo"))
        self.assertIn("waiting for a worker of release v1", explained["reasons"][0]["text"])
        self.assertNotIn("startsIn", explained)

    def test_a_retiring_worker_takes_only_its_pinned_tasks(self) -> None:
        self.on_disk()
        task, _ = self.waiting("v1"), self.waiting("v0")
        plain = self.start({"type": "h"}, priority=9)
        self.signal(task, "go")
        run = self.take("h", release="v1", retiring=True)
        self.assertEqual(run.id, task)
        self.assertIn("is retiring", self.call("ExplainTask", taskId=plain)["reasons"][0]["text"])
        expected = [{"release": "v0", "tasks": "1"}, {"release": "v1", "tasks": "1", "workers": 1}]
        self.assertEqual(self.stats()["releases"], expected)
        self.crash()
        (worker,) = self.call("ListWorkers")["workers"]
        self.assertEqual((worker["release"], worker["retiring"]), ("v1", True))

    def test_an_invalid_hello_is_refused(self) -> None:
        self.with_clock()
        for release in "a b", "a\nb", "ä", "x" * 129:
            self.assertIn("hello.release", self.refused("invalid_argument", self.session, "h", release=release))
        self.assertIn("requires a release", self.refused("invalid_argument", self.session, "h", retiring=True))

    def test_releases_do_not_count_toward_the_type_limit(self) -> None:
        self.on_disk("--limits.types", "2")
        for number in range(4):
            self.begin(f"v{number}").complete()
        self.crash()
        self.begin("v4").complete()
        self.start({"type": "second"})
        self.refused("resource_exhausted", self.start, {"type": "third"})

    def test_counts_follow_every_end(self) -> None:
        self.on_disk()
        cancelled, deleted, _ = (self.waiting("v1") for _ in range(3))
        dead = self.begin("v1").reject()
        self.assertEqual((self.ends(dead, "dead")["release"], self.pinned()), ("v1", {"v1": 3}))
        self.call("CancelTask", taskId=cancelled)
        self.assertNotIn("release", self.ends(cancelled, "cancelled"))
        self.call("DeleteTask", taskId=deleted)
        self.assertEqual(self.pinned(), {"v1": 1})
        self.call("RetryWorkflow", taskId=dead)
        self.crash()
        self.assertEqual(self.pinned(), {"v1": 2})
        self.assertEqual(self.reasons(dead)[0], NO_RELEASE)
        self.call("PurgeQueue", name="q")
        until(lambda: not self.pinned())
        self.waiting("v2")
        self.call("DeleteQueue", name="q", force=True)
        self.waiting("v3")
        self.crash()
        self.assertEqual(self.pinned(), {"v3": 1})

    def test_a_repair_keeps_pins(self) -> None:
        self.on_disk()
        task, _ = self.due("v1"), self.waiting("v2")
        self.b.stop()
        data, saved = self.b.folder / "data", self.b.folder / "saved"
        repair = [BIN / "penstock-broker", "--data-dir", data, "--repair", "--to", saved]
        subprocess.run(repair, check=True, capture_output=True)
        shutil.rmtree(data)
        saved.rename(data)
        self.b.start()
        self.assertEqual(self.pinned(), {"v1": 1, "v2": 1})
        self.assertEqual(self.reasons(task)[0], NO_RELEASE)


if __name__ == "__main__":
    main()
