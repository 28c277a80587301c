#!/usr/bin/python3
"""Steps that start at most once, the delays of a step's retries, and the run timeout between steps."""

from typing import Any

from harness.messages import Json, lease_of
from harness.task_case import Run
from harness.tiers import main
from workflow_case import WorkflowCase

RELEASED: Json = {"released": {}}


def seconds(duration: str) -> float:
    return float(duration.removesuffix("s"))


def fail(run: Run, attempts: int = 3, **fields: Any) -> Json:
    """Stores a failed attempt, whose backoff is 1,000 seconds."""
    policy = {"maxAttempts": attempts, "initialBackoff": "1000s", "maxBackoff": "1000s", "jitter": 0}
    return run.apply("s", origin={}, run={"error": {"type": "Busy"}, "retryPolicy": policy, **fields})


class Once(WorkflowCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_a_step_fails_if_its_run_ends_without_storing_it(self) -> None:
        for outcome in RELEASED, {"failed": {"retryAfter": "0s"}}:
            run = self.handler()
            for _ in range(2):
                self.assertEqual(run.apply("s", origin={}, start={"once": True})["state"], "STEP_STATE_PENDING")
            run.end(outcome)
            self.crash()
            run = self.take("h")
            step = run.apply("s", origin={}, start={"once": True})
            self.assertEqual((step["state"], step["error"]["type"]), ("STEP_STATE_FAILED", "interrupted"))
            self.assertEqual((step["attempts"], step["sequence"], step.get("result")), (1, 1, None))
            run.complete()

    def test_only_a_retry_of_the_workflow_starts_it_again(self) -> None:
        run = self.handler()
        run.apply("s", origin={}, start={"once": True})
        run.apply("s", origin={}, run={"error": {"type": "Boom"}})
        run.end(RELEASED)
        run = self.take("h")
        self.assertEqual(run.steps()["s"]["error"]["type"], "Boom")
        self.call("RetryWorkflow", taskId=run.reject())
        self.assertEqual(self.take("h").steps()["s"]["state"], "STEP_STATE_PENDING")

    def test_a_start_can_be_taken_back(self) -> None:
        run = self.handler()
        run.apply("s", origin={}, start={"once": True})
        run.apply("s", origin={}, start={})
        run.end(RELEASED)
        step = self.take("h").steps()["s"]
        self.assertEqual((step["state"], step.get("required")), ("STEP_STATE_PENDING", None))


class Delays(WorkflowCase):
    def setUp(self) -> None:
        self.with_clock()

    def assert_delay(self, step: Json, expected: int) -> None:
        self.assertAlmostEqual(seconds(step["retryDelay"]), expected, delta=99)

    def test_retry_after_replaces_or_extends_the_backoff(self) -> None:
        self.assert_delay(fail(self.handler()), 1000)
        self.assert_delay(fail(self.handler(), retryAfter="500s"), 500)
        self.assert_delay(fail(self.handler(), retryAfter="500s", keepBackoff=True), 1000)
        self.assert_delay(fail(self.handler(), retryAfter="2000s", keepBackoff=True), 2000)
        self.refused("invalid_argument", fail, self.handler(), retryAfter="-1s")

    def test_a_cooldown_holds_back_other_tasks_and_retries(self) -> None:
        early, cooling, late = (self.handler() for _ in range(3))
        fail(early, retryAfter="0s")
        self.assertNotIn("retryDelay", early.apply("s", origin={}, start={}))
        fail(cooling, attempts=1, retryAfter="3000s", cool="COOL_SCOPE_TYPE")
        self.assert_delay(early.apply("s", origin={}, start={}), 3000)
        self.assert_delay(fail(late), 3000)
        self.assertIn("cooldown", str(self.call("ExplainTask", taskId=self.start({"type": "h"}))))

    def test_a_cooldown_lasts_for_the_backoff_by_default(self) -> None:
        cooling, other = self.handler(), self.handler()
        fail(cooling, cool="COOL_SCOPE_QUEUE")
        self.assert_delay(fail(other, retryAfter="0s"), 1000)

    def test_progress_restarts_the_run_timeout_within_the_life_timeout(self) -> None:
        run = self.handler(runTimeout="3000s", lifeTimeout="4000s")
        self.assertEqual(run.call("ApplyStep", name="a", origin={}, start={})["runTimeout"], "3000s")
        self.assertEqual(run.call("ApplyStep", name="a", origin={}, run={})["runTimeout"], "3000s")
        self.assertEqual(run.call("ApplyStep", poll={"seen": 0})["runTimeout"], "3000s")
        self.assertNotIn("runTimeout", run.call("ApplyStep", poll={"seen": 1}))
        fail(run)
        self.assertNotIn("runTimeout", run.call("ApplyStep", name="s", origin={}, start={}))
        self.b.advance(2000)
        self.assertAlmostEqual(seconds(run.call("ApplyStep", name="b", run={})["runTimeout"]), 2000, delta=99)

    def test_progress_lets_a_pull_worker_extend_its_lease(self) -> None:
        task = self.start({"type": "h"}, runTimeout="500s")
        [delivery] = self.call("Lease", queues=["q"], workerName="w", durableSteps=True, duration="500s")["deliveries"]
        for name in "abc":
            self.b.advance(300)
            self.call("ApplyStep", **lease_of(delivery), name=name, run={})
            self.call("Extend", queue="q", leases=[lease_of(delivery) | {"duration": "500s"}])
        self.assertEqual(self.state(task), "running")


if __name__ == "__main__":
    main()
