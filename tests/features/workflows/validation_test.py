#!/usr/bin/python3
"""Invalid workflows are rejected with the path of the field, wherever they enter, and nothing is stored."""

import json

from harness.broker import b64, path_of
from harness.messages import Json, child, graph, step
from harness.tiers import main
from workflow_case import WorkflowCase, page

CYCLE = child(type="") | graph(step("a", "b"), step("b", "a"))
ONE = graph(step("a"))
FIRST = "workflow.steps[0]"


def nested(levels: int) -> Json:
    return graph(step("a", task=nested(levels - 1))) if levels > 1 else ONE


class Validation(WorkflowCase):
    def setUp(self) -> None:
        self.with_clock()

    def invalid(self, method: str, /, **request: object) -> str:
        return str(self.refused("invalid_argument", self.call, method, **request))

    def test_errors_name_the_field(self) -> None:
        large = {"payloadText": "x" * 600_000}
        for spec, expected in [
            (CYCLE, "cycle"),
            (graph(), "workflow.steps: is required"),
            (graph(step("a"), name=""), "workflow.name"),
            (graph(step("a"), output="b"), "workflow.output"),
            (graph(step("a"), step("a")), "workflow.steps[1].name"),
            (graph(*(step(f"s{i}") for i in range(1001))), "workflow.steps: must have at most 1000"),
            (graph(step("a", task=large), step("b", task=large)), "workflow: must be at most 1048576 bytes"),
            (graph({"name": "a"}), f"{FIRST}: requires"),
            (graph(step("$a")), f"{FIRST}.name"),
            (graph(step("a\n")), f"{FIRST}.name"),
            (graph(step("a", "b")), f"{FIRST}.depends_on[0]"),
            (graph(step("a", input="$other")), f"{FIRST}.input"),
            (graph(step("a", input="$item")), f"{FIRST}.input"),
            (graph(step("a", input="$input", task={"payloadText": "x"})), f"{FIRST}.input"),
            (graph(step("a", inputs={"x": "$input"}, task={"payloadJson": [1]})), f"{FIRST}.task.payload"),
            (graph(step("a", signal="")), f"{FIRST}.signal"),
            (graph(step("a", sleep="-1s")), f"{FIRST}.sleep"),
            (graph(step("a", timeout="1s")), f"{FIRST}.timeout"),
            (graph(step("a", maxFailures=1)), f"{FIRST}.max_failures"),
            (graph(step("a", when=9)), f"{FIRST}.when"),
            (graph(step("a", task={"type": ""})), f"{FIRST}.task.type"),
            (graph(step("a", task={"queue": "a b"})), f"{FIRST}.task.queue"),
            (graph(step("a", task={"priority": 10})), f"{FIRST}.task.priority"),
            (graph(step("a", task={"uniqueKey": {"key": "u"}})), f"{FIRST}.task.unique_key"),
            (graph(step("a", task={"parent": {}})), f"{FIRST}.task.parent"),
            (graph(step("a", task={"workerLabels": {"~graph": "yes"}})), f"{FIRST}.task.worker_labels"),
            (graph(step("a", task=graph(step("b", task={"key": "k"})))) | {"key": "k"}, f"task.{FIRST}.task.key"),
            (nested(17), "at most 16 levels"),
            (ONE | {"type": "flow"}, "task.type"),
            (ONE | {"runTimeout": "1s"}, "task.run_timeout"),
            (ONE | {"retryPolicy": {"maxAttempts": 2}}, "task.retry_policy"),
            (ONE | {"workerLabels": {"gpu": "yes"}}, "task.worker_labels"),
            (ONE | {"parent": {"step": "a"}}, "task.parent"),
        ]:
            for method in ("ValidateWorkflow", "Enqueue"):
                with self.subTest(expected=expected, method=method):
                    self.assertIn(expected, self.invalid(method, task={"queue": "q", **spec}))
        self.call("ValidateWorkflow", task={"queue": "q", **ONE})
        self.assertNotIn("queues", self.call("ListQueues"))

    def test_every_entry_point_checks_graphs(self) -> None:
        schedule = {"name": "s", "times": {"interval": "24h"}}
        self.assertIn("tasks[1].workflow", self.invalid("EnqueueMany", tasks=[{"queue": "q", **ONE}, CYCLE]))
        self.assertIn("tasks[1].type", self.invalid("EnqueueMany", tasks=[{"queue": "q", **ONE}, {"queue": "q"}]))
        self.assertIn("cycle", self.invalid("CreateSchedule", schedule=schedule | {"task": CYCLE}))
        self.assertIn("cycle", self.invalid("UpdateSchedule", name="s", task=CYCLE))
        frame = {"producerId": b64("p" * 16), "frameNumber": 1, "tasks": [CYCLE]}
        self.assertIn("cycle", json.dumps(self.b.grpc("EnqueueStream", frame)))
        run = self.handler()
        self.assertIn("cycle", self.refused("invalid_argument", run.apply, "s", call=CYCLE))
        self.assertIn("cycle", self.refused("invalid_argument", run.apply, "s", map=page([1], tasks=[CYCLE])))
        self.assertIn("cycle", run.report({"completed": {"enqueue": [CYCLE]}}))
        self.assertIn("cannot be changed", self.invalid("UpdateTask", taskId=run.id, spec=ONE))
        self.assertIn("cannot be changed", self.invalid("UpdateTask", taskId=run.id, updateMask="parent"))
        self.assertEqual(self.count("enqueuedTotal"), 1)

    def test_steps_signals_and_outcomes_are_checked(self) -> None:
        run = self.handler()
        actions: list[tuple[Json, str]] = [
            ({}, "action"),
            ({"run": {"result": {"data": b64("x" * (2**20 + 1))}}}, "run.result.data"),
            ({"signal": {}}, "signal.name"),
            ({"call": child(queue="")}, "call.queue"),
            ({"map": page([1], fingerprints=[])}, "map.fingerprints"),
            ({"map": page([1], offset=1_000_000)}, "1,000,000"),
            ({"map": page(range(1001))}, "map.tasks"),
        ]
        for action, expected in actions:
            self.assertIn(expected, self.refused("invalid_argument", run.apply, "s", **action))
        self.assertIn("value.data", self.refused("invalid_argument", self.signal, run.id, "go", "x" * 65_536))
        self.assertIn("task_id", self.invalid("SignalTask", taskId=run.id, queue="q", uniqueKey="u", name="go"))
        self.assertIn("filter.parent", self.invalid("ListTasks", filter={"queue": "q", "parent": "?"}))
        self.assertIn("snoozed.steps", run.report({"snoozed": {"steps": ["s"], "delay": "1s"}}))
        self.assertIn("requires reject", self.handler().report({"failed": {"childFailed": True}}))

    def test_selects_deferred_tasks_and_follow_ups_are_checked(self) -> None:
        def select(*cases: Json) -> Json:
            return {"select": {"cases": list(cases)}}

        def follow_ups(*tasks: Json) -> Json:
            return {"run": {"followUps": list(tasks)}}

        run = self.handler()
        sleep = {"name": "a", "sleep": "1s"}
        large = child(payload=b64("x" * 600_000))
        actions: list[tuple[Json, str]] = [
            (select(), "select.cases: must not be empty"),
            (select(*(sleep | {"name": str(i)} for i in range(101))), "select.cases: must have at most 100"),
            (select(sleep, sleep), "select.cases[1].name"),
            (select(sleep | {"name": "a\n"}), "select.cases[0].name"),
            (select({"name": "a"}), "select.cases[0]: needs one of"),
            (select({"name": "a", "sleep": "-1s"}), "select.cases[0].sleep"),
            (select({"name": "a", "signal": ""}), "select.cases[0].signal"),
            (select({"name": "a", "call": child()}, {"name": "b", "call": CYCLE}), "cycle"),
            ({"deferred": child(queue="")}, "deferred.queue"),
            ({"deferred": CYCLE}, "cycle"),
            (follow_ups(child(), child(queue="no spaces")), "run.follow_ups[1].queue"),
            (follow_ups(CYCLE), "cycle"),
            (follow_ups(child(cache={"ttl": "1s"})), "cannot use the cache"),
            (follow_ups(large, large), "at most 1 MiB"),
            (follow_ups(*[child()] * 1001), "at most 1000"),
        ]
        for action, expected in actions:
            with self.subTest(expected):
                self.assertIn(expected, self.refused("invalid_argument", run.apply, "s", origin={}, **action))
        self.assertIn("origin", self.refused("invalid_argument", run.apply, "s", deferred=child()))
        self.assertFalse(run.steps())
        self.assertEqual(self.count("enqueuedTotal"), 1)

    def test_a_request_id_covers_the_graph(self) -> None:
        def request(names: str) -> Json:
            tasks = [graph(step("a", inputs=dict.fromkeys(names, "$input")), name=name) for name in ("one", "two")]
            return {"requestId": "r", "tasks": [task | {"queue": "q"} for task in tasks]}

        first = self.call("EnqueueMany", **request("abcdefgh"))
        self.assertEqual(self.call("EnqueueMany", **request("hgfedcba")), first)
        self.assertIn("request_id", self.invalid("EnqueueMany", **request("abc")))
        self.process("a", 2)
        types = [self.ends(one["taskId"], "completed")["spec"]["type"] for one in first["results"]]
        self.assertEqual(types, ["one", "two"])

    def test_http_handles_recursive_messages(self) -> None:
        root = self.start(nested(16))
        self.b.web("GetTask", {"taskId": root, "includePayload": True}, query="?bytes=plain")
        self.take("a").complete("deep")
        self.assertEqual(self.result(root), "deep")
        body = '{"task":{"workflow":{"steps":[' * 5_000 + "]}}}" * 5_000
        response = self.b.http("POST", path_of("Enqueue"), body, {"Content-Type": "application/json"})
        self.assertIn(b"at most 16 levels", response.body)
        document = json.loads(self.b.http("GET", "/openapi.json").body)
        self.assertIn(path_of("SignalTask"), document["paths"])
        self.assertIn("WorkflowStep", document["components"]["schemas"])
        self.assertEqual(self.b.http("GET", f"{path_of('GetWorkflow')}?taskId={root}").status, 200)


if __name__ == "__main__":
    main()
