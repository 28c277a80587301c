#!/usr/bin/python3
"""Programs and plug-ins emit output and report costs, and `penstock task stream` prints the output."""

import json
import os
import signal
import subprocess
import time
from typing import Any
from urllib.parse import urlsplit

import yaml

from harness.broker import b64
from harness.cli import CliCase
from harness.messages import graph, step
from harness.paths import BIN, BUILD
from harness.tiers import main, slow
from harness.waiting import LIMIT

PLUGIN = BUILD / "tests/unit/worker/report/test_lambda_plugin.so"
RETRY = "echo 'penstock-retry-after: 1ms'; exit 1"


class ProgramCase(CliCase):
    def spawn(self, program: str, *args: str) -> "subprocess.Popen[str]":
        process = subprocess.Popen([BIN / program, *args], env=self.environment(), stdout=subprocess.PIPE, text=True)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def work(self, handler: dict[str, Any]) -> None:
        config = self.b.folder / f"{self.queue}.yaml"
        config.write_text(
            json.dumps({"queues": [self.queue], "handlers": [handler], "concurrency": 4, "log": {"level": "error"}})
        )
        self.spawn("penstock-worker", "--config", str(config))

    def start(self, script: str, **options: Any) -> str:
        """Runs a shell script whose output goes to standard error."""
        self.work({"type": "t", "command": ["sh"]})
        return str(self.b.enqueue(self.queue, payload=b64(f"exec >&2\n{script}\n"), **options))

    def stream(self, task: str, *args: str, code: int = 0) -> tuple[str, str]:
        return self.cli("task", "stream", task, *args, code=code)

    def log(self, task: str) -> str:
        return self.cli("task", "tail", task)[0]


class Programs(ProgramCase):
    OPTIONS = ("--limits.output-bytes-per-task", "2MiB")

    def limit_tokens(self) -> None:
        limit = ("--unit", "tokens", "--rate", "1/24h", "--burst", "100")
        self.cli("throttle", "create", self.queue, "--queue", self.queue, *limit)

    def tokens_left(self) -> int:
        return int(self.b.web("GetThrottle", {"name": self.queue})["throttle"]["meters"][0]["available"])

    def test_formats(self) -> None:
        big = 2**70 + 1
        task = self.start(f"""printf 'penstock-emit-line:  a "b"\\npenstock-emit: "c"\\npenstock-emit: [{big}]'""")
        self.assertEqual(self.stream(task), (f' a "b"\nc\n[{big}]\n', ""))
        events = [json.loads(line) for line in self.stream(task, "--after", "2", "-o", "json")[0].splitlines()]
        self.assertEqual(events[0], {"kind": "item", "position": 3, "step": "", "value": [big]})
        self.assertEqual((events[1]["kind"], events[1]["task"]["task_id"]), ("end", task))
        self.assertEqual(list(yaml.safe_load_all(self.stream(task, "--after", "2", "-o", "yaml")[0])), events)
        self.assertEqual(self.log(task), "")
        link = urlsplit(self.stream(task, "--link", "--for", "1h")[0].strip())
        self.assertIn(b'"value":"c"', self.b.http("GET", link.path).body)

    def test_exit_codes(self) -> None:
        task = self.b.enqueue(self.queue)
        self.assertEqual(self.stream(task, "--no-follow"), ("", ""))
        self.stream(task, "--timeout", "200ms", code=5)
        self.stream("0000000000001", code=3)
        for args in (["--after", "1"], ["--for", "1h"], ["--link", "--no-follow"], ["-o", "name"]):
            self.stream(task, *args, code=2)
        self.cli("task", "cancel", task)
        self.assertIn("cancelled", self.stream(task, code=1)[1])

    def test_long_lines_and_fast_programs_lose_nothing(self) -> None:
        task = self.start("printf 'penstock-emit-line: %0500000d\\n' 0; seq -f 'penstock-emit: %.0f' 20000")
        self.assertEqual(self.stream(task)[0].splitlines(), ["0" * 500_000, *map(str, range(1, 20_001))])

    def test_an_error_stops_the_program_and_rejects_the_task(self) -> None:
        for script, problem in [
            ("echo 'penstock-emit: words'", "not JSON"),
            ("printf 'penstock-emit-line: \\377\\n'", "not UTF-8"),
            ("printf 'penstock-emit-line: %02000000d\\n' 0", "limits.result"),
            ("yes \"$(printf 'penstock-emit-line: %01000d' 0)\"", "limits.output_bytes_per_task"),
        ]:
            self.queue += "x"
            error = self.stream(self.start(f"{script}; sleep 3600"), code=1)[1]
            self.assertRegex(error, f"rejected.*{problem}")

    def test_a_checkpoint_line_keeps_exactly_the_earlier_items(self) -> None:
        task = self.start(f"""
            if [ -s "$PENSTOCK_CHECKPOINT_FILE" ]; then
              echo "penstock-emit-line: after $(cat "$PENSTOCK_CHECKPOINT_FILE")"; exit
            fi
            printf 'penstock-emit-line: kept\\npenstock-checkpoint: page 1\\npenstock-emit-line: lost\\n'
            ({RETRY}); printf 'penstock-emit: "interrupted'; exit 1""")
        note = "-- restart: attempt 2 replaces the output after position 1\n"
        self.assertEqual(self.stream(task), ("kept\nlost\nafter page 1\n", note))
        restart = json.loads(self.stream(task, "-o", "jsonl")[0].splitlines()[2])
        self.assertEqual(restart, {"kind": "restart", "position": 3, "attempt": 2, "keep_through": 1, "steps": []})

    def test_a_checkpoint_file_with_output_rejects_the_task(self) -> None:
        task = self.start("echo penstock-emit: 1; echo 1 >$PENSTOCK_CHECKPOINT_FILE")
        self.assertRegex(self.stream(task, code=1)[1], "rejected.*penstock-checkpoint line")

    def test_a_background_filter_finishes(self) -> None:
        after_exit = "while kill -0 $$ 2>/dev/null; do sleep 0.01; done"
        task = self.start(f"echo penstock-emit: 1; ({after_exit}; echo penstock-emit: 2) &")
        self.assertEqual(self.stream(task)[0], "1\n2\n")

    def run_pages(self, save: str, fail_if: str, fail_before_checkpoint: bool) -> tuple[list[str], str]:
        """Returns the types of the follow-up tasks of a program that handles five pages, and its log."""
        self.queue += "x"
        fail = f"if [ {fail_if} ]; then {RETRY}; fi"
        task = self.start(f"""
            page=$(cat "$PENSTOCK_CHECKPOINT_FILE")
            [ $PENSTOCK_ATTEMPT = 1 ] || echo "resumed after ${{page:-0}}"
            while [ "${{page:=0}}" -lt 5 ]; do
              page=$((page + 1))
              echo '{{"queue": "{self.queue}.next", "type": "page'$page'"}}' >> "$PENSTOCK_ENQUEUE_FILE"
              {fail if fail_before_checkpoint else ""}
              {save}
              {"" if fail_before_checkpoint else fail}
            done""")
        self.stream(task)
        tasks = self.b.web("ListTasks", {"filter": {"queue": f"{self.queue}.next"}})["tasks"]
        return sorted(task["spec"]["type"] for task in tasks), self.log(task)

    def test_a_retry_has_each_follow_up_task_once(self) -> None:
        pages = [f"page{n}" for n in range(1, 6)]
        to_file, to_line = 'echo $page > "$PENSTOCK_CHECKPOINT_FILE"', 'echo "penstock-checkpoint: $page"'
        third_page = "$PENSTOCK_ATTEMPT$page = 13"
        for save in to_file, to_line:
            for early in True, False:
                types, log = self.run_pages(save, third_page, early)
                self.assertEqual(types, pages, (save, early))
                if save == to_file and not early:
                    self.assertIn("resumed after 3", log)

    @slow
    def test_a_background_filter_outlasts_an_outage(self) -> None:
        gate = self.b.folder / "gate"
        os.mkfifo(gate)
        task = self.start(f"cat {gate}; seq -f 'penstock-emit-line: %01000.0f' 1500 &")
        with gate.open("w"):
            self.b.process.send_signal(signal.SIGSTOP)
        time.sleep(2.5)  # The filter is blocked meanwhile.
        self.b.process.send_signal(signal.SIGCONT)
        self.assertEqual(list(map(int, self.stream(task)[0].split())), list(range(1, 1501)))

    def test_an_item_after_a_progress_bar_rejects_the_task(self) -> None:
        for width in 3, 4090, 5000, 8185, 100_000:
            task = self.start(f"printf '\\r%0{width}d' 0; printf 'penstock-emit: %09000d\\n' 1")
            self.assertRegex(self.stream(task, code=1)[1], "rejected.*must begin its line", width)
        self.assertEqual(self.stream(self.start("set -x; echo penstock-emit: 1"))[0], "1\n")

    def test_a_snooze_does_not_hide_a_full_stream(self) -> None:
        task = self.start("printf 'penstock-emit-line: %0800000d\\n' 1 2 3; echo penstock-snooze: 1h; exit 1")
        self.assertRegex(self.stream(task, code=1)[1], "rejected.*limits.output_bytes_per_task")

    def test_the_stream_of_a_graph_points_to_its_children(self) -> None:
        task = self.b.web("Enqueue", {"task": {"queue": self.queue, **graph(step("t"))}})["result"]["taskId"]
        hint = f"-- each child of this workflow has its own stream; find their IDs with penstock workflow get {task}\n"
        self.assertEqual(self.stream(task, "--no-follow"), ("", hint))
        self.work({"type": "t", "command": ["true"]})
        for _ in range(2):  # live, and after the end
            self.assertEqual(self.stream(task), ("", hint))

    def test_costs_add_up(self) -> None:
        self.limit_tokens()
        task = self.start("printf 'penstock-cost: tokens=%s\\n' 10 5", namedCosts={"tokens": 60})
        self.stream(task)
        self.assertEqual(self.tokens_left(), 85)

    def test_an_invalid_cost_rejects_the_task(self) -> None:
        task = self.start("echo penstock-cost: tokens=many")
        self.assertRegex(self.stream(task, code=1)[1], "rejected.*penstock-cost")

    def test_plugin(self) -> None:
        self.limit_tokens()
        self.work({"plugin": str(PLUGIN)})
        task = self.b.enqueue(self.queue, type="emit", namedCosts={"tokens": 60})
        self.assertEqual(self.stream(task)[0], "text\n[1]\n")
        self.assertEqual(self.cli("task", "result", task)[0], "1011")
        self.assertIn("not emitted", self.log(task))
        self.assertEqual(self.tokens_left(), 70)

    def test_the_cli_prints_live_and_continues_after_a_restart(self) -> None:
        self.b = self.broker("--sessions.grace", "25s", "--grpc.address", f"127.0.0.1:{self.reserve_port()}")
        gate = self.b.folder / "gate"
        os.mkfifo(gate)
        task = self.start(f"echo penstock-emit: 1; cat {gate}")
        reader = self.spawn("penstock", "task", "stream", task)
        assert reader.stdout
        self.assertEqual(reader.stdout.readline(), "1\n")
        self.b.stop()
        gate.write_text("penstock-emit: 2\n")
        self.b.start()
        self.assertEqual(reader.stdout.read(), "2\n")
        self.assertEqual(reader.wait(LIMIT), 0)


if __name__ == "__main__":
    main()
