#!/usr/bin/python3
"""A route between queues is suspended while its owner lacks a permission."""

from typing import Any

from admin_case import AdminCase, rule
from harness.messages import Json, graph, step, word
from harness.tiers import main
from harness.waiting import until

ROOT = rule("root", "*")
FAILED: Json = {"failed": {"error": {"message": "it broke"}}}


class Revocation(AdminCase):
    token = "root"
    files = 0

    def setUp(self) -> None:
        self.on_disk(access=[ROOT, rule("ann", "q", "target")])
        self.configure("target")

    def update(self, who: str, **settings: Any) -> None:
        self.b.web("UpdateQueue", {"queue": {"name": "q", "settings": settings}, "allowMissing": True}, who)

    def allow_ann(self, *rules: Json) -> None:
        """Returns once the broker has loaded the new file, which an unknown token makes it do."""
        self.files += 1
        self.b.write_access([ROOT, *rules, rule(f"marker{self.files}", "none")])
        self.b.web("ListQueues", {}, f"marker{self.files}")

    def problems(self) -> str:
        return "\n".join(self.call("GetStatus")["broker"].get("problems", []))

    def fail_task(self) -> tuple[str, str]:
        task = self.get(self.handler().end(FAILED))
        return task["spec"]["queue"], word(task["state"])

    def test_failed_tasks_stay_dead(self) -> None:
        self.update("ann", deadLetterQueue="target", retryPolicy={"maxAttempts": 1})
        self.allow_ann(rule("ann", "q"))
        self.assertEqual(self.fail_task(), ("q", "dead"))
        until(lambda: "ann lacks the enqueue permission" in self.problems())
        self.update("root", maxWaiting=100)
        self.crash()
        self.assertEqual(self.fail_task(), ("q", "dead"))
        self.allow_ann(rule("ann", "target"))
        self.assertEqual(self.fail_task(), ("q", "dead"))
        self.allow_ann(rule("ann", "q", "target"))
        self.assertEqual(self.fail_task()[0], "target")
        self.allow_ann()
        self.update("root", deadLetterQueue="target")
        self.assertEqual(self.fail_task()[0], "target")
        until(lambda: "suspended" not in self.problems())

    def test_events_are_kept_as_dead_tasks(self) -> None:
        self.update("ann", events={"queue": "target", "includeResult": True})
        self.allow_ann(rule("ann", "target"))
        self.crash()
        self.session("penstock.task.completed").say({"credit": 1})
        task = self.handler().complete("secret")
        until(lambda: self.count("dead") == 1)
        self.assertEqual(self.count("enqueuedTotal", "target"), 0)
        until(lambda: "events are suspended" in self.problems())

        [event] = self.call("ListTasks", filter={"queue": "q", "states": ["TASK_STATE_DEAD"]})["tasks"]
        self.call("UpdateTask", taskId=event["taskId"], spec={"queue": "target"}, retry=True)
        self.assertEqual(self.take("penstock.task.completed", "target").input["subject"], task)
        self.allow_ann(rule("ann", "q", "target"))
        task = self.handler().complete()
        self.assertEqual(self.take("penstock.task.completed", "target").input["subject"], task)

    def test_an_update_of_events_needs_the_permissions_for_the_stored_fields(self) -> None:
        self.configure("other")
        self.update("root", events={"queue": "other", "includeResult": True})
        self.refused("permission_denied", self.update, "ann", events={"states": ["TASK_STATE_DEAD"]})
        self.allow_ann({"who": ["ann"], "queues": ["q"], "rights": ["administer"]}, rule("ann", "target"))
        self.assertIn(
            "read-payloads", self.refused("permission_denied", self.update, "ann", events={"queue": "target"})
        )
        self.assertEqual(self.call("GetQueue", name="q")["queue"]["settings"]["events"]["queue"], "other")

    def test_a_scheduled_graph_does_not_start(self) -> None:
        self.configure("q")
        task = {"queue": "q", **graph(step("c", task={"queue": "target"}))}
        schedule = {"name": "s", "times": {"interval": "1s"}, "task": task}
        name = self.b.web("CreateSchedule", {"schedule": schedule}, "ann")["schedule"]["name"]

        def error() -> str:
            return str(self.call("GetSchedule", name=name)["schedule"].get("error", ""))

        self.allow_ann(rule("ann", "q"))
        self.crash()
        started = self.count("enqueuedTotal")
        self.assertIn("suspended", self.refused("failed_precondition", self.call, "RunScheduleNow", name=name))
        until(lambda: "suspended because its owner ann lacks" in error())
        self.assertEqual(self.count("enqueuedTotal"), started)
        self.call("UpdateSchedule", name=name, task=task)
        until(lambda: not error())


if __name__ == "__main__":
    main()
