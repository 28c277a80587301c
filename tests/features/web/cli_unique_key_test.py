#!/usr/bin/python3
"""The CLI finds, lists and deletes tasks by the application's own identifiers."""

import re
import shlex

from harness.broker import b64
from harness.cli import CliCase
from harness.tiers import main
from harness.waiting import until

KEY = "-q QUEUE --unique-key order-1"


class KeyCase(CliCase):
    ACCESS = (
        {"who": ["root"], "queues": ["*"], "rights": ["all"]},
        *({"who": [right], "queues": ["test*"], "rights": [right]} for right in ("enqueue", "read", "operate")),
    )

    def run_line(self, line: str, code: int = 0, token: str = "root") -> tuple[str, str]:
        return self.cli(*shlex.split(line.replace("QUEUE", self.queue)), code=code, token=token)

    def out(self, line: str, code: int = 0, token: str = "root") -> str:
        return self.run_line(line, code, token)[0].strip()

    def err(self, line: str, code: int = 0, token: str = "root") -> str:
        return self.run_line(line, code, token)[1]

    def waiting(self, options: str = "") -> str:
        return self.out(f"enqueue QUEUE t input --delay 1h {options}")

    def completed(self, options: str = "") -> str:
        task = self.out(f"enqueue QUEUE t input {options}", token="enqueue")
        self.b.finish(self.queue, {"completed": {"result": b64("shipped")}}, "root")
        return task

    def dead(self, options: str = "") -> str:
        task = self.out(f"enqueue QUEUE t input --max-attempts 1 {options}")
        self.b.finish(self.queue, {"failed": {"error": {"message": "no stock"}}}, "root")
        return task

    def workflow(self, steps: str) -> str:
        (self.b.folder / "flow.yaml").write_text(f"name: order\nsteps: {{{steps}}}\n")
        return self.out(f"workflow run flow.yaml {KEY}")

    def tasks(self, options: str = "") -> set[str]:
        return set(self.out(f"task list -q QUEUE -o name {options}").split())

    def first_row(self, line: str) -> dict[str, str]:
        titles, cells, *_ = (re.split(" {2,}", row) for row in self.out(line).splitlines())
        return dict(zip(titles, cells, strict=False))


class Lookup(KeyCase):
    def test_a_key_selects_a_completed_task_until_a_newer_one_holds_it(self) -> None:
        first = self.completed("--unique-key order-1 --keep-input yes")
        for command in "task get", "task wait", "explain", "task link":
            self.assertEqual(self.out(f"{command} {KEY} -o name"), first)
        self.assertIn(first, self.err(f"task tail {KEY}"))
        self.assertIn(f"{first} is completed", self.err(f"task checkpoint {KEY}", 6))
        self.assertEqual(self.out(f"task payload {KEY}"), "input")
        self.assertEqual(self.out(f"task result {KEY}", token="enqueue"), "shipped")
        self.out(f"task result {KEY}", 4, "read")

        second = self.out(f"task rerun {KEY}", token="enqueue")
        for command in "update --delay 1h", "retry", "cancel", "get":
            self.assertEqual(self.out(f"task {command} {KEY} -o name", token="operate"), second)
        self.waiting("--unique-key order-10")
        for order in "", "--newest":
            self.assertEqual(self.tasks(f"--unique-key order-1 {order}"), {first, second})
            self.assertIn(first, self.out(f"task list --unique-key order-1 {order}", token="read"))

    def test_mistakes_change_nothing(self) -> None:
        task = self.waiting("--unique-key order-1")
        for command in "task cancel", "task delete", "task result", "workflow get":
            for words in "", f"{task} {KEY}", f"{task} -q QUEUE", "--unique-key order-1", "-q QUEUE --unique-key ''":
                self.out(f"{command} {words}", 2)
            self.out(f"{command} -q QUEUE --unique-key other", 3)
        for words in "--unique-key ''", "--tag ''", "--all-states --group=", "--all-states --state dead":
            self.out(f"bulk delete -q QUEUE --yes {words}", 2)
        self.out("dead purge -q QUEUE --tag '' --all --yes", 2)
        for command in "dead purge --all --yes", "dead redrive --all", "bulk cancel --dry-run":
            self.assertIn("--type: must not be empty", self.err(f"{command} -q QUEUE --type ''", 2))
        for command in "task list", "workflow list":
            self.assertIn("warning: --tag is empty", self.err(f"{command} -q QUEUE --tag ''"))
        self.assertIn("--unique-key", self.err("task get order-1", 2))
        self.assertEqual(self.tasks("--state scheduled"), {task})

    def test_update_moves_a_task_by_key_or_id(self) -> None:
        task = self.waiting("--unique-key order-1")
        self.out(f"task update {KEY} --to elsewhere")
        self.assertEqual(self.tasks(), set())
        self.out(f"task update {task} --queue QUEUE --to elsewhere", 2)
        self.out(f"task update {task} --queue QUEUE")
        self.assertEqual(self.tasks(), {task})

    def test_dead_commands(self) -> None:
        task, other, purged = (self.dead(f"--unique-key order-{number}") for number in (1, 2, 3))
        self.assertIn(task, self.out(f"dead show {KEY}"))
        self.out(f"dead redrive {KEY}")
        self.assertEqual(self.tasks("--state dead"), {other, purged})
        self.out("dead purge -q QUEUE --unique-key order-3 --yes")
        self.assertEqual(self.tasks(), {task, other})

    def test_dead_letters_are_filtered_by_source(self) -> None:
        self.out("queue create failed")
        self.out("queue create QUEUE --dead-letter-queue failed")
        task = self.dead()
        self.out("enqueue failed t")
        for command in "task list -q failed", "dead list -q failed", "dead list -q QUEUE":
            self.assertEqual(self.out(f"{command} --dead-letter-source QUEUE -o name"), task)
            self.assertEqual(self.out(f"{command} --dead-letter-source other -o name"), "")
        self.assertIn("1 deleted", self.out("bulk delete -q failed --dead-letter-source '*' --yes"))

    def test_workflow_commands(self) -> None:
        flow = self.workflow("ship: {type: t}, ok: {signal: go, depends_on: ship}, end: {signal: end, depends_on: ok}")
        self.b.finish(self.queue, {"failed": {"reject": True}}, "root")
        self.out(f"task wait {KEY}", 1)
        self.assertIn(flow, self.out(f"workflow retry {KEY}"))
        self.b.finish(self.queue, {"completed": {}}, "root")
        until(lambda: self.first_row("workflow list -q QUEUE").get("STEP") == "ok")
        self.assertEqual(self.first_row(f"task list -q QUEUE --parent {flow} --state completed")["PARENT"], flow)
        for words in "", f"{flow} go", "go value more", "go value --file flow.yaml":
            self.out(f"workflow signal {KEY} {words}", 2)
        self.out(f"workflow signal {KEY} go by-ann", token="enqueue")
        until(lambda: self.first_row("workflow list -q QUEUE").get("STEP") == "end")
        self.assertEqual(self.out(f"workflow get {KEY} --result ok"), "by-ann")
        self.b.advance(1800)
        self.assertRegex(self.first_row("workflow list -q QUEUE")["DURATION"], r"^3\dm")
        self.assertIn(flow, self.out(f"workflow cancel {KEY}"))
        self.out(f"task wait {KEY}", 1)
        self.assertRegex(self.first_row(f"task list {KEY}")["DURATION"], r"^3\dm")

    def test_lists_show_identifiers_only_if_there_are_some(self) -> None:
        self.completed()
        expected = {"UNIQUE KEY": "order-1", "FIFO KEY": "cart", "GROUP": "acme", "TAGS": "ann,eu"}
        self.assertFalse(expected.keys() & self.first_row("task list -q QUEUE").keys())
        self.completed("--unique-key order-1 --key cart --group acme --tag ann --tag eu")
        for order in "", "--newest":
            self.assertLessEqual(expected.items(), self.first_row(f"task list -q QUEUE --tag ann {order}").items())

    def test_stored_bytes_and_their_limits(self) -> None:
        self.out("queue create QUEUE --max-stored-bytes 1MiB --max-retention 1h")
        self.completed()
        self.assertRegex(self.out("queue get QUEUE"), r"(?s)stored +[1-9]\d* B; .* above 1 MiB.*for at most 1h")
        self.assertRegex(self.out("queue list"), rf"{self.queue} .* [1-9]\d* B ")
        self.assertNotRegex(self.out("queue update QUEUE --max-stored-bytes 0 --max-retention 0s"), "above|for at most")


class Deletion(KeyCase):
    def test_dry_runs_count_and_delete_nothing(self) -> None:
        task = self.completed("--unique-key order-1")
        tasks = {task, self.dead(), self.waiting("--unique-key order-1")}
        for command, expected in (
            (f"task delete {task}", f"task {task} would be deleted"),
            (f"task delete {KEY}", "2 tasks with unique key order-1 would be deleted"),
            (f"bulk delete {KEY}", "1 task matched"),
            (f"bulk delete {KEY} --all-states", "2 tasks matched"),
            ("dead purge -q QUEUE --all", "1 task matched"),
            ("queue purge QUEUE", "1 task matched"),
            ("queue purge QUEUE --finished", "3 tasks matched"),
            ("queue delete QUEUE --force --yes", "3 tasks matched"),
        ):
            for token in "read", "root":
                self.assertIn(expected, self.out(f"{command} --dry-run", token=token))
        self.assertEqual(self.tasks(), tasks)

    def test_a_key_deletes_all_its_tasks_with_their_children(self) -> None:
        self.completed("--unique-key order-1")
        other = self.completed("--unique-key order-2")
        self.workflow("ship: {type: t}")
        self.b.finish(self.queue, {"completed": {}}, "root")
        self.out(f"task wait {KEY} --type order")
        self.assertEqual(
            self.out(f"task delete {KEY}"), "2 tasks with unique key order-1 deleted; children and events: 1 deleted"
        )
        self.assertEqual(self.tasks(), {other})

    def test_a_child_that_the_caller_may_not_delete_prevents_the_deletion(self) -> None:
        self.workflow("bill: {type: t, queue: billing}")
        self.b.finish("billing", {"completed": {}}, "root")
        self.out(f"task wait {KEY}")
        self.assertIn("queue billing", self.err(f"task delete {KEY}", 4, "operate"))
        self.assertEqual(len(self.tasks()), 1)

    def test_completed_tasks_are_deleted_only_on_request(self) -> None:
        ann, bob, eve = (self.completed(f"--tag {name}") for name in ("ann", "bob", "eve"))
        for command in "bulk delete -q QUEUE --tag ann", "bulk delete -q QUEUE", "queue purge QUEUE":
            self.waiting("--tag ann")
            self.assertEqual(self.err(f"{command} --yes").count("are not included"), 1)
            self.assertEqual(self.tasks(), {ann, bob, eve})
        waiting = self.waiting("--tag ann")
        self.assertIn("--all-states", self.err("bulk delete -q QUEUE --tag ann --state completed --yes"))
        self.out("bulk delete -q QUEUE --search bob --all-states --yes")
        self.out("queue purge QUEUE --finished", 2)
        self.assertEqual(self.tasks(), {waiting, eve})
        self.assertIn("2 deleted", self.out("queue purge QUEUE --finished --yes"))
        self.assertEqual(self.tasks(), set())

    def test_a_running_task_makes_a_deletion_partial(self) -> None:
        self.completed("--tag ann")
        running = self.out("enqueue QUEUE t --tag ann --unique-key order-1")
        with self.b.worker(self.queue, token="root") as work:
            work.say({"credit": 1})
            next(frame for frame in work if "deliveries" in frame)
            self.out(f"task delete {KEY}", 6)
            for condition in "--tag ann", "--search ann":
                output = self.run_line(f"bulk delete -q QUEUE {condition} --all-states --yes", 7)
                self.assertIn("1 running task", "".join(output))
            self.assertEqual(self.tasks(), {running})


if __name__ == "__main__":
    main()
