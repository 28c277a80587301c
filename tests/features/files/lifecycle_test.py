#!/usr/bin/python3
"""Files live and die with their tasks."""

from concurrent.futures import ThreadPoolExecutor

from file_case import RETRY, FileCase, content, names
from harness.broker import b64
from harness.messages import Json, child, lease_of
from harness.task_case import Run
from harness.tiers import main, slow
from harness.waiting import until

A, B, C = content(1), content(2), content(3)


class Lifecycle(FileCase):
    def setUp(self) -> None:
        self.on_disk()

    def checkpoint(self, run: Run, value: str = "position") -> None:
        self.call("Emit", queue="q", batches=[lease_of(run.delivery) | {"writes": [{"checkpoint": b64(value)}]}])

    def test_only_the_completing_attempt_publishes(self) -> None:
        run = self.handler(files=[self.upload("in", A)])
        self.attach(run, "stale", B)
        run.end(RETRY)
        self.await_files(1)
        run = self.take("h")
        self.attach(run, "out", B)
        file = self.attach(run, "out", C)
        self.await_files(2)
        self.assertEqual((self.read_in(run, "in"), self.read_in(run, fileId=file["fileId"])), (A, C))
        self.refused("failed_precondition", self.read, run.id, "out")
        with self.b.grpc_stream("WatchTask", {"taskId": run.id}) as watch:
            next(watch)
            run.complete()
            self.assertEqual(list(watch)[-1]["task"]["files"], [file])
        self.assertEqual(self.outputs(run.id), {"out": C})
        self.await_files(1)
        self.assertIn("keep_input", self.refused("not_found", self.read, run.id, "in", input=True))

    def test_a_checkpoint_keeps_earlier_files_through_a_move(self) -> None:
        self.configure("failed")
        self.configure("q", deadLetterQueue="failed")
        run = self.handler(files=[self.upload("in", C)], retryPolicy={"maxAttempts": 1})
        self.attach(run, "kept", A)
        self.checkpoint(run)
        self.attach(run, "kept", B)
        self.attach(run, "later", B)
        run.end(RETRY)
        self.await_files(2)
        self.assertEqual(self.read_input(run.id, "in"), C)
        self.await_bulk(self.start_bulk("BULK_ACTION_MOVE", queue="failed"))
        moved = self.take("h")
        self.assertNotEqual(moved.id, run.id)
        self.assertEqual(self.read_in(moved, "in"), C)
        self.assertEqual(self.outputs(moved.complete()), {"kept": A})
        self.await_files(1)

    def test_an_empty_checkpoint_keeps_nothing(self) -> None:
        run = self.handler()
        self.attach(run, "out", A)
        self.checkpoint(run)
        self.checkpoint(run, "")
        run.end(RETRY)
        self.assertEqual(self.outputs(self.take("h").complete()), {})

    def test_the_outputs_in_a_dead_letter_queue_are_not_the_callers(self) -> None:
        self.configure("failed")
        self.configure("q", deadLetterQueue="failed")
        task = self.handler(retryPolicy={"maxAttempts": 1}).end(RETRY)
        run = self.take("h", "failed")
        self.attach(run, "out", A)
        run.complete()
        self.assertEqual(names(self.ends(task, "dead")), [])
        self.refused("not_found", self.read, task, "out")

    def test_inputs_stay_for_a_redrive_an_update_and_a_rerun(self) -> None:
        task = self.handler(files=[self.upload("in", A)], keepInput=True).reject()
        self.call("UpdateTask", taskId=task, spec={"queue": "other"}, retry=True)
        self.take("h", "other").complete()
        self.assertEqual(self.read_input(task, "in"), A)
        copy = self.call("RerunTask", taskId=task)["taskId"]
        self.call("DeleteTask", taskId=task)
        self.assertEqual(self.read_input(copy, "in"), A)
        self.await_files(1)
        self.call("CancelTask", taskId=copy)
        self.assertEqual(self.read_input(copy, "in"), A)
        self.call("DeleteTask", taskId=copy)
        self.await_files(0)

    def test_duplicates_and_replacements(self) -> None:
        def enqueue(data: bytes, request_id: str = "", **key: str) -> Json:
            task = child(files=[self.upload("in", data)], uniqueKey={"key": "k", **key})
            return dict(self.call("Enqueue", task=task, requestId=request_id)["result"])

        task = enqueue(A, "r")["taskId"]
        self.assertEqual(enqueue(A, "r"), {"taskId": task})
        self.assertTrue(enqueue(B)["duplicate"])
        self.await_files(1)
        self.assertEqual(self.read_input(task, "in"), A)
        self.assertTrue(enqueue(C, conflict="UNIQUE_CONFLICT_REPLACE")["replaced"])
        self.await_files(1)
        self.assertEqual(self.read_input(task, "in"), C)
        self.assertIn("request_id", self.refused("invalid_argument", enqueue, B, "r"))

    def test_the_cache_compares_content(self) -> None:
        def enqueue(data: bytes, name: str = "in") -> str:
            return self.start({"type": "h"}, files=[self.upload(name, data)], cache={"ttl": "3600s"})

        task = enqueue(A)
        self.assertEqual(enqueue(A), task)
        run = self.take("h")
        self.attach(run, "out", B)
        run.complete()
        self.assertEqual(self.outputs(enqueue(A)), {"out": B})
        self.await_files(1)
        self.assertEqual(len({task, enqueue(C), enqueue(A, "renamed")}), 3)

    def test_a_follow_up_task_takes_files_without_a_copy(self) -> None:
        run = self.handler(files=[self.upload("in", A)])
        files = [run.spec["files"][0] | {"name": "renamed"}, self.attach(run, "out", B)]
        run.end({"completed": {"enqueue": [child(files=files)]}})
        self.call("DeleteTask", taskId=run.id)
        follow_up = self.take("c")
        self.assertEqual([self.read_in(follow_up, name) for name in ("renamed", "out")], [A, B])
        self.await_files(2)
        missing = child(files=[files[0] | {"fileId": "gone"}])
        self.assertIn("does not exist", follow_up.report({"completed": {"enqueue": [missing]}}))

    def test_purges_and_the_deletion_of_a_queue(self) -> None:
        shared = self.upload("in", A)
        self.handler(files=[shared | {"name": str(number)} for number in range(700)]).reject()
        self.handler(files=[self.upload("in", A)]).end({"failed": {"retryAfter": "3600s", "error": {"message": "x"}}})
        self.start(child(files=[self.upload("in", B)]))
        self.start(child(files=[self.upload("in", B)], delay="3600s"))
        self.call("PurgeQueue", name="q")
        self.call("PurgeDeadTasks", queue="q")
        self.await_files(0)

        run = self.handler()
        files = [self.attach(run, "out", A), self.upload("unused", B)]
        run.complete()
        survivor = self.start(child(queue="other", files=[self.upload("shared", C)]))
        self.call("DeleteQueue", name="q", force=True)
        self.call("CompactStorage")  # it waits for the deletions
        until(lambda: self.storage_status().get("done"))
        for file in files:
            self.refused("invalid_argument", self.start, child(queue="other", files=[file]))
        self.assertEqual(self.read_input(survivor, "shared"), C)

    @slow
    def test_a_task_has_at_most_1000_outputs(self) -> None:
        run = self.handler()
        file = self.attach(run, "0", b"x")
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda number: run.call("AttachFile", file=file | {"name": str(number)}), range(1_000)))
        self.assertIn("1000", self.refused("invalid_argument", run.call, "AttachFile", file=file | {"name": "more"}))
        self.assertEqual(len(names(self.ends(run.complete(), "completed"))), 1_000)


class Retention(FileCase):
    def test_files_expire_with_their_tasks(self) -> None:
        self.with_clock()
        self.configure("q", resultRetention="600s", deadRetention="7200s")
        self.handler(files=[self.upload("in", A)]).reject()
        run = self.handler()
        self.attach(run, "out", B)
        run.complete()
        self.b.advance(590)
        self.assertEqual(self.read(run.id, "out"), B)
        self.b.advance(20)
        self.await_files(1)
        self.b.advance(7200)
        self.await_files(0)


if __name__ == "__main__":
    main()
