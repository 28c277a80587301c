#!/usr/bin/python3
"""A failed task's error message names the cause, without terminal colors."""

import json
import subprocess
from pathlib import Path

from harness.broker import b64
from harness.cli import CliCase
from harness.paths import BIN
from harness.tiers import main

# Each file has a line with the expected cause, followed by the standard error of a real program.
TRACES = Path(__file__).parents[2] / "testdata/stack_traces"


class ProgramErrors(CliCase):
    def setUp(self) -> None:
        super().setUp()
        config = self.b.folder / f"{self.queue}.yaml"
        handler = {"type": "t", "command": ["sh", "-c", "cat >&2; exit 65"]}
        config.write_text(json.dumps({"queues": [self.queue], "handlers": [handler], "log": {"level": "error"}}))
        worker = subprocess.Popen([BIN / "penstock-worker", "--config", config], env=self.environment())
        self.addCleanup(worker.wait)
        self.addCleanup(worker.terminate)

    def crash(self, stderr: str | bytes) -> dict[str, str]:
        self.task = self.b.enqueue(self.queue, payload=b64(stderr), contentType="application/octet-stream")
        self.b.web("WaitTask", {"taskId": self.task, "timeout": "200s"})
        return self.b.web("GetTask", {"taskId": self.task})["task"]["attempts"][-1]["error"]

    def test_stack_traces_of_common_runtimes(self) -> None:
        for file in sorted(TRACES.iterdir()):
            cause, trace = file.read_text().removeprefix("cause: ").split("\n", 1)
            colored = "".join(f"\x1b[1;31m{line}\x1b[0m\r\n" for line in ["WARN slow start", *trace.splitlines(), ""])
            with self.subTest(file.stem):
                error = self.crash(trace)
                self.assertEqual(error["message"], cause)
                self.assertIn(trace.strip().splitlines()[-1], error.get("detail", "") + error["message"])
                self.assertEqual(self.crash(colored)["message"], cause)

    def test_the_cause_is_found_above_thousands_of_frames(self) -> None:
        trace = 'Exception in thread "main" java.lang.StackOverflowError\n' + "\tat Job.run(Job.java:3)\n" * 5000
        self.assertEqual(self.crash(trace)["message"], "java.lang.StackOverflowError")

    def test_other_output_yields_its_last_visible_line(self) -> None:
        for stderr, cause in [
            ("Error: retrying\nmailbox full\n \n\x1b[0m", "mailbox full"),
            ("10%\r20%\r\x1b[Kdisk full\n", "disk full"),
            ("exit status 3\n", "exit status 3"),
            ("invalid order:\n  at least one item is required\n", "  at least one item is required"),
            (b"Error: caf\xe9\n    at f (job.js:1:1)\n", "Error: caf?"),
            ("\x1b[0m\n", "sh failed with exit 65"),
        ]:
            with self.subTest(stderr):
                self.assertEqual(self.crash(stderr)["message"], cause)

    def test_tail_strips_colors_except_in_json(self) -> None:
        line = "\x1b[1;31mERROR\x1b[0m card declined"
        self.crash(line)
        self.assertIn("  ERROR card declined\n", self.cli("task", "tail", self.task, code=1)[0])
        self.assertEqual(json.loads(self.cli("task", "tail", self.task, "-o", "json", code=1)[0])["text"], line)


class AnyWorker(CliCase):
    def test_the_broker_strips_escape_sequences_from_errors(self) -> None:
        texts = [
            "\x1b[38;2;1;2;3mcard\x1b(B\x1b[m é[1m",
            "\x1b]8;;file:///a\x1b\\card\x1b]8;;\x1b\\ é[1m",
            "\x1b]0;tïtle\acard\x1b[?25l é[1m\x1b[3",
            "card \x1bé[1m\x1b",
        ]
        for text in texts:
            task = self.b.enqueue(self.queue)
            error = {"type": text, "message": text, "detail": text}
            self.b.finish(self.queue, {"failed": {"reject": True, "error": error}})
            stored = self.cli_json("task", "get", task)["attempts"][0]["error"]
            self.assertEqual({field: stored[field] for field in error}, dict.fromkeys(error, "card é[1m"))
        found = self.cli_json("dead", "list", "--queue", self.queue, "--error", "card é")["items"]
        self.assertEqual(len(found), len(texts))


if __name__ == "__main__":
    main()
