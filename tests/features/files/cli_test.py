#!/usr/bin/python3
"""The CLI attaches, lists, downloads and links files, waits for many tasks, and shows the groups of queues."""

import os
import pty
import shlex
import signal
import subprocess
import urllib.request
import uuid

from harness.broker import b64
from harness.cli import CliCase
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until

# Its three-byte characters cross the borders of parts.
LARGE = "€" * 800_000


class FilesCase(CliCase):
    OPTIONS = ("--limits.file", "4MiB")

    def run_line(self, line: str, code: int = 0, stdin: bytes = b"") -> tuple[str, str]:
        return self.cli(*shlex.split(line.replace("QUEUE", self.queue)), code=code, stdin=stdin)

    def out(self, line: str, code: int = 0, stdin: bytes = b"") -> str:
        return self.run_line(line, code, stdin)[0].strip()

    def err(self, line: str, code: int = 0, stdin: bytes = b"") -> str:
        return self.run_line(line, code, stdin)[1]

    def write(self, name: str, text: str) -> None:
        (self.b.folder / name).write_text(text)


class Files(FilesCase):
    def test_attached_files_are_listed_and_downloaded(self) -> None:
        self.write("rows.csv", "a,b")
        self.write("x=y", "an existing path")
        options = f"--attach {self.b.folder}/rows.csv --attach x=y --attach renamed=rows.csv --attach piped=-"
        task = self.out(f"enqueue QUEUE t --unique-key k {options}", stdin=LARGE.encode())
        contents = {"rows.csv": "a,b", "x=y": "an existing path", "renamed": "a,b", "piped": LARGE}
        for name, content in contents.items():
            self.assertTrue(self.run_line(f"task download {task} {name} --input")[0] == content, name)
        self.assertRegex(self.out(f"task get {task}"), r"input +rows\.csv, 3 B of text/csv")
        self.assertEqual(self.out("task download -q QUEUE --unique-key k renamed --input"), "a,b")
        self.out(f"task download {task} piped --input --out saved")
        self.assertTrue((self.b.folder / "saved").read_text() == LARGE)
        self.out(f"task download {task} rows.csv --out absent", 6)
        self.assertFalse((self.b.folder / "absent").exists())
        self.assertEqual(self.out(f"task download {task} rows.csv --input --out -"), "a,b")
        self.assertIn("Is a directory", self.err(f"task download {task} rows.csv --input --out .", 1))
        self.assertIn("cannot write absent/a", self.err(f"task download {task} rows.csv --input --out absent/a", 1))
        self.assertIn("NAME is required", self.err(f"task download {task}", 2))

    def test_mistakes_store_nothing(self) -> None:
        self.out("queue create QUEUE")
        self.write("a", "x")
        self.write("b", "x")
        for options, problem in {
            "--attach a --attach missing": "cannot read missing",
            "--attach a --attach ./a": "two files have the name a",
            "--attach a b": "repeat --attach",
            "--attach -": "NAME=-",
            "--attach n=- --file -": "only one argument",
            "--attach ..=a": "not a file name",
            "--attach a --stdin-lines": "single task",
            "--attach a --spool spool": "either --spool or --attach",
            "--attach a --attach large=-": "limits.file",
        }.items():
            self.assertIn(problem, self.err(f"enqueue QUEUE t {options}", 2, b"x" * (5 << 20)))
        stats = self.cli_json("queue", "get", self.queue)["stats"]
        self.assertEqual((int(stats["enqueued_total"]), int(stats["stored_bytes"])), (0, 0))

    def test_a_signal_aborts_the_uploads(self) -> None:
        def stored() -> int:
            return int(self.cli_json("queue", "get", self.queue)["stats"]["stored_bytes"])

        self.out("queue create QUEUE")
        self.write("a", LARGE)
        files = ["--attach", str(self.b.folder / "a"), "--attach", "b=-"]
        command = [str(BIN / "penstock"), "enqueue", self.queue, "t", *files]
        with subprocess.Popen(command, stdin=subprocess.PIPE, env=self.environment()) as run:
            until(stored)
            run.send_signal(signal.SIGTERM)
            self.assertEqual(run.wait(LIMIT), -signal.SIGTERM)
        until(lambda: stored() == 0)

    def test_the_payload_may_name_an_attached_file(self) -> None:
        self.write("a", "x")
        for attachment in "a", "renamed=a", "a=-":
            task = self.out(f"enqueue QUEUE t --attach {attachment} a")
            self.assertEqual(self.out(f"task payload {task} --out -"), "a")

    def test_a_terminal_gets_only_text(self) -> None:
        self.write("text", LARGE)
        task = self.out("enqueue QUEUE t --attach text --attach binary=-", stdin=b"\x1b]0;title\x07")
        for name, code, expected in ("text", 0, LARGE + "\r\n"), ("binary", 2, ""):
            ours, theirs = pty.openpty()
            self.addCleanup(os.close, ours)
            command = [str(BIN / "penstock"), "task", "download", task, name, "--input"]
            with subprocess.Popen(command, stdout=theirs, stderr=subprocess.DEVNULL, env=self.environment()) as run:
                os.close(theirs)
                shown = subprocess.run(["cat"], stdin=ours, capture_output=True, timeout=LIMIT, check=False).stdout
            self.assertEqual(run.returncode, code)
            self.assertTrue(shown.decode() == expected, name)

    def test_a_link_downloads_a_file(self) -> None:
        task = self.out("enqueue QUEUE t --attach in.txt=-", stdin=b"linked")
        with urllib.request.urlopen(self.out(f"task link {task} --file in.txt --input"), timeout=LIMIT) as response:
            self.assertEqual(response.read(), b"linked")
        out, err = self.run_line(f"task link {task} in.txt", 2)
        self.assertEqual(out, "")
        self.assertIn("use --file NAME", err)

    def test_a_workflow_passes_its_files_to_steps(self) -> None:
        steps = "first: {type: t, files_from: $input}, last: {type: t, files_from: [first], when: always}"
        self.write("flow.yaml", f"name: flow\noutput: first\nsteps: {{{steps}}}\n")
        flow = self.out("workflow run flow.yaml -q QUEUE --attach in.txt=-", stdin=b"rows")
        self.assertRegex(self.out(f"workflow get {flow}"), r"input +in\.txt")
        with self.b.worker(self.queue) as work:
            work.say({"credit": 1})
            step = next(frame["deliveries"][0] for frame in work if "deliveries" in frame)
            self.assertEqual(self.out(f"task download {step['taskId']} in.txt --input"), "rows")


class ManyTasks(FilesCase):
    def test_a_wait_for_several_tasks_reports_each_in_order(self) -> None:
        tasks = self.out("enqueue QUEUE t --stdin-lines --delay 1h -o name", stdin=b"x\n" * 1100).split()
        self.out("bulk cancel -q QUEUE --type t --yes")
        self.assertEqual(self.out(f"task wait -o name {' '.join(tasks)}", 1).split(), tasks)

        done = self.out("enqueue QUEUE t")
        self.b.finish(self.queue, {"completed": {"result": b64("ok")}})
        waiting = self.out("enqueue QUEUE t")
        out, err = self.run_line(f"task wait {waiting} 0000000000001 {done} --timeout 1s -o name", 7)
        self.assertEqual(out.split(), [done])
        self.assertRegex(err, rf"(?s)task {waiting} did not finish.*0000000000001: .*not found")

    def test_a_uid_names_its_task_before_and_after_the_relay(self) -> None:
        kept, cancelled = str(uuid.uuid4()), str(uuid.uuid4())
        self.assertIn("cancelled", self.out(f"task cancel {cancelled}"))
        rows = [{"queue": self.queue, "type": "t"}] * 2
        self.b.web("AdvanceCursor", {"queue": self.queue, "name": "outbox", "tasks": rows, "uids": [cancelled, kept]})
        self.b.finish(self.queue, {"completed": {"result": b64("ok")}})
        self.assertEqual(self.out(f"task result {kept}"), "ok")
        self.assertIn("completed", self.out(f"task get {kept}"))
        self.assertRegex(self.out(f"task wait {kept} {cancelled}", 7), "(?s)completed.*cancelled")

    def test_a_wait_or_tail_that_times_out_before_the_relay_says_so(self) -> None:
        for command in "wait", "tail":
            self.assertIn("penstock-relay is running", self.err(f"task {command} {uuid.uuid4()} --timeout 1s", 5))

    def test_a_bulk_job_reads_uids(self) -> None:
        uids = [str(uuid.uuid4()), uuid.uuid4().hex.upper(), str(uuid.uuid4())]
        rows = [{"queue": self.queue, "type": "t"}] * 3
        self.b.web("AdvanceCursor", {"queue": self.queue, "name": "outbox", "tasks": rows, "uids": uids})
        listed = "\n".join(uids[:2]).encode()
        self.assertIn("2 cancelled", self.out("bulk cancel -q QUEUE --ids-from - --yes", stdin=listed))

    def test_groups_are_shown_by_backlog_and_listed_across_queues(self) -> None:
        self.out("enqueue QUEUE t --group small")
        older = self.out("enqueue QUEUE t --group acme --stdin-lines -o name", stdin=b"1\n2\n").split()
        self.assertRegex(self.out("queue get QUEUE"), r"GROUP +AVAILABLE +OLDEST\nacme +2 .*\nsmall +1 ")
        shown = self.cli_json("queue", "get", self.queue)
        self.assertEqual((shown["name"], [one["group"] for one in shown["groups"]]), (self.queue, ["acme", "small"]))
        newest = self.out("enqueue QUEUE-other t --group acme")
        self.assertEqual(self.out("task list --group acme -o name").split(), [newest, *reversed(older)])

    def test_a_fan_out_shows_its_progress(self) -> None:
        self.write("flow.yaml", "name: flow\nsteps: {each: {type: t, for_each: $input}}\n")
        flow = self.out("workflow run flow.yaml [1,2,3,4] -q QUEUE")
        self.b.finish(self.queue, {"completed": {}})
        for command in "task", "workflow":
            self.assertRegex(self.out(f"{command} get {flow}"), r"progress +25%")


if __name__ == "__main__":
    main()
