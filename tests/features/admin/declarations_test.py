#!/usr/bin/python3
"""Warnings about the schedules and hooks that workers declare."""

from collections.abc import Iterable
from typing import Any

from admin_case import HOUR, AdminCase, rule
from harness.broker import GrpcStream
from harness.messages import child
from harness.tiers import main

CODE = "undeclared-schedule"


class Worker:
    def __init__(self, case: AdminCase, *schedules: str, types: Iterable[str] = "c", **fields: Any) -> None:
        """If `types` is a string, each letter is a task type."""
        hello = {"workerName": "w", "concurrency": 1, "lease": "43200s", "queues": ["q"]}
        hello |= {"types": [{"type": name} for name in types], "declaredSchedules": {"names": schedules}}
        self.stream = case.enterContext(GrpcStream(case.b.channel, "Work", case.token))
        self.stream.say({"hello": hello | fields})
        self.warnings = [(one["code"], one["subject"]) for one in next(self.stream)["welcome"].get("warnings", [])]

    def stop(self) -> None:
        self.stream.say({"frameNumber": 1, "goodbye": True})
        list(self.stream)


class Schedules(AdminCase):
    def test_a_rename_in_a_rolling_deploy(self) -> None:
        self.with_clock()
        self.configure("q")
        self.schedule("old")
        old = Worker(self, "old")
        self.schedule("new")
        self.assertEqual(Worker(self, "new").warnings, [(CODE, "old")])
        self.assertEqual(self.warned(CODE), [])
        old.stop()
        self.assertEqual(self.warned(CODE), ["old"])
        self.call("DeleteSchedule", name="old")
        self.assertEqual(self.warned(CODE), [])

    def test_a_rename_of_an_unreported_schedule_with_an_upsert_after_the_hello(self) -> None:
        self.with_clock()
        self.schedule("old")
        Worker(self, "new")
        self.schedule("new")
        self.assertEqual(self.warned(CODE), ["old"])
        self.call("DeleteSchedule", name="new")
        self.assertEqual(self.warned(CODE), [])

    def test_a_removal_and_its_rollback_across_restarts(self) -> None:
        self.on_disk()
        self.schedule("report")
        Worker(self, "report", types="abc").stop()
        self.crash()
        new = Worker(self, types="ab")
        self.assertEqual(new.warnings, [(CODE, "report")])
        new.stop()
        self.crash()
        self.assertEqual(self.warned(CODE), ["report"])
        self.assertEqual(Worker(self, "report", types="abc").warnings, [])
        self.assertEqual(self.warned(CODE), [])

    def test_a_declarer_may_reconnect_after_a_restart(self) -> None:
        self.on_disk()
        self.schedule("report")
        Worker(self, "report")
        self.crash()
        self.assertEqual(Worker(self).warnings, [])

    def test_no_false_alarms(self) -> None:
        self.with_clock()
        self.schedule("report")
        self.schedule("other-payload", task=child(payloadJson=1))
        self.schedule("other-tenant", task=child(headers={"tenant": "acme"}))
        self.schedule("other-time", times={"cron": "@daily"})
        workers = [Worker(self), Worker(self, "report")]
        workers[1].stop()
        workers += [Worker(self, types="x"), Worker(self, queues=["other"]), Worker(self, declaredSchedules=None)]
        self.b.advance(HOUR)
        self.assertEqual([worker.warnings for worker in workers], [[]] * 5)
        self.assertEqual(self.warned(CODE), [])

    def test_pausing_or_ignoring_answers_the_warning(self) -> None:
        self.with_clock()
        self.schedule("report")
        Worker(self, "report").stop()
        Worker(self)
        for method, expected in (("PauseSchedule", []), ("ResumeSchedule", ["report"])):
            self.call(method, name="report")
            self.assertEqual(self.warned(CODE), expected)
        self.call("DismissWarning", queue="q", code=CODE, ignore=True)
        self.assertEqual((Worker(self).warnings, self.warned(CODE)), ([], []))

    def test_teams_with_the_same_schedule_name(self) -> None:
        self.on_disk(access=[rule("ann", "ann"), rule("bob", "bob")])
        for team in ("ann", "bob"):
            self.token = team
            self.schedule("report", task=child(queue=team))
            worker = Worker(self, "report", queues=[team])
        worker.stop()
        self.assertEqual(Worker(self, queues=["bob"]).warnings, [(CODE, "report@bob")])


class DeadHooks(AdminCase):
    def test_a_handler_of_events_that_no_queue_sends(self) -> None:
        self.with_clock()
        self.configure("q")
        event = "penstock.task.dead"
        self.assertEqual(Worker(self, types=[event]).warnings, [("partial-dead-hook", event)])
        self.configure("origin", events={"queue": "q"})
        self.assertEqual(Worker(self, types=[event]).warnings, [])

    def test_only_queues_without_dead_events_are_reported(self) -> None:
        self.with_clock()
        self.configure("events")
        self.configure("covered", events={"queue": "events"})
        self.configure("partial", events={"queue": "events", "states": ["TASK_STATE_COMPLETED"]})
        self.configure("ignored")
        self.call("DismissWarning", queue="ignored", code="partial-dead-hook", ignore=True)
        queues = ["events", "covered", "ignored", "partial", "unknown"]
        expected = [("partial-dead-hook", "partial"), ("partial-dead-hook", "unknown")]
        self.assertEqual(Worker(self, queues=queues, localDeadHook=True).warnings, expected)
        self.assertEqual(Worker(self, queues=queues).warnings, [])


if __name__ == "__main__":
    main()
