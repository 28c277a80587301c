#!/usr/bin/python3
"""Operators can read a workflow: its results, signals, progress, current step and duration."""

import base64
import json
from typing import Any

from harness.cli import CliCase
from harness.messages import Json, child, decode, encode, graph, lease_of, step
from harness.tiers import main
from workflow_case import WorkflowCase, page

ACCESS: list[Json] = [
    {"who": ["root"], "queues": ["*"], "rights": ["all"]},
    {"who": ["owner"], "queues": ["q"], "rights": ["all"]},
    {"who": ["viewer"], "queues": ["*"], "rights": ["read"]},
]


def returns(value: Any) -> Json:
    return {"result": {"data": encode(value)}}


def shown(entry: Json) -> Any:
    """The value of a step, child or signal if it is complete, or else its extent."""
    if "results" in entry:
        return [shown(one) for one in entry["results"]]
    value = entry.get("value", {})
    return decode(value["data"]) if value.get("extent") == "EXTENT_COMPLETE" else value.get("extent")


class Values(WorkflowCase, CliCase):
    def workflow(self, task: str, **fields: Any) -> Json:
        return self.call("GetWorkflow", taskId=task, includeValues=True, **fields)

    def values(self, task: str, **fields: Any) -> Json:
        workflow = self.workflow(task, **fields)
        return {one["name"]: shown(one) for one in workflow.get("steps", []) + workflow.get("unreadSignals", [])}

    def start_order(self, children: str = "q", **fields: Any) -> str:
        """Returns a blocked handler with a value of every kind."""
        run = self.handler(**fields)
        run.apply("charge", run=returns("ch_1"))
        self.signal(run.id, "approved", "by ann")
        self.signal(run.id, "note", "never read")
        run.apply("approval", signal={"name": "approved"})
        run.apply("label", call=child(queue=children, payload=encode("label.pdf")))
        run.apply("pack", map=page([1, 2], queue=children))
        self.process("c", 3, queue=children)
        run.apply("pickup", signal={"name": "go"})
        return run.suspend("pickup")

    def finish(self, task: str) -> None:
        self.signal(task, "go", "van")
        self.take("h").complete()
        self.ends(task, "completed")

    def test_values_outlive_the_workflow_and_a_crash(self) -> None:
        self.on_disk()
        expected = {"charge": "ch_1", "approval": "by ann", "label": "label.pdf", "pack": [1, 2], "note": "never read"}
        task, cancelled = self.start_order(keepInput=True), self.start_order(keepInput=True)
        self.assertEqual(self.values(task), expected | {"pickup": None})
        self.assertRegex(self.cli("workflow", "get", task, "--step", "pack")[0], r"completed +2\n")
        self.finish(task)
        self.call("CancelTask", taskId=cancelled)
        self.ends(cancelled, "cancelled")
        self.crash()
        self.assertEqual(self.values(task), expected | {"pickup": "van"})
        self.assertEqual(self.values(cancelled), expected | {"pickup": None})
        self.assertEqual(self.values(task, step="note"), {"note": "never read"})
        self.refused("not_found", self.values, task, step="typo")
        self.assertIn(f"--parent {task}", self.cli("workflow", "get", task, "--step", "pack", code=6)[1])
        self.assertNotIn("value", json.dumps(self.call("GetWorkflow", taskId=task)))
        self.assertRegex(self.cli("workflow", "get", task)[0], r'(?s)"never read".*charge +"ch_1".*pack\[1\] +2')

    def test_values_need_the_permission_for_every_queue(self) -> None:
        self.on_disk(access=ACCESS)
        self.token = "root"
        finished, blocked = self.start_order("other", keepInput=True), self.start_order("other")
        self.finish(finished)
        hidden = "EXTENT_WITHHELD"
        for task in (finished, blocked):
            self.token = "owner"
            values = self.values(task)
            self.assertEqual((values["charge"], values["label"], values["pack"]), ("ch_1", hidden, [hidden] * 2))
            self.token = "viewer"
            self.assertNotRegex(json.dumps(self.workflow(task)), '"(data|size)')
            self.assertIn("requires the read-payloads", self.cli("workflow", "get", task, token="viewer")[0])
        self.token = "owner"
        for name in ("label", "pack"):
            children = self.call("ListStepChildren", taskId=blocked, step=name, includeValues=True)["children"]
            self.assertEqual({shown(one) for one in children}, {hidden})

    def test_large_values_are_shortened_visibly(self) -> None:
        self.on_disk()
        run = self.handler(keepInput=True)
        large, medium = "x" * 100_000, "y" * 15_000
        for name, value in [("large", large), *((str(number), medium) for number in range(5)), ("small", 1)]:
            run.apply(name, run=returns(value))
        self.assertEqual(list(self.values(run.id).values()), ["EXTENT_PREVIEW", *[medium] * 4, "EXTENT_PREVIEW", 1])
        self.assertEqual(json.loads(self.cli("workflow", "get", run.id, "--result", "large")[0]), large)
        run.complete()
        self.assertEqual(list(self.values(run.id).values()), ["EXTENT_TRUNCATED", *[medium] * 4, "EXTENT_TRUNCATED", 1])
        value = self.workflow(run.id)["steps"][0]["value"]
        self.assertEqual((len(base64.b64decode(value["data"])), value["size"]), (200, 100_002))
        self.assertIn("only the start", self.cli("workflow", "get", run.id, "--result", "large", code=6)[1])

    def test_values_are_retained_only_with_keep_input(self) -> None:
        self.on_disk()
        self.configure("q")
        kept = {"charge": "ch_1", "approval": "by ann", "note": "never read", "pickup": "van"}
        dropped = dict.fromkeys(kept, "EXTENT_NOT_RETAINED")
        for of_queue, fields, expected in (False, {}, dropped), (True, {}, kept), (True, {"keepInput": False}, dropped):
            self.call("UpdateQueue", queue={"name": "q", "settings": {"keepInput": of_queue}})
            task = self.start_order(**fields)
            self.finish(task)
            self.assertEqual(self.values(task), expected | {"label": "label.pdf", "pack": [1, 2]})

    def test_deleted_children_are_not_retained(self) -> None:
        self.on_disk()
        task = self.start_order("other")
        self.finish(task)
        self.assertEqual(self.values(task)["label"], "label.pdf")
        self.call("DeleteTask", taskId=self.child_of(task, "label"))
        self.assertEqual(self.values(task)["label"], "EXTENT_NOT_RETAINED")
        task = self.start_order("other")
        self.finish(task)
        self.call("DeleteQueue", name="other")
        self.assertEqual(self.values(task)["pack"], ["EXTENT_NOT_RETAINED"] * 2)

    def test_progress_and_step_stay_visible_while_blocked(self) -> None:
        self.on_disk()
        for steps in (1, 10):  # a large journal stores each step separately
            run = self.handler()
            for number in range(steps):
                run.apply(str(number), run=returns("x" * 400))
            self.assertEqual(self.get(run.id)["previousStep"], str(steps - 1))
            run.apply("reminder", sleep="86400s")
            run.apply("pickup", signal={"name": "go"})
            run.stream.say({"progressReports": [lease_of(run.delivery) | {"percent": 40, "text": "packed"}]})
            run.suspend("pickup")
            self.crash()
            listed = self.call("ListTasks", filter={"queue": "q", "states": ["TASK_STATE_BLOCKED"]})["tasks"][0]
            for task in (listed, self.get(run.id)):
                self.assertEqual((task["currentStep"], task["progress"]["text"]), ("pickup", "packed"))
            self.assertIn("40% packed", self.cli("workflow", "get", run.id)[0])
            self.finish(run.id)
            task = self.get(run.id)
            self.assertEqual((task.get("currentStep"), task["progress"]["text"]), (None, "packed"))

    def test_a_select_has_the_value_of_its_winner(self) -> None:
        self.on_disk()
        run = self.handler(keepInput=True)
        cases = [{"name": "late", "sleep": "86400s"}, {"name": "reply", "signal": "go"}]
        run.call("ApplyStep", name="first", select={"cases": cases}, origin={})
        self.assertEqual(self.get(run.suspend("first"))["currentStep"], "first")
        self.finish(run.id)
        self.assertEqual(self.values(run.id), {"first": "van", "first/late": None, "first/reply": "van"})

    def test_a_dead_graph_shows_its_failed_step_and_results(self) -> None:
        self.on_disk()
        task = self.start(graph(step("a", allowFailure=True), step("b", "a"), step("c", "b"), step("d", "c")))
        self.take("a").reject()
        run = self.take("b")
        self.assertEqual(self.get(task)["currentStep"], "b")
        run.complete(7)
        self.take("c").reject()
        self.assertEqual(self.ends(task, "dead")["currentStep"], "c")
        self.assertEqual(self.values(task), {"a": None, "b": 7, "c": None, "d": None})

    def test_the_duration_includes_waits(self) -> None:
        def hours() -> int:
            (listed,) = self.call("SearchTasks", filter={"workflows": True})["tasks"]
            return round(float(listed["runDuration"].rstrip("s")) / 3600)

        self.with_clock()
        task = self.start_order()
        self.b.advance(7200)
        self.assertEqual(hours(), 2)
        self.assertRegex(self.cli("workflow", "list")[0], r"pickup.* 2h|2h.* pickup")
        self.finish(task)
        self.b.advance(7200)
        self.assertEqual(hours(), 2)


if __name__ == "__main__":
    main()
