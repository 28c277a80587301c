#!/usr/bin/python3
"""The costs of the steps of durable handlers."""

from typing import Any

from cost_case import BURST, SECONDS_PER_TOKEN, CostCase, costing, report
from harness.messages import Json
from harness.task_case import Run
from harness.tiers import main

RELEASED: Json = {"released": {}}


def begin(run: Run, name: str, tokens: int, **fields: Any) -> float | None:
    """Returns the seconds until the body may start, or None if it may now."""
    delay = run.apply(name, origin={}, start={"namedCosts": {"tokens": tokens}, **fields}).get("retryDelay")
    return None if delay is None else float(delay.removesuffix("s"))


def store(run: Run, name: str) -> None:
    run.apply(name, origin={}, run={})


class StepCase(CostCase):
    def assert_waits(self, delay: float | None, tokens: int) -> None:
        assert delay is not None
        self.assertEqual(round(delay / SECONDS_PER_TOKEN), tokens)


class Bucket(StepCase):
    def setUp(self) -> None:
        self.with_clock()
        self.create()

    def test_each_attempt_takes_the_cost_once(self) -> None:
        run = self.handler()
        self.assertEqual([begin(run, "s", 1000), begin(run, "s", 1000), self.used()], [None, None, 1000])
        run.apply(
            "s", origin={}, run={"error": {"type": "Boom"}, "retryPolicy": {"maxAttempts": 2}, "retryAfter": "0s"}
        )
        self.assertEqual([begin(run, "s", 1000), self.used()], [None, 2000])
        run.end(RELEASED)
        run = self.take("h")
        self.assertEqual([begin(run, "s", 1000), self.used()], [None, 3000])

    def test_reports_correct_each_step(self) -> None:
        run = self.handler()
        for name, total, used in ("less", 300, 300), ("silent", None, 1300), ("more", 1800, 2800), ("none", 1800, 2800):
            begin(run, name, 1000)
            if total is not None:
                report(run, tokens=total)
            store(run, name)
            self.assertEqual(self.used(), used, name)
        begin(run, "late", 1000)
        store(run, "late")
        report(run, tokens=2000)
        self.assertEqual(self.used(), 3000)
        run.complete()
        self.assertEqual(self.used(), 3000)
        self.handler()
        self.assertEqual(self.used(), 3001, "steps do not raise the average of tasks")

    def test_steps_start_in_order_although_later_ones_leave_a_debt(self) -> None:
        first, second, third = (self.handler() for _ in range(3))
        self.assertIsNone(begin(first, "s", BURST - 2))
        self.assert_waits(begin(second, "s", 4000, once=True), 3999)
        self.assert_waits(begin(third, "s", 10), 4008)
        self.assert_waits(begin(third, "s", 10), 4008)
        first.complete()
        third.suspend("s")
        self.assertEqual(self.reasons(second.suspend("s")), ["CODE_THROTTLED"])
        self.b.advance(3999 * SECONDS_PER_TOKEN)
        run = self.take("h")
        self.assertEqual((run.id, self.used(), self.state(third.id)), (second.id, BURST + 9, "blocked"))
        self.assertEqual([begin(run, "s", 4000, once=True), self.used()], [None, BURST + 9])
        report(run, tokens=1000)
        store(run, "s")
        self.assertEqual(self.used(), BURST + 9 - 3000)

    def test_a_wake_takes_no_estimate(self) -> None:
        run = self.handler(namedCosts={"tokens": 2000})
        begin(run, "s", 500)
        store(run, "s")
        run.apply("wait", origin={}, signal={"name": "go"})
        self.signal(run.suspend("wait"), "go")
        self.take("h")
        self.assertEqual(self.used(), 2500)

    def test_a_waiting_task_gets_its_turn(self) -> None:
        run = self.handler()
        begin(run, "a", BURST - 100)
        task = self.start(costing(500))
        self.assertEqual(self.poll("c"), [])
        self.assert_waits(begin(run, "b", 200), 400)
        self.assertEqual(self.used(), BURST - 100)
        run.suspend("b")
        self.b.advance(401 * SECONDS_PER_TOKEN)
        self.assertEqual([one["taskId"] for one in self.poll("c")], [task])
        self.start(costing(500))
        self.assertEqual(self.poll("c"), [])
        self.assert_waits(begin(self.take("h"), "b", 200), 199)

    def test_an_invalid_cost_is_refused_before_the_step_exists(self) -> None:
        run = self.handler()
        self.assertIn("can never fit throttle llm", self.refused("invalid_argument", begin, run, "s", BURST + 1))
        self.assertIn("start.named_costs", self.refused("invalid_argument", begin, run, "s", 10**12 + 1))
        self.assertEqual(run.steps(), {})
        self.assertIsNone(begin(run, "s", BURST))


class OtherLimits(StepCase):
    """The throttle llm counts requests, and a second one counts tokens."""

    def setUp(self) -> None:
        self.with_clock()
        self.create(unit="requests")
        self.create(name="other")

    def wake(self, run: Run, wait: str = "wait") -> str:
        run.apply(wait, origin={}, signal={"name": "go"})
        self.signal(run.suspend(wait), "go")
        return run.id

    def after_step(self, **fields: Any) -> Run:
        run = self.handler(**fields)
        self.assertIsNone(begin(run, "s", 500))
        store(run, "s")
        return run

    def test_a_wake_takes_its_cost_in_another_unit_and_waits_for_it(self) -> None:
        self.wake(self.after_step(namedCosts={"requests": 4000}))
        run = self.take("h")
        self.assertEqual(self.used(), 8000)
        store(run, "second")
        task = self.wake(run, "again")
        self.assertIn("the task needs 4000", self.reason(task))
        self.b.advance(2001 * SECONDS_PER_TOKEN)
        self.assertEqual(self.take("h").id, task)

    def test_a_wake_waits_for_a_debt_in_a_unit_that_it_only_reports(self) -> None:
        run = self.after_step()
        report(run, requests=2 * BURST)
        self.assertIn("debt of 10000", self.reason(self.wake(run)))

    def test_the_steps_of_other_tasks_do_not_exempt_its_own_cost(self) -> None:
        run = self.handler()
        run.apply("s", origin={}, start={"namedCosts": {"requests": 1000}})
        run.complete()
        task = self.wake(self.after_step(namedCosts={"requests": 6000}))
        self.assertIn("the task needs 6000", self.reason(task))

    def test_a_new_unit_ends_the_exemption(self) -> None:
        run = self.after_step(namedCosts={"images": 6000})
        self.call("DeleteThrottle", name="llm")
        self.call("UpdateThrottle", name="other", unit="images")
        self.wake(run)
        self.take("h")
        (meter,) = self.call("GetThrottle", name="other")["throttle"]["meters"]
        self.assertEqual(int(meter["available"]), BURST - 6000)

    def test_a_concurrency_limit_counts_only_the_task(self) -> None:
        self.call("CreateThrottle", throttle={"name": "slots", "unit": "tokens", "maxRunning": 100})
        self.wake(self.after_step(namedCosts={"tokens": 60}))
        self.take("h")
        (meter,) = self.call("GetThrottle", name="slots")["throttle"]["meters"]
        self.assertEqual(int(meter["running"]), 60)


class Window(StepCase):
    def test_each_period_admits_its_limit(self) -> None:
        self.with_clock()
        self.create(rate={"tasks": 100, "period": "10000s"})
        run = self.handler()
        periods = [round((begin(run, str(number), 50) or 0) / 10_000) for number in range(6)]
        self.assertEqual(periods, [0, 0, 1, 1, 2, 2])


class Stored(StepCase):
    def test_a_reservation_survives_a_crash(self) -> None:
        self.on_disk()
        self.create()
        run = self.handler()
        begin(run, "a", BURST)
        self.assert_waits(begin(run, "b", 100), 100)
        run.end(RELEASED)
        self.crash()
        self.assert_waits(begin(self.take("h"), "b", 100), 100)
        self.assertEqual(self.used(), BURST + 100)


if __name__ == "__main__":
    main()
