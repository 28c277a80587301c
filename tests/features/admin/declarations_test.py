#!/usr/bin/python3
"""The schedules that workers declare."""

from collections.abc import Iterable
from typing import Any

from admin_case import HOUR, AdminCase, rule
from harness.broker import GrpcStream
from harness.messages import child, graph, step
from harness.tiers import main

MINUTE = 60
EACH_MINUTE = {"interval": f"{MINUTE}s"}


class Worker:
    def __init__(self, case: AdminCase, *schedules: str, types: Iterable[str] = "c", **fields: Any) -> None:
        """If `types` is a string, each letter is a task type."""
        hello = {"workerName": "w", "concurrency": 1, "lease": "43200s", "queues": ["q"]}
        hello |= {"types": [{"type": name} for name in types], "declaredSchedules": {"names": schedules}}
        self.stream = case.enterContext(GrpcStream(case.b.channel, "Work", case.token))
        self.stream.say({"hello": hello | fields})
        next(self.stream)  # the welcome

    def stop(self) -> None:
        self.stream.say({"frameNumber": 1, "goodbye": True})
        list(self.stream)


class Schedules(AdminCase):
    def suspended(self) -> list[str]:
        return [one["name"] for one in self.call("ListSchedules")["schedules"] if one.get("suspended")]

    def fired(self) -> int:
        return sum(int(one.get("firedTotal", 0)) for one in self.call("ListSchedules")["schedules"])

    def pass_minutes(self, count: int) -> None:
        for _ in range(count):
            self.b.advance(MINUTE)

    def test_a_rename_in_a_rolling_deploy_fires_each_tick_once(self) -> None:
        self.with_clock()
        self.schedule("old")
        old = Worker(self, "old")
        self.b.advance(HOUR // 2)
        self.schedule("renamed")
        Worker(self, "renamed")
        for tick in 1, 2:
            self.b.advance(HOUR)
            self.assertEqual((self.fired(), self.suspended()), (tick, []))
        old.stop()
        self.b.advance(HOUR // 2)
        self.assertEqual((self.fired(), self.suspended()), (3, ["old"]))

    def test_twins_share_the_overlap_policy(self) -> None:
        self.with_clock()
        for name in "old", "new":
            self.schedule(name, times={"cron": "@hourly"}, overlap="OVERLAP_SKIP")
            Worker(self, name)
        for _ in range(3):
            self.b.advance(HOUR)
        self.assertEqual(self.fired(), 1)

    def test_an_undeclared_twin_with_another_rhythm_fires_once_per_interval(self) -> None:
        self.with_clock()
        self.schedule("old")
        self.b.advance(HOUR // 2)
        Worker(self, "new")
        self.schedule("new")
        for _ in range(6):
            self.b.advance(HOUR // 2)
        self.assertEqual((self.fired(), self.suspended()), (3, []))

    def test_deliberate_twins_both_fire(self) -> None:
        self.with_clock()
        for name in "ab":
            self.schedule(name)
            self.schedule(f"manual-{name}", task=child("manual"))
        Worker(self, "a", "b")
        self.b.advance(HOUR)
        self.assertEqual(self.fired(), 4)

    def test_a_removal_and_its_rollback_across_restarts(self) -> None:
        self.on_disk()
        self.schedule("report")
        Worker(self, "report").stop()
        self.crash()
        Worker(self).stop()
        self.crash()
        self.call("UpdateSchedule", name="report", times={"interval": "1s"})
        self.assertEqual(self.suspended(), ["report"])
        self.assertNotIn("nextTimes", self.call("GetSchedule", name="report")["schedule"])
        Worker(self, "report")
        self.assertEqual(self.suspended(), [])
        self.take("c")

    def test_a_removed_workflow_schedule(self) -> None:
        self.with_clock()
        self.schedule("flow", task={"queue": "q", **graph(step("c"))})
        Worker(self, "flow").stop()
        Worker(self)
        self.b.advance(HOUR)
        self.assertEqual((self.fired(), self.suspended()), (0, ["flow"]))

    def test_a_declarer_may_reconnect_after_a_restart(self) -> None:
        self.on_disk()
        self.schedule("report")
        Worker(self, "report")
        self.crash()
        Worker(self)
        self.assertEqual(self.suspended(), [])

    def test_unrelated_workers_suspend_nothing(self) -> None:
        self.with_clock()
        self.schedule("report", times=EACH_MINUTE)
        Worker(self, "report").stop()
        Worker(self, "theirs", queues=["other"], types="x")
        Worker(self, queues=["other"])
        Worker(self, declaredSchedules=None)
        self.pass_minutes(8)
        self.assertEqual((self.fired(), self.suspended()), (8, []))

    def test_short_absences_of_the_declarer_lose_no_tick(self) -> None:
        self.with_clock()
        self.schedule("report", times=EACH_MINUTE)
        Worker(self)
        Worker(self, types="x")
        for _ in range(2):
            Worker(self, "report").stop()
            self.pass_minutes(4)
        self.assertEqual((self.fired(), self.suspended()), (8, []))

    def test_time_without_workers_does_not_count(self) -> None:
        self.with_clock()
        self.schedule("report", times=EACH_MINUTE)
        Worker(self, "report").stop()
        for _ in range(2):
            other = Worker(self, types="x")
            self.pass_minutes(3)
            other.stop()
            self.pass_minutes(3)
        self.assertEqual((self.fired(), self.suspended()), (12, []))

    def test_a_canary_is_rolled_back(self) -> None:
        self.with_clock()
        self.schedule("old")
        Worker(self, "old")
        self.schedule("renamed", task=child(payloadJson=2))
        Worker(self, "renamed").stop()
        self.pass_minutes(6)
        self.assertEqual(self.suspended(), ["renamed"])

    def test_a_handler_is_removed_with_its_declaration(self) -> None:
        self.with_clock()
        self.schedule("report")
        Worker(self, "report").stop()
        Worker(self, types="x")
        self.pass_minutes(6)
        self.assertEqual(self.suspended(), [], "workers that have scaled to zero need a task to start")
        self.b.advance(HOUR)
        self.pass_minutes(6)
        self.assertEqual((self.fired(), self.suspended()), (1, ["report"]))

    def test_a_periodic_task_moves_to_another_queue(self) -> None:
        self.with_clock()
        self.schedule("old", times=EACH_MINUTE)
        Worker(self, "old").stop()
        self.schedule("moved", times=EACH_MINUTE, task=child(queue="other"))
        Worker(self, "moved", queues=["other"])
        self.pass_minutes(8)
        self.assertEqual(self.suspended(), ["old"])

    def test_other_payloads_and_headers_are_no_twins(self) -> None:
        self.with_clock()
        self.schedule("report")
        self.schedule("other-payload", task=child(payloadJson=1))
        self.schedule("other-tenant", task=child(headers={"tenant": "acme"}))
        Worker(self, "report")
        self.b.advance(HOUR)
        self.assertEqual(self.fired(), 3)

    def test_an_operator_takes_over_a_suspended_schedule(self) -> None:
        self.with_clock()
        self.schedule("report")
        Worker(self, "report").stop()
        Worker(self)
        self.assertEqual(self.suspended(), ["report"])
        found = [(one["code"], one["severity"], one.get("subject")) for one in self.call("GetStatus")["findings"]]
        self.assertIn(("schedule-suspended", "SEVERITY_NOTICE", "report"), found)
        self.call("ResumeSchedule", name="report")
        self.b.advance(HOUR)
        self.assertEqual((self.fired(), self.suspended()), (1, []))

    def test_only_a_declaration_changes_a_declared_schedule(self) -> None:
        self.with_clock()
        self.schedule("report")
        worker = Worker(self, "report", workerName="billing-1")
        self.assertEqual(self.call("ListSchedules")["schedules"][0]["declaredBy"], "billing-1")
        policies = {"startWithin": "0s", "catchUp": "CATCH_UP_ONE", "overlap": "OVERLAP_ALLOW"}
        declaration = {"times": EACH_MINUTE, "task": child(), **policies}
        for method, fields in (
            ("UpdateSchedule", {"times": EACH_MINUTE}),
            ("UpdateSchedule", {"task": {"priority": 9}, "updateMask": "task"}),
            ("UpdateSchedule", {**declaration, "updateMask": "times,task"}),
            ("DeleteSchedule", {}),
        ):
            error = self.refused("failed_precondition", self.call, method, name="report", **fields)
            self.assertRegex(str(error), "worker billing-1.*penstock schedule pause report")
        self.call("UpdateSchedule", name="report", **declaration)
        self.call("UpdateSchedule", name="report", **declaration, updateMask="times,task")  # changes nothing
        self.call("PauseSchedule", name="report")
        worker.stop()
        self.assertNotIn("declaredBy", self.call("GetSchedule", name="report")["schedule"])
        self.call("DeleteSchedule", name="report")

    def test_a_deploy_step_updates_a_schedule_that_its_workers_may_not_store(self) -> None:
        self.on_disk(access=[rule("deploy", "q"), rule("worker", "q") | {"rights": ["work"]}])
        self.token = "deploy"
        self.schedule("report")
        self.token = "worker"
        Worker(self, "report")
        self.token = "deploy"
        updated = self.call("UpdateSchedule", name="report", times=EACH_MINUTE, updateMask="times")["schedule"]
        self.assertEqual((updated["times"], updated.get("declaredBy")), (EACH_MINUTE, None))

    def test_teams_with_the_same_schedule_name(self) -> None:
        self.on_disk(access=[rule("ann", "ann"), rule("bob", "bob")])
        for team in ("ann", "bob"):
            self.token = team
            self.schedule("report", task=child(queue=team))
            worker = Worker(self, "report", queues=[team])
        worker.stop()
        Worker(self, queues=["bob"])
        self.assertEqual(len(self.suspended()), 1)
        self.token = "ann"
        self.assertEqual(self.suspended(), [])


if __name__ == "__main__":
    main()
