#!/usr/bin/python3
"""Workflows that a worker's code cannot continue."""

import shutil
import subprocess
from datetime import datetime

from harness.messages import Json, child, graph, lease_of, step
from harness.paths import BIN
from harness.task_case import Run
from harness.tiers import main
from harness.waiting import until
from workflow_case import WorkflowCase


def stopped(reason: str, name: str = "charge", message: str = "it was not called") -> Json:
    error = {"type": "Stopped", "message": message}
    return {"failed": {"reject": True, "stop": f"STOP_REASON_{reason}", "step": name, "error": error}}


MISMATCH, INVALID = stopped("MISMATCH"), stopped("INVALID_STEP")


class StoppedCase(WorkflowCase):
    def waiting(self, **fields: object) -> Run:
        """Returns a run that has stored a result and waits for a signal."""
        run = self.handler(retryPolicy={"maxAttempts": 1}, **fields)
        run.apply("charge", run={}, origin={})
        run.apply("go", signal={"name": "go"}, origin={"afterSequence": 1})
        return run

    def outcomes(self, task: str) -> list[str]:
        return [one.get("outcome", "").removeprefix("ATTEMPT_OUTCOME_") for one in self.get(task).get("attempts", [])]

    def listed(self) -> list[str]:
        found = self.call("ListTasks", filter={"queue": "q", "stopped": True})
        return [task["taskId"] for task in found.get("tasks", [])]


class Stopped(StoppedCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_it_keeps_everything_and_survives_a_crash(self) -> None:
        parent = self.start(graph(step("h")))
        run = self.take("h")
        run.apply("undo", deferred=child("undo"), origin={})
        running = run.apply("c", call=child(), origin={})["taskId"]
        run.apply("go", signal={"name": "go"}, origin={})
        task = run.end(stopped("INVALID_STEP", "c", "x" * 2000))
        self.signal(task, "go")
        self.assertEqual(self.state(running), "available")
        self.take("c").complete()
        self.blocked(self.waiting().suspend("go"))
        self.crash()
        found = self.get(task)
        self.assertEqual((found["stop"]["reason"], found["stop"]["step"]), ("STOP_REASON_INVALID_STEP", "c"))
        self.assertEqual(len(found["stop"]["message"]), 1024)
        self.assertEqual((found.get("attempt", 0), found["attempts"][0]["error"]["type"]), (0, "Stopped"))
        self.assertEqual((self.state(task), self.state(parent)), ("blocked", "blocked"))
        self.assert_steps(task, undo="pending", c="completed", go="running")
        self.assertEqual((self.count("stopped"), self.count("failedTotal"), self.listed()), (1, 0, [task]))
        self.assertEqual(self.reasons(task), ["CODE_STOPPED"])
        self.assertIn("CODE_STOPPED", self.reasons(parent))

    def test_each_kind_of_retry_replays_it(self) -> None:
        other = self.waiting().suspend("go")
        task = self.waiting().end(INVALID)
        for method in "RetryWorkflow", "RetryTask":
            self.call(method, taskId=task)
            self.take("h").end(INVALID)
            self.refused("failed_precondition", self.call, method, taskId=other)
        job = self.await_bulk(self.start_bulk("BULK_ACTION_RETRY"))
        self.assertEqual((job["changed"], job.get("skipped", "0")), ("1", "0"))
        self.assertEqual(self.outcomes(task), ["STOPPED"])
        self.take("h").complete()
        self.assertNotIn("stop", self.ends(task, "completed"))
        self.assertEqual(self.count("stopped"), 0)

    def test_a_retry_from_a_step_removes_it_and_cancels_later_children(self) -> None:
        run = self.waiting()
        later = run.apply("c", call=child(), origin={})["taskId"]
        task = run.end(INVALID)
        self.call("RetryWorkflow", taskId=task, fromStep="go")
        self.ends(later, "cancelled")
        run = self.take("h")
        self.assertEqual(list(run.steps()), ["charge"])
        self.refused("failed_precondition", self.call, "RetryWorkflow", taskId=task, fromStep="charge")

    def test_progress_or_another_outcome_clears_the_stop(self) -> None:
        task = self.waiting().end(INVALID)
        self.call("RetryTask", taskId=task)
        run = self.take("h")
        self.assertEqual((self.listed(), self.count("stopped")), ([task], 1))
        run.apply("ship", run={}, origin={})
        self.assertEqual((self.listed(), self.count("stopped")), ([], 0))
        run.end(INVALID)
        self.call("RetryTask", taskId=task)
        self.take("h").suspend("go")
        self.assertEqual((self.listed(), self.count("stopped"), self.outcomes(task)), ([], 0, ["STOPPED"] * 2))

    def test_a_cancellation_runs_its_cleanup(self) -> None:
        run = self.waiting()
        run.apply("undo", deferred=child("undo"), origin={})
        task = run.end(INVALID)
        self.call("CancelTask", taskId=task)
        self.assertEqual(self.count("stopped"), 0)
        self.take("undo").complete()
        self.assertNotIn("stop", self.ends(task, "cancelled"))

    def test_a_deletion_and_a_purge_end_its_count(self) -> None:
        first, _ = (self.waiting().end(INVALID) for _ in range(2))
        self.call("DeleteTask", taskId=first)
        self.assertEqual(self.count("stopped"), 1)
        self.call("PurgeQueue", name="q")
        until(lambda: self.count("stopped") == 0)

    def test_a_repair_recounts_them(self) -> None:
        replayed, cancelled, idle = (self.waiting().end(INVALID) for _ in range(3))
        self.waiting().suspend("go")
        self.call("CancelTask", taskId=cancelled)
        self.call("RetryWorkflow", taskId=replayed)
        self.b.stop()
        data, saved = self.b.folder / "data", self.b.folder / "saved"
        repair = [BIN / "penstock-broker", "--data-dir", data, "--repair", "--to", saved]
        subprocess.run(repair, check=True, capture_output=True)
        shutil.rmtree(data)
        saved.rename(data)
        self.b.start()
        self.assertEqual((self.count("stopped"), set(self.listed())), (2, {replayed, idle}))
        self.assertEqual(self.take("h").complete(), replayed)
        self.assertEqual((self.count("stopped"), self.reasons(idle)), (1, ["CODE_STOPPED"]))

    def test_a_plain_task_is_rejected_and_reaches_the_dead_hook(self) -> None:
        task = self.start({"type": "h"})
        run = self.take("h", types=[{"type": "h", "deadHook": True}])
        run.apply("charge", run={}, origin={})
        run.stream.say({"frameNumber": 1, "outcomes": [lease_of(run.delivery) | INVALID]})
        dead = next(frame["deadTasks"][0] for frame in run.stream if "deadTasks" in frame)
        self.assertEqual((dead["task"]["taskId"], dead["deadReason"]), (task, "DEAD_REASON_REJECTED"))
        self.assertNotIn("stop", self.ends(task, "dead"))

    def test_a_child_without_steps_stops_until_a_retry(self) -> None:
        parent = self.start(graph(step("h")))
        task = self.take("h").end(MISMATCH)
        self.assertEqual(self.get(task)["stop"]["reason"], "STOP_REASON_INVALID_STEP")
        self.crash()
        self.call("RetryWorkflow", taskId=task)
        self.take("h").complete()
        self.ends(parent, "completed")

    def test_a_delivery_names_the_first_step_that_a_replay_must_call(self) -> None:
        run = self.handler()
        self.assertNotIn("firstStep", run.delivery)
        run.apply("forgotten", run={"error": {"message": "no"}}, origin={})
        run.apply("charge", run={}, origin={})
        run.end({"released": {}})
        self.assertEqual(self.take("h").delivery["firstStep"], "charge")

    def test_a_pull_worker_can_stop_it(self) -> None:
        task = self.waiting().end({"released": {"interrupted": False}})
        delivery = self.call("Lease", queues=["q"], types=["h"], durableSteps=True)["deliveries"][0]
        self.assertEqual(delivery["firstStep"], "charge")
        self.call("Finish", queue="q", outcomes=[lease_of(delivery) | INVALID])
        self.assertEqual(self.listed(), [task])


class Clock(StoppedCase):
    def setUp(self) -> None:
        self.with_clock()

    def test_a_mismatch_is_replayed_less_and_less_often(self) -> None:
        task = self.waiting().end(MISMATCH)
        first = self.get(task)["stop"]["time"]
        for seconds in 1000, 100_000:
            self.b.advance(seconds)
            self.take("h").end(MISMATCH)
            found = self.get(task)
            due = (datetime.fromisoformat(found["runTime"]) - datetime.fromisoformat(first)).total_seconds()
            self.assertEqual(found["stop"]["time"], first)
            self.assertAlmostEqual(due, 1250 if seconds == 1000 else 101_600, delta=100)
        self.assertEqual(self.outcomes(task), ["STOPPED"])
        self.assertIn("endTime", self.call("ExplainTask", taskId=task)["reasons"][0])

    def test_an_invalid_step_waits_until_the_life_timeout(self) -> None:
        task = self.waiting(lifeTimeout="86400s").end(INVALID)
        self.b.advance(80_000)
        self.assertEqual(self.state(task), "blocked")
        self.b.advance(10_000)
        self.assertEqual(self.ends(task, "dead")["deadReason"], "DEAD_REASON_TIMED_OUT")
        self.assertEqual(self.count("stopped"), 0)


if __name__ == "__main__":
    main()
