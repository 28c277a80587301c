#!/usr/bin/python3
"""The recent runs of schedules, and the findings about them."""

import subprocess

from admin_case import HOUR, AdminCase, rule
from harness.messages import Json, child, graph, step, word
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until

FAILED: Json = {"failed": {"error": {"type": "Boom", "message": "it broke"}}}
ERROR = "Boom: it broke"
DELETED = "the task was deleted"
OVERLAPPED = "the run had not finished when the next one cancelled it"
FAILING = [("schedule-failing", "SEVERITY_PROBLEM")]


class Runs(AdminCase):
    def shown(self, name="s"):
        return self.call("GetSchedule", name=name)["schedule"]

    def runs(self, name="s"):
        return [(word(run["state"]), run.get("error", "")) for run in self.shown(name).get("runs", [])]

    def run_now(self, name="s", **fields):
        return self.call("RunScheduleNow", name=name, **fields)["taskId"]

    def die(self):
        self.run_now()
        return self.take("c").reject()

    def found(self):
        return [one for one in self.call("GetStatus").get("findings", []) if one["kind"] == "KIND_SCHEDULE"]

    def expect(self, findings):
        until(lambda: [(one["code"], one["severity"]) for one in self.found()] == findings)

    def cli(self, *arguments):
        command = [BIN / "penstock", "--broker", f"127.0.0.1:{self.b.grpc_port}", *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    def test_a_dead_run_is_a_problem_until_a_later_one_succeeds(self):
        self.with_clock()
        self.schedule("s")
        self.b.advance(HOUR)
        run = self.take("c")
        self.assertEqual(self.runs(), [("running", "")])
        run.reject()
        self.die()
        self.assertEqual(self.runs(), [("dead", ERROR)] * 2)
        self.expect(FAILING)
        self.assertRegex(self.found()[0]["cause"], f"^2 recent runs failed.*{ERROR}$")
        self.assertRegex(
            self.cli("schedule", "get", "s"), f"(?s)state +failing.*task {run.id}  dead: {ERROR}.*0 rejected"
        )
        self.assertRegex(self.cli("schedule", "list"), f"dead .*failing +{ERROR}")
        self.start(child())
        self.take("c").complete()
        self.assertEqual(self.shown()["failedRuns"], 2, "another task of the same type is not a run")
        self.run_now()
        self.take("c").complete()
        self.assertEqual(self.runs(), [("completed", ""), ("dead", ERROR), ("dead", ERROR)])
        self.expect([])

    def test_retries_become_a_problem_at_the_third_failure(self):
        self.with_clock()
        self.schedule("s")
        task = self.run_now()
        for attempt in 1, 2, 3:
            self.assertEqual(self.found(), [])
            self.take("c").end(FAILED)
            self.assertEqual(
                (self.runs(), self.shown()["runs"][0]["failedAttempts"]), ([("retryable", ERROR)], attempt)
            )
            self.b.advance(60)
        self.expect(FAILING)
        self.assertEqual(self.take("c").complete(), task)
        self.assertEqual(self.runs(), [("completed", "")])
        self.expect([])

    def test_a_redrive_a_pause_and_a_deletion_end_the_problem(self):
        self.with_clock()
        self.schedule("s")
        first = self.die()
        self.die()
        self.call("RetryTask", taskId=first)
        self.assertEqual(self.shown()["failedRuns"], 2)
        self.expect(FAILING)
        self.take("c").complete()
        self.expect([])
        for methods in ["PauseSchedule", "ResumeSchedule"], ["DeleteSchedule"]:
            self.die()
            self.expect(FAILING)
            for method in methods:
                self.call(method, name="s")
                self.expect([])

    def test_runs_survive_a_crash_and_go_on(self):
        self.on_disk()
        self.schedule("s")
        self.die()
        task = self.run_now(requestId="once")
        self.crash()
        self.assertEqual(self.run_now(requestId="once"), task)
        self.assertEqual(self.runs(), [("available", ""), ("dead", ERROR)])
        self.expect(FAILING)
        self.take("c").complete()
        self.crash()
        self.assertEqual(self.runs(), [("completed", ""), ("dead", ERROR)])
        self.assertNotEqual(self.run_now(requestId="other"), task)

    def test_an_error_outlasts_retention_but_not_a_deletion(self):
        self.with_clock()
        self.configure("q", deadRetention="60s")
        self.schedule("s")
        expired, _ = self.die(), self.die()
        self.b.advance(600)
        until(lambda: self.count("dead") == 0)
        retained = self.die()
        self.run_now()
        retrying = self.take("c").end(FAILED)
        self.assertEqual(self.runs(), [("retryable", ERROR)] + [("dead", ERROR)] * 3)
        for task in expired, retained, retrying:
            self.call("DeleteTask", taskId=task)
        self.assertEqual(self.runs(), [("cancelled", DELETED), ("dead", DELETED), ("dead", ERROR), ("dead", DELETED)])
        self.call("DeleteQueue", name="q", force=True)
        self.assertNotIn("it broke", str([self.shown(), self.found()]))

    def test_a_backlog_keeps_its_oldest_runs_and_the_history_is_bounded(self):
        self.with_clock()
        self.schedule("s")
        tasks = [self.run_now() for _ in range(14)]
        self.assertEqual([run["taskId"] for run in reversed(self.shown()["runs"])], tasks[:9] + tasks[-1:])
        self.process("c", 14)
        self.run_now()
        self.take("c").end({"failed": {"reject": True, "error": {"message": "x" + "é" * 500}}})
        self.assertEqual(self.runs(), [("dead", "x" + "é" * 99 + "...")] + [("completed", "")] * 9)
        self.assertEqual(len(self.call("ListSchedules")["schedules"][0]["runs"]), 5)

    def test_expired_purged_and_dead_lettered_runs_and_workflows(self):
        self.with_clock()
        self.configure("letters")
        self.configure("routed", deadLetterQueue="letters", retryPolicy={"maxAttempts": 1})
        self.schedule("late", task=child("late"), startWithin="1s")
        self.schedule("purged", task=child(queue="purged"))
        self.schedule("routed", task=child(queue="routed"))
        self.schedule("flow", task={"queue": "q", **graph(step("c"))})
        tasks = {name: self.run_now(name) for name in ("late", "purged", "routed", "flow")}
        self.call("PurgeQueue", name="purged")
        self.take("c", "routed").end(FAILED)
        self.take("c", "letters").complete()
        self.take("c").reject()
        self.b.advance(60)
        self.ends(tasks["late"], "dead")
        self.assertEqual(self.runs("late"), [("dead", "the task did not start before its deadline")])
        self.assertEqual(self.runs("routed"), [("dead", ERROR)])
        self.assertIn(self.failure(tasks["flow"]), self.shown("flow")["lastRunError"])
        until(lambda: self.runs("purged") == [("cancelled", "")])

    def test_runs_that_their_successors_keep_cancelling_are_a_problem(self):
        self.with_clock()
        self.schedule("s", overlap="OVERLAP_CANCEL_PREVIOUS")
        for _ in range(3):
            self.run_now()
            self.assertEqual(self.found(), [])
        self.run_now()
        self.assertEqual(self.runs(), [("available", "")] + [("cancelled", OVERLAPPED)] * 3)
        self.expect(FAILING)
        self.assertRegex(self.found()[0]["cause"], f"^3 recent runs failed.*{OVERLAPPED}$")
        self.take("c").complete()
        self.expect([])

    def test_a_rejected_tick_is_a_problem(self):
        self.with_clock()
        self.configure("q", maxWaiting=1)
        self.start(child())
        self.schedule("s")
        self.b.advance(HOUR)
        self.expect(FAILING)
        self.assertIn("rejected", self.found()[0]["cause"])
        self.take("c").complete()
        self.b.advance(60)
        self.expect([])

    def test_teams_see_only_their_findings_and_a_lost_permission_is_a_problem(self):
        self.on_disk(access=[rule("ann", "q", "shared"), rule("bob", "bob")])
        self.token = "ann"
        self.schedule("s", task={"queue": "q", **graph(step("c", task={"queue": "shared"}))})
        self.assertEqual(self.found(), [])
        self.b.write_access([rule("ann", "q"), rule("bob", "bob"), rule("new", "none")])
        self.b.web("ListQueues", {}, "new")  # an unknown token makes the broker reload the file
        self.expect([("schedule-suspended", "SEVERITY_PROBLEM")])
        self.token = "bob"
        self.assertEqual(self.found(), [])

    def test_errors_do_not_move_to_another_queue(self):
        self.with_clock()
        self.schedule("s")
        self.die()
        self.call("UpdateSchedule", name="s", task={"queue": "other"}, updateMask="task.queue")
        self.assertEqual(self.runs(), [("dead", "the task failed in another queue")])


if __name__ == "__main__":
    main()
