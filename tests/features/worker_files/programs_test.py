#!/usr/bin/python3
"""Task files in the programs, plug-ins and HTTP handlers of penstock-worker."""

import base64
import json
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from harness.cli import CliCase
from harness.paths import BIN, BUILD
from harness.tiers import main
from harness.waiting import until

PLUGIN = {"plugin": str(BUILD / "tests/unit/worker/report/test_lambda_plugin.so")}


def program(script: str, **options: Any) -> dict[str, Any]:
    return {"type": "t", "command": ["sh", "-ec", f'cd "$PENSTOCK_OUTPUT_DIR"; {script}'], **options}


class FilesCase(CliCase):
    OPTIONS = ("--limits.file", "4MiB")

    def setUp(self) -> None:
        super().setUp()
        # On a disk, so that the worker keeps its files there.
        self.temporary = Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))

    def start_worker(self, *handlers: dict[str, Any]) -> subprocess.Popen[bytes]:
        config = self.b.folder / f"{self.queue}.yaml"
        log = {"file": str(self.b.folder / f"{self.queue}.log")}
        config.write_text(json.dumps({"queues": [self.queue], "handlers": handlers, "log": log, "drain_grace": "0s"}))
        environment = self.environment() | {"TMPDIR": str(self.temporary)}
        worker = self.enterContext(subprocess.Popen([BIN / "penstock-worker", "--config", config], env=environment))
        self.addCleanup(worker.terminate)
        return worker

    def enqueue(self, task_type: str = "t", payload: str = "", files: dict[str, str] | None = None) -> str:
        options = ["-o", "name"]
        for name, text in (files or {}).items():
            (self.b.folder / name).write_text(text)
            options += ["--attach", name]
        return self.cli("enqueue", self.queue, task_type, payload, *options)[0].strip()

    def finished(self, task: str) -> Any:
        return self.b.web("WaitTask", {"taskId": task})["task"]

    def result(self, task: str) -> str:
        found = self.finished(task)
        self.assertEqual(found["state"], "TASK_STATE_COMPLETED", found)
        return base64.b64decode(found.get("result", "")).decode()

    def outputs(self, task: str) -> dict[str, str]:
        self.result(task)
        names = [file["name"] for file in self.finished(task).get("files", [])]
        return {name: self.cli("task", "download", task, name)[0] for name in names}

    def rejection(self, task: str) -> str:
        found = self.finished(task)
        self.assertEqual((found.get("deadReason"), found.get("files")), ("DEAD_REASON_REJECTED", None), found)
        return str(found["attempts"][0]["error"]["message"])

    def assert_nothing_is_left(self) -> None:
        self.assertEqual(os.listdir(self.temporary), [])


class Programs(FilesCase):
    def test_inputs_come_in_and_outputs_go_out(self) -> None:
        self.start_worker(program('ls -A; stat -c %a . "$PENSTOCK_INPUT_DIR"; cp -a "$PENSTOCK_INPUT_DIR"/. .'))
        files = {"large": "0123456789" * 300_000, "empty": "", ".größe $(x) *": "a", "n" * 255: "b"}
        task = self.enqueue(files=files)
        self.assertEqual(self.result(task), "700\n700\n")
        self.assertTrue(self.outputs(task) == files)
        self.assertEqual(self.outputs(self.enqueue()), {})
        self.assert_nothing_is_left()

    def test_only_the_successful_attempt_has_outputs(self) -> None:
        script = 'echo x > "$PENSTOCK_ATTEMPT"; echo "penstock-retry-after: 0s" >&2; test "$PENSTOCK_ATTEMPT" = 2'
        self.start_worker(program(script))
        self.assertEqual(self.outputs(self.enqueue()), {"2": "x\n"})

    def test_an_entry_that_cannot_be_a_file_rejects_the_task(self) -> None:
        self.start_worker(program('echo kept > a; eval "$(cat)"'))
        private = self.b.folder / "private"
        private.mkdir()
        (private / "secret").write_text("secret")
        for script, message in {
            "mkdir -p d/e; chmod 500 d": "'d' is a directory",
            f"ln -s {private}/secret l": "'l' is a symbolic link",
            "mkfifo p": "'p' is a special file",
            r"touch 'a\b'": "is not a file name",
            r'''touch "$(printf '\377')"''': r"'\xff' is not a file name",
            "truncate -s 5M large": "limits.file",
            "seq 1000 | xargs touch": "more than 1000 files",
            f"cd ..; rm -r output; ln -s {private} output": "was replaced by a link",
        }.items():
            with self.subTest(script):
                error = self.rejection(self.enqueue(payload=script))
                self.assertTrue(error.startswith("PENSTOCK_OUTPUT_DIR: "), error)
                self.assertIn(message, error)
                self.assert_nothing_is_left()
        self.assertEqual(os.listdir(private), ["secret"])

    def test_a_result_over_the_brokers_limit_names_the_output_directory(self) -> None:
        self.start_worker(program("head -c 2M /dev/zero", result_max=0))
        self.assertRegex(self.rejection(self.enqueue()), "PENSTOCK_OUTPUT_DIR, or raise the broker's limits.result")

    def test_a_follow_up_task_gets_an_input_by_its_handle(self) -> None:
        forward = (
            "import json, os; task = json.load(open(os.environ['PENSTOCK_TASK_FILE']));"
            "spec = {'queue': task['queue'], 'type': 't', 'files': task['files']};"
            "open(os.environ['PENSTOCK_ENQUEUE_FILE'], 'w').write(json.dumps(spec))"
        )
        first = {"type": "forward", "command": ["python3", "-c", forward]}
        self.start_worker(first, program('cat "$PENSTOCK_INPUT_DIR/a"'))
        self.result(self.enqueue("forward", files={"a": "passed on"}))
        listed = until(lambda: self.b.web("ListTasks", {"filter": {"queue": self.queue, "type": "t"}}).get("tasks"))
        self.assertEqual(self.result(listed[0]["taskId"]), "passed on")

    def test_the_next_worker_removes_the_files_of_a_killed_one(self) -> None:
        worker = self.start_worker(program("touch started; exec tail -f /dev/null"))
        self.enqueue(files={"a": "secret"})
        until(lambda: list(self.temporary.glob("*/output/started")))
        worker.kill()
        worker.wait()
        self.assertEqual([file.read_text() for file in self.temporary.glob("*/input/a")], ["secret"])
        self.start_worker(PLUGIN)
        self.result(self.enqueue("done"))
        self.assert_nothing_is_left()


class Plugins(FilesCase):
    def test_a_plugin_reads_an_input_and_attaches_an_output(self) -> None:
        self.start_worker(PLUGIN)
        task = self.enqueue("copy", "b", {"a": "first", "b": "second"})
        self.assertEqual((self.result(task), self.outputs(task)), ("a;b;", {"copy": "second"}))
        self.assert_nothing_is_left()

    def test_an_error_of_the_host_overrides_the_plugins_outcome(self) -> None:
        self.start_worker(PLUGIN)
        self.assertIn("no input file '../a'", self.rejection(self.enqueue("copy", "../a", {"a": ""})))
        self.assertIn("'link' is a symbolic link", self.rejection(self.enqueue("link")))
        self.assertIn("output directory", self.rejection(self.enqueue("large")))
        self.assert_nothing_is_left()


class Push(FilesCase):
    def test_a_task_with_inputs_is_rejected(self) -> None:
        self.start_worker({"type": "t", "http": {"url": f"http://127.0.0.1:{self.reserve_port()}/"}})
        self.assertIn("HTTP push cannot deliver", self.rejection(self.enqueue(files={"a": "x"})))


if __name__ == "__main__":
    main()
