#!/usr/bin/python3
"""`penstock workflow`, and workflows in the other commands."""

import json
import os
import subprocess
from typing import Any

import yaml

from harness.broker import b64
from harness.cli import CliCase
from harness.paths import BIN
from harness.task_case import TaskCase
from harness.tiers import main, slow
from harness.waiting import LIMIT, until


class WorkflowCase(CliCase):
    def write(self, *steps: str) -> None:
        (self.b.folder / "w.yaml").write_text("\n  ".join([f"name: flow\nqueue: {self.queue}\nsteps:", *steps]))

    def start(self, *args: str) -> str:
        workflow = self.cli("workflow", "run", "w.yaml", *args)[0].strip()
        until(lambda: self.b.web("GetTask", {"taskId": workflow})["task"]["state"] == "TASK_STATE_BLOCKED")
        return workflow

    def complete(self, result: str) -> None:
        self.b.finish(self.queue, {"completed": {"result": b64(result)}})

    def reject(self) -> None:
        self.b.finish(self.queue, {"failed": {"reject": True, "error": {"message": "no such user"}}})

    def names(self, *args: str) -> list[str]:
        return self.cli(*args, "-o", "name")[0].split()

    def steps(self, workflow: str) -> dict[str, Any]:
        return {step["name"]: step for step in self.cli_json("workflow", "get", workflow)["steps"]}


class Basics(WorkflowCase):
    def test_a_blocked_workflow_is_visible_and_says_what_it_waits_for(self) -> None:
        self.write("a: {type: t}", "ok: {signal: approved, timeout: 2d, depends_on: a}")
        workflow = self.start("--unique-key", "order-42")
        child = self.steps(workflow)["a"]["task_id"]
        self.b.enqueue(self.queue, delay="3600s")
        for command in (["explain"], ["task", "get"], ["workflow", "get"]):
            self.assertRegex(self.cli(*command, workflow)[0], f"(?s)state +blocked.*{child}.*worker")
        self.assertRegex(self.cli("task", "get", child)[0], f"parent +{workflow}, step a")
        self.assertEqual(self.names("task", "list", "--parent", workflow), [child])
        self.assertEqual(self.names("task", "list", "--state", "blocked"), [workflow])
        self.assertEqual(self.names("workflow", "list"), [workflow])
        self.complete("1")
        self.assertRegex(self.cli("workflow", "get", workflow)[0], "ok +running +signal approved +a .*times out in")
        self.assertEqual(self.cli_json("workflow", "get", workflow)["reasons"][0]["code"], "CODE_SIGNAL")
        self.assertRegex(self.cli("status")[0], "(?s)1 blocked.*BLOCKED")
        self.assertIn("1 blocked", self.cli("queue", "get", self.queue)[0])
        self.assertIn("BLOCKED", self.cli("queue", "list")[0])
        self.cli("workflow", "signal", workflow, "misspelled", code=6)
        self.assertEqual(self.names("workflow", "signal", "-q", self.queue, "order-42", "approved", "[1]"), [workflow])
        self.assertEqual(self.cli("task", "result", workflow, "--wait")[0], "[1]")
        self.assertEqual(self.names("workflow", "list", "--state", "completed"), [workflow])
        self.assertNotIn("BLOCKED", self.cli("queue", "list")[0])


class ContentTypes(WorkflowCase):
    PROTOBUF = "application/x-protobuf"

    def first_step(self, step: str, data: str, content_type: str) -> Any:
        self.write(f"a: {{type: t, {step}}}", "hold: {signal: never}")
        workflow = self.start(data, "--content-type", content_type)
        until(lambda: self.steps(workflow)["a"]["state"] != "STEP_STATE_PENDING")
        return workflow, self.steps(workflow)["a"]

    def test_binary_encodings_are_not_read_as_json_or_text(self) -> None:
        # Each Protobuf message here has one string field. The first two bytes are its tag and length.
        for step, data, content_type in (
            ("inputs: {x: $input}", "\n\x03ada", self.PROTOBUF),
            ("inputs: {x: $input}", "1", "application/vnd.msgpack"),  # the number 49
            ("for_each: $input", "\n\t[1,2,3,4]", "Application/Protobuf; proto=Name"),
            ("input: $input.id", '\n\t{"id":12}', self.PROTOBUF),
            ("inputs: {x: $input.id}", '\n\t{"id":12}', self.PROTOBUF),
        ):
            with self.subTest(step=step, content_type=content_type):
                _, found = self.first_step(step, data, content_type)
                self.assertEqual(found["state"], "STEP_STATE_FAILED")
                self.assertIn(content_type, found["error"]["message"])

    def test_protobuf_results_of_a_fan_out_are_not_joined_as_text(self) -> None:
        self.write("a: {type: t, for_each: $input}", "b: {type: t, input: a}")
        workflow = self.start("[1]")
        self.b.finish(self.queue, {"completed": {"result": b64("\n\x03ada"), "contentType": self.PROTOBUF}})
        until(lambda: self.steps(workflow)["b"]["state"] != "STEP_STATE_PENDING")
        self.assertIn(f"result 0 of step a: it is {self.PROTOBUF}", str(self.steps(workflow)["b"]))

    def test_a_step_does_not_mislabel_its_source(self) -> None:
        for step, source_type, expected in (
            (f"for_each: $input, content_type: {self.PROTOBUF}", "application/json", "application/json"),
            ("input: $input, content_type: application/json", self.PROTOBUF, self.PROTOBUF),
            (f"input: $input, content_type: {self.PROTOBUF}", "application/octet-stream", self.PROTOBUF),
        ):
            with self.subTest(step=step):
                workflow, _ = self.first_step(step, "[100000017]", source_type)
                (child,) = self.names("task", "list", "--parent", workflow)
                self.assertEqual(self.cli_json("task", "get", child)["spec"]["content_type"], expected)


class Commands(WorkflowCase):
    @slow
    def test_wait_reports_the_reason_and_prints_the_result(self) -> None:
        self.write("ok: {signal: approved}")
        command = [str(BIN / "penstock"), "workflow", "run", str(self.b.folder / "w.yaml"), "--wait"]
        pipe = subprocess.PIPE
        run = self.enterContext(subprocess.Popen(command, env=self.environment(), stdout=pipe, stderr=pipe, text=True))
        self.addCleanup(run.kill)
        assert run.stderr
        workflow = run.stderr.readline().split()[-1]
        self.assertIn("is waiting", run.stderr.readline())
        self.assertIn("approved", run.stderr.readline())
        self.cli("workflow", "signal", workflow, "approved", "--file", "-", stdin=b"fine")
        self.assertEqual((run.communicate(timeout=LIMIT)[0], run.returncode), ("fine", 0))

    def test_request_ids(self) -> None:
        self.write("nap: {sleep: 1d}", "ok: {signal: go, depends_on: nap}")
        workflow = self.start("--request-id", "start")
        self.assertEqual(self.start("--request-id", "start"), workflow)
        for _ in range(2):
            self.cli("workflow", "signal", workflow, "go", "--request-id", "signal")
        self.assertEqual(self.cli("workflow", "get", workflow)[0].count("signal go, sent"), 1)

    def test_retry_keeps_completed_steps_unless_told_otherwise(self) -> None:
        self.write("a: {type: t}", "b: {type: t, input: a}")
        workflow = self.start()
        self.cli("workflow", "retry", workflow, code=6)
        self.complete("old")
        for options, payload in (([], "old"), (["--from", "a"], "new")):
            self.reject()
            self.assertRegex(self.cli("task", "wait", workflow, code=1)[1], "child failed.*no such user.*workflow get")
            self.assertIn("penstock workflow retry", self.cli("explain", workflow)[0])
            self.cli("workflow", "retry", workflow, "--from", "nope", code=3)
            self.cli("workflow", "retry", workflow, *options)
            if options:
                self.complete("new")
            until(lambda: self.steps(workflow)["b"]["state"] == "STEP_STATE_RUNNING")
            self.assertEqual(self.cli("task", "payload", self.steps(workflow)["b"]["task_id"])[0], payload)

    def test_retry_waits_for_the_outcome(self) -> None:
        self.write("ok: {signal: go, timeout: 1ms}")
        workflow = json.loads(self.cli("workflow", "run", "w.yaml", "--wait", "-o", "json", code=1)[0])["task_id"]
        self.assertIn("step ok", self.cli("workflow", "retry", workflow, "--wait", code=1)[1])

    def test_every_command_prints_every_format(self) -> None:
        self.write("ok: {signal: go}", "a: {type: t}")
        for output, parse in (("json", json.loads), ("jsonl", json.loads), ("yaml", yaml.safe_load)):
            workflow = parse(self.cli("workflow", "run", "w.yaml", "-o", output)[0])["task_id"]
            self.reject()
            for command in (("signal", workflow, "go"), ("retry", workflow), ("get", workflow), ("cancel", workflow)):
                self.assertIsInstance(parse(self.cli("workflow", *command, "-o", output)[0]), dict, command)
            self.assertIn(workflow, str(parse(self.cli("workflow", "list", "--limit=1", "-o", output)[0])))

    def test_a_second_cancel_lets_cleanup_steps_finish(self) -> None:
        self.write("a: {sleep: 1d}", "clean: {type: t, depends_on: a, when: always}")
        workflow = self.start()
        self.assertIn("will be cancelled", self.cli("workflow", "cancel", workflow)[0])
        until(lambda: self.steps(workflow)["clean"]["state"] == "STEP_STATE_RUNNING")
        self.assertIn("will be cancelled", self.cli("workflow", "get", workflow)[0])
        self.cli("workflow", "cancel", workflow)
        self.complete("1")
        self.assertIn("is cancelled", self.cli("task", "wait", workflow, code=1)[1])

    def test_children_are_paged_and_filtered(self) -> None:
        self.write("each: {type: t, for_each: $input, max_failures: 1}")
        workflow = self.start(json.dumps(list(range(2100))))
        until(lambda: self.steps(workflow)["each"]["sealed"])
        self.complete("1")
        self.reject()
        self.assertIn("1 of 2,100 completed, 1 failed", self.cli("workflow", "get", workflow)[0])
        get = ("workflow", "get", workflow, "--step", "each")
        children = self.names(*get, "--limit", "0")
        self.assertEqual(len(set(children)), 2100)
        token = self.cli_json(*get, "--limit", "1001")["next_page_token"]
        self.assertEqual(self.names(*get, "--page-token", token), children[1001:1101])
        failed = self.cli(*get, "--state", "failed", "--no-headers")[0]
        self.assertRegex(failed, f"^1 +{children[1]} +failed .*no such user\n$")

    def test_bulk_jobs_and_purges(self) -> None:
        self.write("a: {type: t}")
        first, second, third = self.start(), self.start("--tag", "second"), self.start()
        cancel = ("bulk", "cancel", "--queue", self.queue, "--yes")
        self.cli(*cancel, "--parent", "", code=2)
        self.assertIn("cancel 1 task", self.cli(*cancel, "--parent", first)[1])
        self.assertIn("child failed", self.cli("task", "wait", first, code=1)[1])
        self.cli(*cancel, "--state", "blocked", "--workflows", "--tag", "second")
        self.assertIn("is cancelled", self.cli("task", "wait", second, code=1)[1])
        self.assertIn("1 blocked", self.cli("queue", "delete", self.queue, "--yes", code=6)[1])
        self.assertIn("1 blocked", self.cli("queue", "purge", self.queue, "--yes")[1])
        self.cli("task", "wait", third, code=3)

    def test_schedules(self) -> None:
        self.write("a: {type: t, input: $input}")
        created = self.cli("schedule", "create", "s", "--workflow", "w.yaml", "--payload", "[1]", "--every", "1d")[0]
        self.assertIn("workflow flow", created)
        task = self.cli_json("schedule", "update", "s", "--priority", "7")["task"]
        self.assertEqual((task["priority"], task["workflow"]["steps"][0]["name"]), (7, "a"))
        self.write("b: {type: t, input: nope}")
        self.assertIn("w.yaml:4:23", self.cli("schedule", "update", "s", "--workflow", "w.yaml", code=2)[1])
        self.write("b: {type: t, input: $input}")
        for _ in range(2):
            self.cli("schedule", "update", "s", "--workflow", "w.yaml")
        workflow = self.cli("schedule", "run", "s")[0].strip()
        child = until(lambda: self.steps(workflow)["b"]["task_id"])
        self.assertEqual(self.cli("task", "payload", child)[0], "[1]")
        self.assertNotIn("workflow", self.cli_json("schedule", "update", "s", "--type", "t")["task"])
        self.cli("schedule", "create", "x", "q", "t", "--workflow", "w.yaml", "--every", "1d", code=2)
        self.cli("schedule", "create", "x", "q", "--every", "1d", code=2)

    def test_completion_offers_workflow_ids(self) -> None:
        self.write("a: {sleep: 1d}")
        workflow = self.start()
        script = """source <(penstock completion bash)
            _penstock_ask() { penstock "$@"; }  # without the short timeout
            COMP_WORDS=(penstock workflow get '') COMP_CWORD=3; _penstock; echo "${COMPREPLY[@]}" """
        environment = self.environment() | {"PATH": f"{BIN}:{os.environ['PATH']}"}
        self.assertIn(workflow, subprocess.check_output(["bash", "-c", script], env=environment, text=True))

    @slow
    def test_benchmarks_do_the_work_that_they_report(self) -> None:
        for shape, options, steps, completed in (
            ("chain", [], 21, 28),
            ("fan-out", ["--children", "5"], 35, 49),
            ("map", ["--children", "5"], 35, 42),
            ("sleep", [], 7, 0),
        ):
            with self.subTest(shape):
                bench = ("bench", "workflow", "--queue", shape, "--shape", shape, "--workflows", "7", *options)
                self.assertEqual(self.cli_json(*bench, "--batch", "3", "--keep")["steps"], steps)
                stats = self.cli_json("queue", "get", shape)["stats"]
                self.assertEqual(int(stats["completed_total"]), completed)
                self.assertEqual(int(stats["blocked"]), 0 if completed else 7)
                self.cli(*bench, code=6)
                self.assertIn("7 workflows", self.cli(*bench, "--force")[0])
                self.cli("queue", "get", shape, code=3)


class DurableHandlers(CliCase, TaskCase):
    def test_get_shows_selects_cleanup_and_step_retries(self) -> None:
        self.b.enqueue(self.queue, type="h")
        run = self.take("h", self.queue)
        run.call("ReadSteps", ordered=True)
        run.apply("undo", origin={}, deferred={"queue": self.queue, "type": "refund"})
        cases = [{"name": "late", "sleep": "0s"}, {"name": "paid", "signal": "paid"}]
        run.apply("race", origin={}, select={"cases": cases})
        policy = {"maxAttempts": 3, "initialBackoff": "3600s", "jitter": 0}
        run.apply("ship", origin={}, run={"error": {"message": "busy"}, "retryPolicy": policy, "attempt": 1})
        run.suspend("ship")
        shown = self.cli("workflow", "get", run.id)[0]
        self.assertRegex(shown, "undo +pending +defer refund .*on failure, timeout or cancellation")
        self.assertRegex(shown, "race +completed +select .*won by late")
        self.assertRegex(shown, "ship +retrying +run .*retries in .*1 failed attempt, busy")

    def test_retry_names_the_final_failures_that_it_keeps(self) -> None:
        self.b.enqueue(self.queue, type="h")
        run = self.take("h", self.queue)
        run.call("ReadSteps", ordered=True)
        run.apply("ship", origin={}, run={"error": {"message": "no stock"}})
        run.apply("refund", origin={"afterSequence": 1}, handled=["ship"], run={"error": {"message": "busy"}})
        run.reject()
        self.assertRegex(self.cli("workflow", "get", run.id)[0], r"ship +failed .*final \(handled\), no stock")
        notes = self.cli("workflow", "retry", run.id)[1]
        self.assertRegex(notes, "^workflow .* keeps the final failure of step ship .*no stock.*--from .*has undone\n$")
        self.take("h", self.queue).reject()
        self.assertEqual(self.cli("workflow", "retry", run.id, "--from", "ship")[1], "")


if __name__ == "__main__":
    main()
