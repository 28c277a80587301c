#!/usr/bin/python3
"""What operators see of a task after an attempt: its last progress, a snooze, a missing payload and its link."""

import subprocess

from harness.cli import CliCase
from harness.messages import REJECTED, completed, lease_of
from harness.paths import BIN
from harness.task_case import TaskCase
from harness.tiers import main

FAILED = {"failed": {"retryAfter": "3600s"}}


def report(run, percent, text):
    run.stream.say({"progressReports": [lease_of(run.delivery) | {"percent": percent, "text": text}]})
    return run


def progress_of(task):
    return "progress" in task and (task["progress"]["percent"], task["progress"]["text"])


class Details(TaskCase, CliCase):
    def setUp(self):
        self.on_disk()

    def test_the_last_progress_stays_with_every_outcome(self):
        tasks = []
        for outcome in completed(1), REJECTED, FAILED, {"snoozed": {"delay": "3600s"}}:
            tasks.append(report(report(self.handler(), 10, "begun"), 80, "page 8").end(outcome))
        plain = self.handler().complete()
        self.crash()
        listed = {task["taskId"]: task for task in self.call("ListTasks", filter={"queue": "q"})["tasks"]}
        for task in tasks:
            self.assertEqual([progress_of(self.get(task)), progress_of(listed[task])], [(80, "page 8")] * 2)
            self.assertNotIn("remaining", self.get(task)["progress"])
            self.assertIn("80% page 8", self.cli("task", "get", task)[0])
        self.assertFalse(progress_of(self.get(plain)))
        self.assertEqual([listed[task].get("snoozed") for task in tasks], [None, None, None, True])
        self.assertIn("retryable, snoozed", self.cli("task", "get", tasks[3])[0])

    def test_a_new_attempt_starts_without_progress(self):
        task = report(self.handler(), 80, "page 8").end({"failed": {"retryAfter": "0s"}})
        run = self.take("h")
        self.assertFalse(progress_of(self.get(task)))
        self.assertFalse(progress_of(self.get(run.complete())))

    def test_a_lost_attempt_keeps_its_progress(self):
        run = report(self.handler(), 30, "page 3")
        run.stream.say({"goodbye": True})
        list(run.stream)
        self.assertEqual((self.state(run.id), progress_of(self.get(run.id))), ("available", (30, "page 3")))

    def test_a_durable_handler_keeps_it_across_runs(self):
        run = report(self.handler(), 40, "packed")
        run.apply("nap", sleep="0s")
        run.suspend("nap")
        self.assertEqual(progress_of(self.ends(self.take("h").complete(), "completed")), (40, "packed"))

    def test_a_watcher_gets_it_even_if_the_task_is_not_retained(self):
        run = self.handler(resultRetention="0s")
        with self.b.web_stream("WatchTask", {"taskId": run.id}) as stream:
            next(stream)
            report(run, 100, "done").complete()
            last = list(stream)[-1]["task"]
        self.assertEqual((last["state"], progress_of(last)), ("TASK_STATE_COMPLETED", (100, "done")))

    def test_a_dead_letter_shows_its_caller_the_progress_of_the_failure(self):
        self.configure("failed")
        self.configure("q", deadLetterQueue="failed")
        task = report(self.handler(retryPolicy={"maxAttempts": 1}), 20, "mine").end(FAILED)
        report(self.take("h", "failed"), 90, "theirs").complete()
        self.assertEqual(progress_of(self.ends(task, "dead")), (20, "mine"))

    def test_erasure_removes_it(self):
        secret = "sending to ann@example.com"
        for outcome in completed(1), FAILED:
            self.call("DeleteTask", taskId=report(self.handler(), 50, secret).end(outcome))
        kept = report(self.handler(), 50, "sending to bob@example.com").complete()
        self.cli("storage", "compact", "--wait")
        self.assertTrue(progress_of(self.get(kept)))
        stored = b"".join(path.read_bytes() for path in self.b.folder.rglob("*") if path.is_file())
        self.assertIn(b"bob@example.com", stored)
        self.assertNotIn(b"ann@example.com", stored)

    def test_the_cli_says_how_to_keep_a_payload(self):
        hint = "penstock queue update q --keep-input yes"
        self.assertIn(hint, self.cli("task", "get", self.handler(payloadJson=1).complete())[0])
        self.cli(*hint.split()[1:])
        self.assertNotIn("not kept", self.cli("task", "get", self.handler(payloadJson=1).complete())[0])


class TaskLink(TaskCase):
    def test_only_web_links_with_a_fixed_host_are_accepted(self):
        for link, problem in {
            "https://logs.example.com/?q={task_id}&trace={trace_id}": None,
            "javascript:alert({task_id})": "must start with http",
            "https://{queue}.example.com/": "without placeholders",
            "https://user:secret@logs.example.com/{task_id}": "credentials",
            "https://logs.example.com/{task}": "must use the placeholders",
            "https://logs.example.com/": "must use the placeholders",
            "https://logs.example.com/?q=a {task_id}": "percent-encode",
        }.items():
            command = [BIN / "penstock-broker", "--dev", "--check-config", "--web.task-link", link]
            run = subprocess.run(command, capture_output=True, text=True, check=False)
            self.assertEqual(run.returncode != 0, bool(problem), (link, run.stderr))
            self.assertIn(problem or "", run.stderr)


if __name__ == "__main__":
    main()
