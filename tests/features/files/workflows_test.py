#!/usr/bin/python3
"""Durable handlers and graphs pass files on without copying them."""

from typing import Any

from file_case import RETRY, FileCase, content, names
from harness.messages import Json, child, encode, graph, step
from harness.tiers import main

A, B, C = content(1), content(2), content(3)
DONE: Json = {"result": {}}
FAILED: Json = {"error": {"type": "Boom"}}


class WorkflowCase(FileCase):
    def setUp(self) -> None:
        self.on_disk()

    def produce(self, task_type: str, **files: bytes) -> tuple[str, list[Json]]:
        run = self.take(task_type)
        attached = [self.attach(run, name, data) for name, data in files.items()]
        return run.complete(), attached


class Handlers(WorkflowCase):
    def test_only_completed_steps_keep_their_files(self) -> None:
        run = self.handler()
        self.attach(run, "completed", A, step="first")
        run.apply("first", run=DONE, origin={})
        self.attach(run, "unfinished", B, step="second")
        self.attach(run, "completed", B)
        run.end(RETRY)
        self.await_files(1)
        run = self.take("h")
        self.attach(run, "failed", C, step="second")
        run.apply("second", run=FAILED, origin={})
        self.assertEqual(self.outputs(run.complete()), {"completed": A})

    def test_a_reset_step_loses_its_files(self) -> None:
        run = self.handler()
        for name in ("first", "second"):
            self.attach(run, name, A, step=name)
            run.apply(name, run=DONE)
        self.call("RetryWorkflow", taskId=run.reject(), fromStep="second")
        run = self.take("h")
        run.apply("second", run=DONE)
        self.assertEqual(self.outputs(run.complete()), {"first": A})

    def test_a_parent_keeps_the_outputs_of_its_children(self) -> None:
        run = self.handler(files=[self.upload("in", A)])
        items = [child(files=run.spec["files"], resultRetention="0s")] * 2
        run.apply("map", map={"tasks": items, "fingerprints": [1, 2], "last": True})
        run.suspend("map")
        (_, [first]), (_, [second]) = self.produce("c", out=B), self.produce("c", out=C)
        run = self.take("h")
        self.await_files(3)
        self.assertEqual(self.read_in(run, fileId=second["fileId"]), C)
        run.call("AttachFile", file=first | {"name": "final"})
        self.assertEqual(self.outputs(run.complete()), {"final": B})
        self.await_files(1)

    def test_a_child_reads_a_handle_for_as_long_as_a_task_has_the_file(self) -> None:
        run = self.handler(files=[file := self.upload("in", A)])
        run.apply("call", call=child())
        called = self.take("c")
        self.assertEqual(self.read_in(called, "in", fileId=file["fileId"]), A)
        called.complete()
        self.ends(run.complete(), "completed")
        self.assertIn("`files`", self.refused("not_found", self.read_in, self.handler(), fileId=file["fileId"]))

    def test_a_returned_handle_becomes_an_output(self) -> None:
        run = self.handler(files=[returned := self.upload("in", A), self.upload("unused", B)])
        self.assertEqual(self.outputs(run.end({"completed": {"result": encode(returned)}})), {"in": A})

        run = self.handler()
        run.apply("map", map={"tasks": [child(resultRetention="0s")] * 2, "fingerprints": [1, 2], "last": True})
        run.suspend("map")
        (_, first), (_, second) = self.produce("c", same=A, taken=A, own=B), self.produce("c", same=B, other=C)
        run = self.take("h")
        self.attach(run, "taken", C)
        task = run.end({"completed": {"result": encode([*first, second[0]])}})
        self.assertEqual(self.outputs(task), {"own": B, "taken": C})
        self.await_files(3)

    def test_a_deferred_task_keeps_a_file_that_no_step_has(self) -> None:
        run = self.handler()
        file = self.attach(run, "out", A)
        missing = child(files=[file | {"fileId": "gone"}])
        self.refused("invalid_argument", run.apply, "bad", deferred=missing, origin={})
        self.assertIn("does not exist", run.apply("call", call=missing, origin={})["error"]["message"])
        run.apply("undo", deferred=child(files=[file]), origin={})
        run.reject()
        self.assertEqual(self.read_in(self.take("c"), "out"), A)


class Graphs(WorkflowCase):
    def invalid(self, *steps: Json, **fields: Any) -> str:
        return str(self.refused("invalid_argument", self.start, graph(*steps), **fields))

    def test_files_flow_from_the_input_through_the_steps_to_the_output(self) -> None:
        own = {"files": [self.upload("own", B)], "resultRetention": "0s"}
        steps = [step("last", filesFrom=["$input", "first"]), step("first", task=own, filesFrom=["$input"])]
        task = self.start(graph(*steps, output="last"), files=[self.upload("in", A)])
        run = self.take("first")
        self.assertEqual((self.read_in(run, "in"), self.read_in(run, "own")), (A, B))
        self.attach(run, "middle", C)
        run.complete()
        self.crash()
        run = self.take("last")
        self.assertEqual((names(run.spec), self.read_in(run, "middle")), (["in", "middle"], C))
        self.attach(run, "out", B)
        run.complete()
        self.assertEqual(self.outputs(task), {"out": B})
        self.await_files(1)

    def test_a_step_collects_the_files_of_a_fan_out(self) -> None:
        flow = graph(step("each", forEach="$input", filesFrom=["$input"]), step("zip", filesFrom=["each"]))
        self.start(flow, payload=encode([1, 2]), files=[self.upload("in", A)])
        self.produce("each", a=A)
        self.produce("each", b=B)
        self.assertEqual(names(self.take("zip").spec), ["a", "b"])
        task = self.start(flow, payload=encode([1, 2]))
        self.produce("each", same=A)
        self.produce("each", same=B)
        self.assertIn("two files named same", self.failure(task))

    def test_the_cache_ignores_the_ids_of_the_files_of_steps(self) -> None:
        def enqueue(data: bytes) -> str:
            return self.start(graph(step("s", task={"files": [self.upload("f", data)]})), cache={"ttl": "60s"})

        task = enqueue(A)
        self.assertEqual(enqueue(A), task)
        self.await_files(1)
        self.assertNotEqual(enqueue(B), task)

    def test_invalid_sources(self) -> None:
        self.assertIn("files_from[0]: unknown step", self.invalid(step("s", filesFrom=["$item"])))
        self.assertIn("cycle", self.invalid(step("s", filesFrom=["s"])))
        self.assertIn("only to a task", self.invalid(step("s", sleep="1s", filesFrom=["$input"])))
        missing = self.upload("f", b"x") | {"fileId": "gone"}
        self.assertIn("does not exist", self.invalid(step("s", task={"files": [missing]})))


if __name__ == "__main__":
    main()
