#!/usr/bin/python3
"""docs/reference/metrics.md, with a real standalone broker."""

import os
import re
import subprocess
from pathlib import Path
from typing import Any
from unittest import mock

from harness.broker import Broker, Case
from harness.paths import BIN
from harness.scrape import scrape
from harness.tiers import main, slow
from harness.waiting import until
from stats_test import cli, done, run

REFERENCE = (Path(__file__).parents[3] / "docs/reference/metrics.md").read_text()


def schedule(broker: Broker, name: str, queue: str = "q", **more: Any) -> None:
    definition = {"name": name, "times": {"interval": "3600s"}, "task": {"queue": queue, "type": "t"}, **more}
    broker.web("CreateSchedule", {"schedule": definition})


class Basics(Case):
    def test_types_have_exact_buckets_and_vanish_with_their_queue(self) -> None:
        broker = self.broker(dev=True)
        run(broker, "mail", done("send", 1), done("send", 1.000001), ("flaky", 100, "failed"))
        self.assertEqual(broker.web("GetStats")["total"]["completed"], "2")
        run(broker, "mail", done("send", 7))
        broker.web("CancelTask", {"taskId": broker.enqueue("mail")})
        metrics = scrape(broker)
        for name, counts in {"send": [3, 0, 0], "t": [0, 1, 0], "flaky": [0, 0, 1]}.items():
            self.assertEqual(metrics.values("type_tasks_finished_total", queue="mail", type=name), counts)
        self.assertEqual(metrics.values("type_attempts_failed_total", type="flaky"), [1])
        for bound, count in {"0.5": 0, "1": 1, "2.5": 2, "5": 2, "10": 3}.items():
            self.assertEqual(metrics.values("type_run_seconds_bucket", type="send", le=bound), [count])
            self.assertEqual(metrics.values("task_run_seconds_bucket", le=bound), [count])
        self.assertEqual(metrics.values("type_run_seconds_sum", type="send"), [9.000001])
        self.assertEqual(metrics.values("type_wait_seconds_count", type="send"), [3])
        self.assertEqual(broker.web("GetStats")["total"]["completed"], "3")
        broker.web("DeleteQueue", {"name": "mail", "force": True})
        self.assertNotIn('"mail"', scrape(broker).text)

    def test_findings_beyond_the_limits_are_counted(self) -> None:
        broker = self.broker(dev=True)
        for number in range(230):
            broker.enqueue(f"q{number}")
        broker.advance(120)
        until(lambda: scrape(broker).values("finding", code="no-worker", subject="_other") == [30])
        self.assertEqual(sum(scrape(broker).values("finding", code="no-worker")), 230)
        status = broker.web("GetStatus")
        self.assertEqual((status["problemCount"], len(status["findings"])), (230, 200))
        shown = subprocess.run(
            [BIN / "penstock", "--broker", f"127.0.0.1:{broker.grpc_port}", "status"], capture_output=True, text=True
        )
        self.assertEqual((shown.returncode, shown.stdout.count("[no-worker]")), (1, 30))
        self.assertIn("not shown: 200 problems", shown.stdout)

    def test_calls_and_denied_follow_up_tasks(self) -> None:
        broker = self.broker(access=[{"who": ["ann"], "queues": ["q"], "rights": ["all"]}], dev=True)
        task = broker.enqueue(token="ann")
        broker.finish("q", {"completed": {"enqueue": [{"queue": "secret", "type": "t"}] * 2}}, "ann")
        self.assertEqual(scrape(broker).values("access_denied_total", principal="ann", reason="permission_denied"), [1])
        expected = [("Enqueue", "OK", "web"), ("Work", "OK", "grpc"), ("Work", "UNAUTHENTICATED", "grpc")]
        self.refused("unauthenticated", broker.grpc, "Work")
        for transport, call in {"grpc": broker.grpc, "web": broker.web}.items():
            call("GetTask", {"taskId": task}, "ann")
            self.refused("unauthenticated", call, "GetTask", {"taskId": task})
            self.refused("permission_denied", call, "SubscribeTasks", {"queue": "secret"}, "ann")
            expected += [("GetTask", code, transport) for code in ("OK", "UNAUTHENTICATED")]
            expected.append(("SubscribeTasks", "PERMISSION_DENIED", transport))
        self.assertEqual(broker.http("POST", "/penstock.v1.TaskService/Unknown", token="ann").status, 404)
        metrics = scrape(broker)
        for method, code, transport in expected:
            self.assertEqual(metrics.values("calls_total", method=method, code=code, transport=transport), [1])
        self.assertEqual(len(metrics.values("calls_total")), len(expected))

    def test_slots_and_pauses(self) -> None:
        broker = self.broker(dev=True)
        for queue in "abc":
            broker.enqueue(queue)
        cli(broker, "queue", "pause", "c").check_returncode()
        with broker.worker("a") as busy, broker.worker("a", "b", "absent"):
            busy.say({"credit": 1})
            task = next(frame["deliveries"][0] for frame in busy if "deliveries" in frame)
            metrics = scrape(broker)
            self.assertEqual(metrics.values("queue_paused"), [0, 0, 1])
            self.assertEqual(metrics.values("queue_slots"), [2, 1, 0])
            self.assertEqual(metrics.values("session_slots") + metrics.values("session_busy_slots"), [2, 0])
            busy.say({"starts": [{"taskId": task["taskId"], "fencingToken": task["fencingToken"]}]})
            until(lambda: scrape(broker).values("session_busy_slots") == [1])
            busy.say({"draining": True})
            until(lambda: scrape(broker).values("queue_slots") == [1, 1, 0])
        until(lambda: scrape(broker).values("session_slots") == [0])

    def test_order_and_reference(self) -> None:
        broker = self.broker()
        run(broker, "q", done())
        schedule(broker, "s")
        metrics = scrape(broker)
        kinds = [next((k for k in ("type", "queue", "schedule") if k in has), "") for _, has, _ in metrics.series]
        self.assertEqual(kinds, sorted(kinds, key=bool), "the broker's own series come first")
        for kind, row in {
            "queue": "queue",
            "type": "combination of queue and task type",
            "schedule": "schedule",
        }.items():
            self.assertIn(f"| {row} | {kinds.count(kind)} |", REFERENCE)
        for name in re.findall(r"# TYPE (\w+)", metrics.text):
            self.assertIn(f"| `{name}` |", REFERENCE)


class Schedules(Case):
    def test_outcomes_of_ticks(self) -> None:
        broker = self.broker(dev=True)
        broker.enqueue("closed")
        schedule(broker, "all", catchUp="CATCH_UP_ALL", overlap="OVERLAP_SKIP")
        schedule(broker, "paused", paused=True)
        schedule(broker, "rejected", "closed")
        broker.web("DrainQueue", {"name": "closed"})
        broker.advance(3 * 3600 + 1)
        until(lambda: broker.web("GetSchedule", {"name": "rejected"})["schedule"].get("error"))
        metrics = scrape(broker)
        self.assertEqual(metrics.values("schedule_ticks_total", schedule="all"), [1, 2, 0, 0])
        self.assertEqual(metrics.values("schedule_ticks_total", schedule="rejected"), [0, 0, 2, 0])
        self.assertEqual(metrics.values("schedule_failing"), [0, 0, 1])
        self.assertEqual([late > 0 for late in metrics.values("schedule_late_seconds")], [False, False, True])

    @slow
    def test_a_schedule_without_its_time_zone_becomes_late(self) -> None:
        broker = self.broker()
        schedule(broker, "s", times={"cron": "* * * * *", "timeZone": "Europe/Berlin"})
        broker.stop()
        with mock.patch.dict(os.environ, TZDIR=str(broker.folder)):
            broker.start()
        self.assertEqual(scrape(broker).values("schedule_failing"), [1])
        until(lambda: scrape(broker).values("schedule_late_seconds")[0] > 0)


@slow
class Cardinality(Case):
    def test_types(self) -> None:
        broker = self.broker(dev=True)
        for queue in "abcde":
            run(broker, queue, *(done(f"t{n}") for n in range(60)))
        metrics = scrape(broker)
        counts = metrics.values("type_run_seconds_count")
        self.assertEqual((len(counts), sum(counts)), (201, 300))
        self.assertEqual(metrics.values("type_run_seconds_count", queue="a", type="_other"), [10])
        broker.advance(3601)
        for queue in "af":
            run(broker, queue, done("new"))
        metrics = scrape(broker)
        self.assertEqual(metrics.values("type_run_seconds_count", type="new"), [1, 1])
        self.assertEqual(len(metrics.values("type_run_seconds_count")), 201)

    def test_queues_and_schedules(self) -> None:
        broker = self.broker(dev=True)
        queues = [f"q{n:03}" for n in range(203)]
        broker.web("EnqueueMany", {"tasks": [{"queue": queue, "type": "t"} for queue in queues]})
        for queue in queues[-2:]:
            broker.web("PauseQueue", {"name": queue})
        # The failing schedule is on the second page of the scrape.
        for number in range(2000):
            schedule(broker, f"s{number}", paused=True)
        schedule(broker, "z", "q000")
        broker.web("DrainQueue", {"name": "q000"})
        broker.advance(3601)
        until(lambda: broker.web("GetSchedule", {"name": "z"})["schedule"].get("error"))
        with broker.worker(*queues):
            metrics = scrape(broker)
        self.assertEqual(metrics.values("queue_paused", queue="_other"), [2])
        self.assertEqual(metrics.values("queue_slots"), [1] * 201)
        self.assertEqual(metrics.values("schedule_failing", schedule="_other"), [1])
        self.assertEqual(len(metrics.values("schedule_ticks_total", outcome="fired")), 200)


if __name__ == "__main__":
    main()
