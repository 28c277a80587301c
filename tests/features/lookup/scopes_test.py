#!/usr/bin/python3
"""Lookups of a unique key that tasks of several types and groups have."""

from harness.cli import CliCase
from harness.messages import Json, child, decode, graph, step
from harness.tiers import main
from lookup_case import BY_KEY, KEY, LookupCase


class Scopes(LookupCase, CliCase):
    def setUp(self) -> None:
        self.on_disk()

    def enqueue(self, task_type: str, group: str) -> str:
        return self.start(child(task_type, group=group, uniqueKey=KEY))

    def test_each_tenant_gets_its_own_result(self) -> None:
        groups = "acme", "initech", ""
        for group in groups:
            self.enqueue("invoice", group)
        for _ in groups:
            run = self.take("invoice")
            run.complete(run.spec.get("group", "nobody"))
        self.crash()
        self.assertEqual(self.b.http("GET", "/tasks/result?queue=q&uniqueKey=k&type=invoice").status, 400)
        for group in groups:
            task = self.call("WaitTask", group=group, **BY_KEY)["task"]
            self.assertEqual(decode(task["result"]), group or "nobody")
            response = self.b.http("GET", f"/tasks/result?queue=q&uniqueKey=k&type=invoice&group={group}")
            self.assertEqual(response.body.decode(), f'"{group or "nobody"}"')

    def test_every_method_needs_one_type_and_group(self) -> None:
        self.enqueue("ship", "acme")
        self.enqueue("invoice", "initech")
        task = self.enqueue("invoice", "acme")
        chosen = BY_KEY | {"type": "invoice", "group": "acme"}
        requests: dict[str, Json] = {
            "GetTask": {},
            "WaitTask": {"timeout": "0.001s"},
            "ExplainTask": {},
            "SignalTask": {"name": "go"},
            "CancelTask": {},
        }
        for method, more in requests.items():
            for partial in {}, {"type": "invoice"}, {"group": "acme"}:
                error = self.refused("failed_precondition", self.b.grpc, method, BY_KEY | more | partial)
                self.assertIn("ambiguous", error)
            self.refused("not_found", self.b.grpc, method, chosen | more | {"group": "hooli"})
            self.refused("invalid_argument", self.b.grpc, method, chosen | more | {"type": "a b"})
            self.assertIn(task, str(self.b.grpc(method, chosen | more)), method)
        for method in "WatchTask", "StreamOutput":
            with self.b.grpc_stream(method, chosen) as stream:
                self.assertIn(task, str(next(stream)))
        self.assertIn("several groups", self.refused("failed_precondition", self.call, "DeleteTask", **BY_KEY))
        self.assertEqual(self.call("DeleteTask", group="acme", **BY_KEY)["deleted"], "2")
        self.assertEqual(self.get(self.find())["spec"]["group"], "initech")

    def test_an_id_of_another_type_is_rejected(self) -> None:
        waiting = self.start(child("idle"))
        completed = self.handler().complete(12)
        for task in waiting, completed:
            for method in "GetTask", "WaitTask", "ExplainTask", "CancelTask", "DeleteTask":
                error = self.refused("failed_precondition", self.call, method, taskId=task, type="price")
                self.assertIn("not price", error)
        self.assertEqual(self.state(waiting), "available")
        self.assertEqual(decode(self.call("WaitTask", taskId=completed, type="h")["task"]["result"]), 12)

    def test_only_a_graph_can_be_awaited_as_another_type(self) -> None:
        flow = self.start(graph(step("price")))
        self.take("price").complete(12)
        self.assertEqual(decode(self.call("WaitTask", taskId=flow, type="price")["task"]["result"]), 12)
        self.refused("failed_precondition", self.call, "DeleteTask", taskId=flow, type="price")
        run = self.handler()
        run.apply("count", run={"result": {}})
        self.refused("failed_precondition", self.call, "WaitTask", taskId=run.complete(3), type="price")

    def test_the_cli(self) -> None:
        tasks = [self.enqueue("ship", ""), self.enqueue("invoice", "acme")]
        key = "-q", "q", "--unique-key", "k"
        self.assertIn("type invoice in group acme", self.cli("task", "get", *key, code=6)[1])
        self.assertEqual(self.cli("task", "get", *key, "--group", "", "-o", "name")[0].strip(), tasks[0])
        self.assertEqual(self.cli("task", "get", *key, "--type", "invoice", "-o", "name")[0].strip(), tasks[1])
        self.cli("task", "update", *key, "--in-group", "acme", "--group", "hooli")
        self.assertEqual(self.enqueue("invoice", "hooli"), tasks[1])
        self.assertIn("not ship", self.cli("task", "cancel", tasks[1], "--type", "ship", code=6)[1])
        self.cli("task", "delete", *key, "--type", "ship")
        self.assertEqual(self.find(), tasks[1])


if __name__ == "__main__":
    main()
