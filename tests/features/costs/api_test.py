#!/usr/bin/python3
"""Named costs through the API and the CLI of a real broker."""

import tempfile
from pathlib import Path

from cost_case import BURST, RATE, SECONDS_PER_TOKEN, CostCase, costing, report
from harness.cli import CliCase
from harness.messages import Json, child, graph, lease_of, step
from harness.task_case import Run
from harness.tiers import main
from harness.waiting import until


class Limits(CostCase):
    def setUp(self) -> None:
        self.with_clock()
        self.create()

    def test_invalid_values_name_their_field(self) -> None:
        run = self.running(1)
        for costs in {"": 1}, {"a b": 1}, {"u" * 65: 1}, {"tokens": 10**12 + 1}, dict.fromkeys("abcdefghi", 1):
            for spec in child(namedCosts=costs), graph(step("c", task={"namedCosts": costs})):
                self.assertIn("task.named_costs:", self.refused("invalid_argument", self.start, spec))
            self.assertIn("costs:", self.refused("invalid_argument", report, run, **costs))
        self.refused("invalid_argument", report, run)
        self.assertIn("use named_costs", self.refused("invalid_argument", self.start, child(cost=12_000)))
        self.call("UpdateThrottle", name="llm", rate={"tasks": 2 * 10**9, "period": "60s"})
        for field, change in (
            ("unit", {"unit": "a b"}),
            ("unit", {"maxRunning": 5}),
            ("rate.tasks", {"unit": ""}),
            ("rate.tasks", {"rate": {"tasks": 2 * 10**9 + 1, "period": "60s"}}),
        ):
            self.assertIn(
                f"{field}:", self.refused("invalid_argument", self.call, "UpdateThrottle", name="llm", **change)
            )

    def test_plain_and_named_costs_are_independent(self) -> None:
        self.call("CreateThrottle", throttle={"name": "plain", "maxRunning": 10})
        self.running(3000, cost=4)
        self.assertEqual((self.used(), self.call("GetThrottle", name="plain")["throttle"]["running"]), (3000, "4"))

    def test_an_excess_is_charged_at_once_and_only_once(self) -> None:
        run = self.running(3000)
        for total in 12_000, 12_000, 5:
            report(run, tokens=total)
            self.assertEqual(self.used(), 12_000)
        run.complete()
        self.refused("aborted", report, run, tokens=20_000)
        task = self.start(costing(10))
        self.assertRegex(self.reason(task), "rate limit of 100 tokens per .*needs 10, .*debt of 2000")
        self.b.advance(2009 * SECONDS_PER_TOKEN)
        self.assertEqual(self.poll(), [])
        self.b.advance(SECONDS_PER_TOKEN)
        self.assertEqual(len(self.poll()), 1)

    def test_a_huge_report_does_not_overflow(self) -> None:
        for run in [self.running(1) for _ in range(3)]:
            report(run, tokens=10**12)
        self.assertEqual(self.used(), 100 * 3650)

    def test_a_refund_comes_with_the_outcome_and_starts_the_next_task(self) -> None:
        run = self.running(BURST)
        task = self.start(costing(9000))
        report(run, tokens=1000)
        self.assertEqual(self.poll(), [])
        run.reject()
        self.assertEqual(self.take("c").complete(), task)
        self.assertEqual(self.used(), BURST)

    def test_an_expired_lease_gets_no_refund(self) -> None:
        self.start(costing(3000))
        [first] = self.poll()
        self.call("ReportCost", **lease_of(first), costs={"tokens": 1})
        self.b.advance(400)
        self.take("c")
        self.refused("aborted", self.call, "ReportCost", **lease_of(first), costs={"tokens": 9000})
        self.assertEqual(self.used(), 6000)

    def test_a_refilled_bucket_gets_no_refund(self) -> None:
        run = self.running(3000)
        report(run, tokens=100)
        self.call("UpdateThrottle", name="llm", rate=RATE | {"tasks": 99})
        self.running(5000)
        report(run, tokens=150)
        run.complete()
        self.assertEqual(self.used(), 5050)

    def test_only_wakes_that_work_pay_again(self) -> None:
        run = self.running(3000)
        for name, used in ("first", 3000), ("idle", 3000), ("working", 6000):
            if name == "working":
                run.apply("body", run={})
            run.apply(name, sleep="60s")
            run.suspend(name)
            self.assertEqual(self.used(), used)
            self.b.advance(60)
            run = self.take("c")
            self.assertEqual(self.used(), used + 3000)
        run.complete()  # it may have worked after its last step
        self.assertEqual(self.used(), 9000)

    def nap(self, run: Run, name: str = "nap") -> None:
        run.apply(name, sleep="60s")
        run.suspend(name)
        self.b.advance(60)

    def test_a_wake_reserves_the_rest_of_the_estimate_or_the_overrun(self) -> None:
        self.call("CreateThrottle", throttle={"name": "at-once", "unit": "tokens", "maxRunning": BURST})
        run, total = self.running(1000), 0
        for number, (used, reserved) in enumerate([(600, 400), (0, 400), (400, 0), (100, 100), (1500, 1000)]):
            if used:
                report(run, tokens=used)
            total += used
            self.nap(run, f"nap{number}")
            run = self.take("c")
            self.assertEqual(self.used(), total + reserved)
            self.assertEqual(self.call("GetThrottle", name="at-once")["throttle"]["running"], "1000")
        run.complete()
        self.assertEqual(self.used(), total)

    def test_unreported_steps_do_not_run_free_repeatedly(self) -> None:
        run = self.running(1000)
        report(run, tokens=1000)
        for name, used in ("first", 1000), ("second", 2000):
            self.nap(run, name)
            run = self.take("c")
            self.assertEqual(self.used(), used)
            run.apply(f"{name}-body", run={})

    def test_a_wake_finishes_ahead_of_a_task_that_waits_for_tokens(self) -> None:
        runs = [self.running(4500), self.running(4500, key="k")]
        self.start(costing(BURST, "large"))
        self.session("large").say({"credit": 1})
        self.assertEqual(self.poll(), [])
        for run in runs:
            report(run, tokens=4400)
            self.nap(run)
            self.assertEqual(self.take("c").complete(), run.id)
        self.assertEqual(self.used(), 8800)

    def test_overlapping_wakes_do_not_starve_a_large_task(self) -> None:
        self.call("UpdateThrottle", name="llm", rate={"tasks": BURST, "period": "600s", "burst": BURST})
        run, other = self.running(3000), self.running(3000)
        report(run, tokens=100)
        report(other, tokens=100)
        large = self.start(costing(BURST, "large"))
        self.session("large").say({"credit": 1})
        self.nap(other)
        for number in range(15):
            stream = self.session("c")
            if "a task ahead of it" in str(self.call("ExplainTask", taskId=other.id)):
                break
            other = Run(self.b, stream, None)
            self.nap(run, f"nap{number}")
            run, other = other, run
        self.assertIn(number, range(5, 14))
        run.complete()
        self.b.advance(600)
        self.assertEqual(self.state(large), "running")

    def test_a_wake_waits_for_the_rest_of_its_estimate(self) -> None:
        run = self.running(3000)
        report(run, tokens=1000)
        self.nap(run)
        self.start(costing(9000, "other"))
        self.take("other").complete()
        self.assertIn("the task needs 2000, and the bucket has 0", self.reason(run.id))

    def test_a_started_workflow_survives_a_lower_limit(self) -> None:
        run = self.running(3000)
        run.apply("nap", sleep="60s")
        run.suspend("nap")
        self.call("UpdateThrottle", name="llm", rate=RATE | {"burst": 100})
        self.b.advance(60)
        self.assertEqual(self.take("c").complete(), run.id)

    def test_a_large_task_without_a_worker_delays_others_only_briefly(self) -> None:
        self.running(1).complete()
        large = self.start(costing(BURST, "large"))
        small = [self.start(costing(10)) for _ in range(2)]
        for reported in False, True:
            with self.session("large") as worker:
                worker.say({"credit": 1})
                until(lambda: "a task ahead of it needs 10000" in str(self.call("ExplainTask", taskId=small[1])))
            until(lambda: "no connected worker" in str(self.call("ExplainTask", taskId=large)))
            self.assertEqual(self.poll("c"), [])
            self.b.advance(15)
            self.assertEqual((len(self.poll("c")), "unused-capacity" in self.findings()), (1, reported))

    def test_a_large_task_outlasts_a_busy_worker_with_a_notice(self) -> None:
        self.session("large")  # without credit
        self.call("UpdateThrottle", name="llm", noRate=True, maxRunning=8)
        run = self.running(1)
        self.start(costing(8, "large"))
        self.call("EnqueueMany", tasks=[costing(1, queue="q")] * 50)
        self.assertEqual(self.poll("large"), [])
        run.complete()
        for _ in range(4):
            for _ in range(5):
                self.b.advance(16)
            small = self.poll("c")
            if self.poll("large"):
                self.assertIn("unused-capacity", self.findings())
                return
            self.call("Finish", queue="q", outcomes=[lease_of(small[0]) | {"completed": {}}])
        self.fail("the large task never started")

    def test_a_large_task_outlasts_a_worker_that_polls_rarely(self) -> None:
        self.call("UpdateThrottle", name="llm", noRate=True, maxRunning=8)
        run = self.running(1)
        self.start(costing(8, "large"))
        self.call("EnqueueMany", tasks=[costing(1, queue="q")] * 50)
        self.assertEqual(self.poll("large"), [])
        run.complete()
        for _ in range(6):
            for _ in range(10):
                self.b.advance(16)
            small = self.poll("c")
            if self.poll("large"):
                return
            self.call("Finish", queue="q", outcomes=[lease_of(small[0]) | {"completed": {}}])
        self.fail("the large task never started")

    def test_a_task_that_waits_for_tokens_holds_no_gpus(self) -> None:
        self.call("CreateThrottle", throttle={"name": "gpus", "unit": "gpus", "maxRunning": 8})
        self.running(5000).complete()
        self.start(child(namedCosts={"tokens": BURST, "gpus": 8}))
        self.assertEqual(self.poll(), [])
        self.start(child(queue="other", namedCosts={"gpus": 1}))
        self.assertIn("deliveries", self.call("Lease", queues=["other"], workerName="w", wait="0s"))

    def test_a_refund_omits_what_a_full_bucket_would_have_lost(self) -> None:
        run = self.running(10, runTimeout="86400s")
        report(run, tokens=0)
        self.b.advance(7 * SECONDS_PER_TOKEN)
        self.running(5000)
        run.complete()
        self.assertEqual(self.used(), 5000)

    def test_a_long_run_is_refunded_in_full_while_the_bucket_stays_low(self) -> None:
        self.call("UpdateThrottle", name="llm", rate=RATE | {"burst": 10})
        run = self.running(10, runTimeout="86400s")
        report(run, tokens=5)
        for _ in range(8):
            self.b.advance(5 * SECONDS_PER_TOKEN)
            self.running(5).complete()
        run.complete()
        self.assertEqual(self.throttle()["meters"][0]["available"], "5")

    def test_a_missing_cost_counts_as_the_average_of_reports(self) -> None:
        self.start(child(namedCosts={"token": 500}))
        run = self.take("c")
        self.assertEqual(self.used(), 1)
        report(run, tokens=700, unknown=2)
        run.complete()
        self.start(child())
        self.take("c")
        self.assertEqual(self.used(), 1400)

    def test_a_task_that_can_never_fit_is_rejected(self) -> None:
        large, small = costing(BURST + 1, queue="q"), costing(BURST, queue="q")
        nested = {"queue": "q", **graph(step("c", task={"namedCosts": large["namedCosts"]}))}
        cases: list[tuple[str, Json, str]] = [
            ("Enqueue", {"task": large}, "task"),
            ("Enqueue", {"task": large | {"cache": {"ttl": "60s"}}}, "task"),
            ("Enqueue", {"task": nested}, "task"),
            ("EnqueueMany", {"tasks": [small, large]}, "tasks[1]"),
            ("UpdateTask", {"taskId": self.start(small), "spec": {"namedCosts": large["namedCosts"]}}, "spec"),
        ]
        for method, request, field in cases:
            message = self.refused("invalid_argument", self.b.grpc, method, request)
            self.assertIn(f"{field}.named_costs:", message)
            self.assertIn("10001 tokens can never fit throttle llm, whose burst is 10000", message)
        self.start(large | {"queue": "other"})
        self.call("UpdateThrottle", name="llm", rate={"tasks": 100, "period": "60s"})
        self.assertIn("whose rate is 100", self.refused("invalid_argument", self.start, costing(101)))

    def test_an_unset_burst_stays_unset(self) -> None:
        rate = {"tasks": 100, "period": "60s"}
        self.call("UpdateThrottle", name="llm", rate=rate)
        self.assertEqual(self.throttle()["rate"], rate)

    def test_demand_counts_tokens_before_any_task_has_run(self) -> None:
        self.call("EnqueueMany", tasks=[costing(2500, queue="q")] * 50)
        self.assertEqual(self.call("GetDemand", queues=["q"])["startable"], "4")


class Stored(CostCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_a_task_that_can_never_fit_says_so(self) -> None:
        large, small = self.start(costing(BURST + 1, key="k")), self.start(costing(5, key="k"))
        self.create()
        message = "10001 tokens can never fit throttle llm, whose burst is 10000"
        self.assertIn(message, self.reason(large))
        self.assertEqual(self.take("c").complete(), small)
        self.assertIn(message, self.ends(large, "dead")["attempts"][0]["error"]["message"])
        self.call("UpdateTask", taskId=large, spec={"namedCosts": {"tokens": 7}}, retry=True)
        self.assertEqual((self.take("c").complete(), self.used()), (large, 12))

        parent = self.start(graph(step("c", task={"namedCosts": {"tokens": BURST}})))
        self.call("UpdateThrottle", name="llm", rate=RATE | {"burst": BURST - 1})
        self.session("c").say({"credit": 1})
        self.assertIn("10000 tokens can never fit", self.failure(parent))

    def test_a_missing_cost_counts_as_the_average_after_a_crash(self) -> None:
        self.create()
        for tokens in 1000, 3000:
            self.running(tokens).complete()
        self.crash()
        self.start(child())
        self.take("c").complete()
        self.assertEqual(self.used(), 6000)

    def test_crashes_keep_charges_and_refund_once(self) -> None:
        self.create()
        leases = []
        for actual in 5000, 1000:
            self.start(costing(3000))
            leases.append(lease_of(self.poll()[0]))
            self.call("ReportCost", **leases[-1], costs={"tokens": actual})
        self.crash()
        self.call("ReportCost", **leases[0], costs={"tokens": 5000})
        self.assertEqual(self.used(), 8000)
        for _ in range(2):
            self.crash()
            self.call("Finish", queue="q", outcomes=[lease | {"completed": {}} for lease in leases])
            self.assertEqual(self.used(), 6000)

    def test_a_concurrency_limit_counts_declared_amounts(self) -> None:
        self.start(costing(6))
        lease = lease_of(self.poll()[0])
        self.create(rate=None, maxRunning=8)
        self.call("ReportCost", **lease, costs={"tokens": 1})
        self.crash()
        task = self.start(costing(3))
        self.assertIn("concurrency limit of 8 tokens: the task needs 3, and running tasks use 6", self.reason(task))
        self.call("Finish", queue="q", outcomes=[lease | {"completed": {}}])
        self.assertEqual((self.take("c").id, self.throttle()["running"]), (task, "3"))


class Cli(CostCase, CliCase):
    def test_throttles(self) -> None:
        flags = ("--queue=unused", "--rate=300000000/m")
        self.cli("throttle", "create", "llm", *flags, code=2)
        self.assertIn("300,000,000 tokens/1m", self.cli("throttle", "create", "llm", *flags, "--unit=tokens")[0])
        self.assertEqual(self.cli_json("throttle", "update", "llm", "--rate=2000000/m")["unit"], "tokens")
        self.assertFalse(self.cli_json("throttle", "update", "llm", "--rate=5/m", "--unit", "").get("unit"))

    def test_an_idle_meter_keeps_its_name(self) -> None:
        self.cli("throttle", "create", "tenants", "--queue=idle", "--per=group", "--rate=1/24h")
        self.running(1, "idle", group="acme").complete()
        self.running(1, "idle", group="initech", resultRetention="0s").complete()
        shown = self.cli("throttle", "get", "tenants")[0]
        self.assertIn("acme", shown)
        self.assertIn("(unknown group)", shown)

    def test_tasks(self) -> None:
        task = self.cli("enqueue", "--cost", "tokens=12000", "--cost=3", "--cost", "requests=0", "q", "t")[0].strip()
        self.assertIn(" 3, requests=0, tokens=12000\n", self.cli("task", "get", task)[0])
        self.cli("task", "update", task, "--cost", "tokens=5")
        self.assertIn(" 3, requests=0, tokens=5\n", self.cli("task", "get", task)[0])
        self.cli("task", "update", task, "--clear", "named-costs")
        self.assertNotIn("tokens", self.cli("task", "get", task)[0])
        for wrong in "tokens", "tokens=", "=5", "tokens=-1", "tokens=1.5", "0", "12000":
            self.assertIn("such as tokens=12000", self.cli("enqueue", "q", "t", "--cost", wrong, code=2)[1])

    def test_schedules(self) -> None:
        self.cli("schedule", "create", "nightly", "q", "t", "--every=24h", "--cost=tokens=5")
        self.assertIn("tokens=5", self.cli("schedule", "get", "nightly")[0])
        for flag, costs in ("--priority=1", {"tokens": "5"}), ("--cost=gpus=2", {"gpus": "2", "tokens": "5"}):
            self.cli("schedule", "update", "nightly", flag)
            self.assertEqual(self.call("GetSchedule", name="nightly")["schedule"]["task"]["namedCosts"], costs)

    def test_workflow_files(self) -> None:
        file = Path(self.enterContext(tempfile.TemporaryDirectory())) / "flow.yaml"
        file.write_text("name: f\nqueue: q\nsteps:\n  a: {type: t, cost: {tokens: 9}}\n  b: {type: t, cost: 2}\n")
        root = self.cli("workflow", "run", str(file))[0].strip()
        self.assertEqual(self.get(self.child_of(root, "a"))["spec"]["namedCosts"], {"tokens": "9"})
        self.assertEqual(self.get(self.child_of(root, "b"))["spec"]["cost"], 2)
        file.write_text(file.read_text().replace("9", "many"))
        self.assertRegex(self.cli("workflow", "run", str(file), code=2)[1], ":4:.*expected a whole number of tokens")


if __name__ == "__main__":
    main()
