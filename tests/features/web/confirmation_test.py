#!/usr/bin/python3
"""Destructive commands on a terminal change only the tasks that their prompt has counted."""

import json
import os
import pty
import subprocess

from harness.broker import SharedBroker
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT


class Confirmation(SharedBroker):
    def command(self, *words):
        return [BIN / "penstock", "--broker", f"127.0.0.1:{self.b.grpc_port}", *words]

    def cli(self, *words, text="", code=0):
        run = subprocess.run(self.command(*words), input=text, capture_output=True, text=True, check=False)
        self.assertEqual(run.returncode, code, run.stderr)
        return run.stdout.split()

    def tasks(self, *options):
        return self.cli("task", "list", "--queue", self.queue, "-o", "name", *options)

    def waiting(self):
        return self.b.enqueue(self.queue, retryPolicy={"maxAttempts": 1})

    def dead(self):
        task = self.waiting()
        self.b.finish(self.queue, {"failed": {"error": {"message": "not found"}}})
        return task

    def confirm(self, words, add_task, typed=None, code=0):
        """Adds two tasks before the prompt and one while it waits. Returns the last one."""
        add_task()
        add_task()
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        with subprocess.Popen(self.command(*words), stdin=theirs, stderr=theirs, stdout=subprocess.DEVNULL) as child:
            os.close(theirs)
            self.prompt = b""
            while b"Type " not in self.prompt:
                self.prompt += os.read(ours, 4096)
            late = add_task()
            os.write(ours, f"{typed or self.queue}\n".encode())
            self.assertEqual(child.wait(LIMIT), code)
        return late

    def check(self, words, add_task, code=0):
        late = self.confirm(words, add_task, code=code)
        self.assertEqual(self.tasks("--state", "available,dead"), [late])
        state = "dead" if add_task == self.dead else "available"
        self.assertIn(f" 2 tasks (2 {state}) in queue".encode(), self.prompt)

    def test_purge(self):
        self.check(["queue", "purge", self.queue], self.waiting)

    def test_queue_delete(self):
        self.check(["queue", "delete", self.queue, "--force"], self.waiting, code=6)

    def completed(self):
        task = self.waiting()
        self.b.finish(self.queue, {"completed": {}})
        return task

    def test_queue_delete_keeps_a_task_that_completed_during_the_prompt(self):
        late = self.confirm(["queue", "delete", self.queue], self.completed, code=6)
        self.assertIn(late, self.tasks("--state", "completed"))

    def test_queue_delete_deletes_nothing_from_a_queue_that_became_active(self):
        steps = iter([self.dead, self.dead, self.completed])
        self.confirm(["queue", "delete", self.queue, "--force"], lambda: next(steps)(), code=6)
        self.assertEqual(len(self.tasks("--state", "dead")), 2)

    def test_queue_delete_of_an_idle_queue(self):
        steps = iter([self.dead, self.waiting, self.tasks])
        self.confirm(["queue", "delete", self.queue, "--force"], lambda: next(steps)())
        self.assertNotIn(self.queue, self.cli("queue", "list", "-o", "name"))

    def test_dead_purge(self):
        self.check(["dead", "purge", "--queue", self.queue, "--all"], self.dead)

    def test_dead_purge_by_error(self):
        self.check(["dead", "purge", "--queue", self.queue, "--all", "--error", "found"], self.dead)

    def test_dead_purge_keeps_a_task_that_died_again_during_the_prompt(self):
        def die_again():
            task = self.tasks("--state", "dead")[0]
            self.b.web("RetryTask", {"taskId": task})
            self.b.finish(self.queue, {"failed": {"error": {"message": "another error"}}})
            return task

        steps = iter([self.dead, self.dead, die_again])
        again = self.confirm(["dead", "purge", "--queue", self.queue, "--all"], lambda: next(steps)())
        self.assertEqual(self.tasks("--state", "dead"), [again])

    def test_bulk_cancel(self):
        self.check(["bulk", "cancel", "--queue", self.queue], self.waiting)

    def test_a_mistyped_name_changes_nothing(self):
        self.confirm(["queue", "purge", self.queue], self.waiting, typed="other", code=1)
        self.assertEqual(len(self.tasks()), 3)

    def test_ids_and_text(self):
        a, b, _, d, e = (self.b.enqueue(self.queue, payloadText=f"order {name}") for name in "abcde")
        delete = ["bulk", "delete", "--queue", self.queue, "--yes"]
        for empty in (["--ids-from", "-"], ["--ids-from", ""], ["--id", ""], ["--search", ""]):
            self.cli(*delete, *empty, code=2)
        self.cli(*delete, "--id", a, "--ids-from", "-", text=f"\ufeff{b}\r\n")
        counted = self.cli(*delete, "--search", "ORDER", "--dry-run", "-o", "json")
        self.assertEqual(int(json.loads(" ".join(counted))["matched"]), 3)
        self.cli(*delete, "--search", "ORDER C")
        self.assertEqual(self.tasks("--newest"), [e, d])


if __name__ == "__main__":
    main()
