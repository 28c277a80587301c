#!/usr/bin/python3
"""Programs and plug-ins as workflow steps, and the demo's workflow."""

import base64
import json
import re
import subprocess
from pathlib import Path
from typing import Any

from harness.broker import b64
from harness.cli import CliCase
from harness.paths import BIN, BUILD
from harness.tiers import main
from harness.waiting import LIMIT, until

PLUGIN = {"plugin": str(BUILD / "lib/penstock/plugins/penstock-report.so")}
SUITE = '<testsuite name="s">{}</testsuite>'
PASSED = '<testcase name="passes"/>'


def shell(task_type: str, script: str, **options: str) -> dict[str, Any]:
    return {"type": task_type, "command": ["sh", "-c", script], **options}


class WorkerCase(CliCase):
    def start_worker(self, queue: str, *handlers: dict[str, Any]) -> None:
        config = self.b.folder / f"{queue}.yaml"
        log = {"level": "info", "file": str(self.b.folder / f"{queue}.log")}
        config.write_text(json.dumps({"queues": [queue], "handlers": handlers, "log": log}))
        worker = subprocess.Popen([BIN / "penstock-worker", "--config", config], env=self.environment())
        self.addCleanup(worker.wait)
        self.addCleanup(worker.terminate)


class GraphSteps(WorkerCase):
    def start(self, *steps: dict[str, Any]) -> str:
        return self.b.enqueue(self.queue, type="", workflow={"name": "graph", "steps": steps})

    def wait(self, task_id: str) -> Any:
        self.b.web("WaitTask", {"taskId": task_id, "timeout": "200s"})
        return self.b.grpc("GetTask", {"taskId": task_id})["task"]

    def result(self, task_id: str) -> Any:
        task = self.wait(task_id)
        self.assertEqual(task["state"], "TASK_STATE_COMPLETED", task)
        return json.loads(base64.b64decode(task["result"]))

    def test_results_of_programs_and_plugins_become_fields(self) -> None:
        programs = [
            shell("json", "echo '[1]'", result_content_type="application/json"),
            shell("undeclared_json", "echo 42"),
            shell("undeclared_text", "echo hello"),
            shell("text", "echo 42", result_content_type="text/plain; charset=utf-8"),
            shell("nothing", "true"),
        ]
        self.start_worker(self.queue, *programs, shell("cat", "cat"), PLUGIN)
        steps = [{"name": program["type"], "task": {"type": program["type"]}} for program in programs]
        report = {"inline": [SUITE.format(PASSED)]}
        steps.append({"name": "plugin", "task": {"type": "report.generate", "payload": b64(json.dumps(report))}})
        join = {"name": "join", "task": {"type": "cat"}, "inputs": {step["name"]: step["name"] for step in steps}}
        result = self.result(self.start(*steps, join))
        self.assertEqual(result.pop("plugin")["passed"], 1)
        self.assertEqual(
            result, {"json": [1], "undeclared_json": 42, "undeclared_text": "hello\n", "text": "42\n", "nothing": None}
        )

    def test_a_program_feeds_a_fan_out_whose_children_see_their_parent(self) -> None:
        script = 'printf %s "$(cat) $PENSTOCK_PARENT_TASK_ID $PENSTOCK_PARENT_STEP $PENSTOCK_PARENT_INDEX"'
        self.start_worker(self.queue, shell("split", "echo '[7, 8]'"), shell("show", script), shell("cat", "cat"))
        root = self.start(
            {"name": "split", "task": {"type": "split"}},
            {"name": "each", "task": {"type": "show"}, "forEach": "split"},
            {"name": "join", "task": {"type": "cat"}, "input": "each"},
        )
        self.assertEqual(self.result(root), [f"7 {root} each 0", f"8 {root} each 1"])

    def test_binary_output_can_be_a_payload_but_not_a_field(self) -> None:
        self.start_worker(self.queue, shell("binary", r"printf '\377'"), shell("dump", "od -An -tu1"))
        first = {"name": "binary", "task": {"type": "binary"}}
        second = {"name": "dump", "task": {"type": "dump"}}
        self.assertEqual(self.result(self.start(first, {**second, "input": "binary"})), 255)
        failed = self.wait(self.start(first, {**second, "inputs": {"data": "binary"}}))
        self.assertEqual(failed["deadReason"], "DEAD_REASON_CHILD_FAILED")

    def test_a_program_enqueues_a_graph_as_a_follow_up(self) -> None:
        self.start_worker(self.queue, shell("t", 'cat >"$PENSTOCK_ENQUEUE_FILE"; echo 1'), shell("cat", "cat"))
        graph = {"name": "graph", "steps": [{"name": "a", "task": {"type": "cat"}, "input": "$input"}]}
        follow_up = json.dumps({"queue": self.queue, "workflow": graph, "json": 7})
        self.result(self.b.enqueue(self.queue, payload=b64(follow_up), retryPolicy={"maxAttempts": 1}))
        listed = until(lambda: self.b.web("ListTasks", {"filter": {"queue": self.queue, "type": "graph"}}).get("tasks"))
        self.assertEqual(self.result(listed[0]["taskId"]), 7)

    def test_a_follow_up_without_its_parents_headers_logs_no_middleware_warning(self) -> None:
        self.start_worker(self.queue, shell("t", 'cat >"$PENSTOCK_ENQUEUE_FILE"; echo 1'))
        follow_up = json.dumps({"queue": self.queue, "type": "other"})
        self.result(self.b.enqueue(self.queue, payload=b64(follow_up), headers={"tenant": "a"}))
        self.doCleanups()  # stops the worker, which flushes its log
        self.assertNotIn("skipped-middleware", (self.b.folder / f"{self.queue}.log").read_text())


class Demo(WorkerCase):
    def setUp(self) -> None:
        super().setUp()
        self.out = self.b.folder / self.queue
        self.out.mkdir()
        self.start_worker("reports", PLUGIN)

    def demo(self, files: dict[str, str], code: int) -> str:
        for name, text in files.items():
            (self.out / name).write_text(text)
        command: list[str | Path] = [BIN / "report_demo", "--broker", f"127.0.0.1:{self.b.grpc_port}", "--out", "."]
        run = subprocess.run(
            [*command, *files], cwd=self.out, capture_output=True, text=True, timeout=LIMIT, check=False
        )
        self.assertEqual(run.returncode, code, run)
        return run.stdout

    def test_reports_may_be_larger_than_a_result(self) -> None:
        failure = f'<testcase name="fails"><failure>{"frame " * 1000}</failure></testcase>'
        output = self.demo({"large.xml": SUITE.format(failure * 400), "small.xml": SUITE.format(PASSED)}, 0)
        totals = re.findall(r"^(.+?) +(\d+) tests", output, re.MULTILINE)
        self.assertEqual(totals, [("large", "400"), ("small", "1"), ("The whole run", "401")])
        self.assertIn(f"served from the cache: the result of {output.split()[1]}", output)
        self.assertGreater((self.out / "The-whole-run.html").stat().st_size, 2 << 20)
        suites, join = self.b.web("GetWorkflow", {"taskId": output.split()[1]})["steps"]
        self.assertEqual((suites["completed"], join["dependsOn"]), (2, ["suites"]))

    def test_invalid_files_are_named_and_corrected_ones_bypass_the_cache(self) -> None:
        output = self.demo({"a.xml": "not XML", "b.xml": SUITE.format(PASSED), "c.xml": "<testsuite>"}, 1)
        self.assertRegex(output, r"\na: no report: .*a\.xml.*\nb +1 tests.*\nc: no report: .*c\.xml")
        self.assertEqual([page.name for page in self.out.glob("*.html")], ["b.html"])
        for count in (1, 2):
            self.demo(dict.fromkeys(("a.xml", "b.xml", "c.xml"), SUITE.format(PASSED * count)), 0)
            self.assertIn(f"{3 * count} tests in", (self.out / "The-whole-run.html").read_text())


if __name__ == "__main__":
    main()
