#!/usr/bin/python3
"""Children and deferred tasks inherit the release of their workflow if its worker can run them."""

from harness.messages import child, graph, step
from harness.task_case import Run
from harness.tiers import main
from harness.waiting import until
from release_case import NO_RELEASE, RESULT, ReleaseCase


class Children(ReleaseCase):
    def setUp(self) -> None:
        self.on_disk()

    def deferred_task(self, parent: str) -> str:
        def started() -> str:
            steps = self.call("GetWorkflow", taskId=parent)["steps"]
            return str(next(one for one in steps if one["name"] == "undo").get("taskId", ""))

        until(started)
        return started()

    def fan_out(self, run: Run, count: int) -> None:
        run.apply("all", map={"tasks": [child("h")] * count, "fingerprints": list(range(count)), "last": True})

    def test_a_retiring_worker_runs_the_children_of_its_workflow(self) -> None:
        for fields in {}, {"key": "fifo"}, {"group": "tenant"}:
            with self.subTest(fields):
                run = self.begin("v1")
                task = run.apply("part", call=child("h", **fields))["taskId"]
                run.suspend("part")
                self.crash()
                self.assertEqual((self.release(task), self.pinned()), ("v1", {"v1": 2}))
                self.assertEqual(self.take("h", release="v1", retiring=True).complete(), task)
                self.assertEqual(self.take("h", release="v1", retiring=True).complete(), run.id)
                self.assertEqual(self.pinned(), {})

    def test_the_children_of_a_map_are_pinned(self) -> None:
        run = self.begin("v1")
        self.fan_out(run, 3)
        run.suspend("all")
        self.assertEqual(self.pinned(), {"v1": 4})
        done = [self.take("h", release="v1", retiring=True).complete() for _ in range(4)]
        self.assertEqual((done[-1], self.pinned()), (run.id, {}))

    def test_a_delayed_child_keeps_its_time(self) -> None:
        task = self.begin("v1").apply("part", call=child("h", delay="3600s"))["taskId"]
        self.crash()
        self.assertEqual((self.state(task), self.release(task)), ("scheduled", "v1"))

    def test_a_child_that_the_worker_cannot_run_is_not_pinned(self) -> None:
        run = self.begin("v1")
        nested = graph(step("a")) | {"queue": "q"}
        specs = [child("other"), child("h", queue="other"), child("h", workerLabels={"gpu": "yes"}), nested]
        for number, spec in enumerate(specs):
            self.assertEqual(self.release(run.apply(f"part-{number}", call=spec)["taskId"]), "", spec)

    def test_the_child_of_an_unpinned_workflow_is_not_pinned(self) -> None:
        self.due("")
        self.assertEqual(self.release(self.take("h", release="v2").apply("part", call=child("h"))["taskId"]), "")

    def test_a_deferred_task_gets_the_current_release_without_a_worker(self) -> None:
        for name, release in ("h", "v2"), ("other", ""):
            with self.subTest(name):
                run = self.begin("v1")
                run.apply("undo", deferred=child(name), origin={})
                run.apply("wait", signal={"name": "go"}, origin={})
                self.move(run.suspend("wait"), "v2")
                self.crash()
                self.call("CancelTask", taskId=run.id)
                task = self.deferred_task(run.id)
                self.assertEqual(self.release(task), release)
                self.assertNotIn("workerLabels", self.get(task)["spec"])
                self.assertEqual(self.take(name, release="v2", retiring=bool(release)).complete(), task)
                self.ends(run.id, "cancelled")

    def test_a_move_includes_the_descendants(self) -> None:
        run = self.begin("v1")
        run.apply("part", call=child("h"))
        inner = self.take("h", release="v1")
        inner.apply("first", run=RESULT)
        leaf = inner.apply("leaf", call=child("h"))["taskId"]
        inner.suspend("leaf")
        self.fan_out(run, 2)
        self.move(run.suspend("part"), "v2")
        self.assertEqual((self.pinned(), self.reasons(leaf)[0]), ({"v2": 5}, NO_RELEASE))

    def test_a_bulk_move_includes_the_children(self) -> None:
        run = self.begin("v1")
        self.fan_out(run, 2)
        run.suspend("all")
        spec = {"action": "BULK_ACTION_SET_RELEASE", "filter": {"queue": "q", "release": "v1"}, "targetRelease": "v2"}
        self.await_bulk(self.call("StartBulkJob", spec=spec)["job"]["jobId"])
        self.assertEqual(self.pinned(), {"v2": 3})


if __name__ == "__main__":
    main()
