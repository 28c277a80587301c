#!/usr/bin/python3
"""The CLI shows and moves releases and stopped workflows."""

from harness.cli import CliCase
from harness.messages import child
from harness.tiers import main
from release_case import ReleaseCase


class Cli(ReleaseCase, CliCase):
    def setUp(self) -> None:
        self.on_disk()

    def out(self, command: str, code: int = 0) -> str:
        return self.cli(*command.split(), code=code)[0]

    def test_views_name_releases(self) -> None:
        old, _ = self.waiting("v1"), self.waiting("v2")
        self.session("h", release="v2", retiring=True)
        self.assertRegex(
            self.out("workflow list"), r"RELEASE +QUEUE +UNFINISHED +WORKERS\nv1 +q +1 +none\nv2 +q +1 +1\n$"
        )
        self.assertNotIn("v2", self.out("workflow list -q q --release v1"))
        self.assertEqual(self.out("workflow list --release v1 -o name"), f"{old}\n")
        for command in "task get", "workflow get":
            self.assertRegex(self.out(f"{command} {old}"), r"release +v1\n")
        self.assertRegex(self.out("queue get q"), r"release +v1: 1 unfinished workflow, no worker\n")
        self.assertRegex(self.out("worker list"), r"v2 +retiring")
        status = self.out("status", 1)
        self.assertIn("penstock workflow list -q q --release v1", status)
        self.assertNotIn("--release v2", status)

    def test_views_name_stopped_workflows(self) -> None:
        self.waiting("")
        task = self.stopped("")
        self.assertEqual(self.out("workflow list --stopped -o name"), f"{task}\n")
        self.assertIn("stopped: step first is repeated", self.out("workflow list"))
        for command in "task get", "workflow get":
            self.assertRegex(self.out(f"{command} {task}"), r"(?s)blocked, stopped\n.*at step first\n.*is repeated")
        for command, code in ("status", 1), ("queue get q", 0):
            self.assertIn("penstock workflow list -q q --stopped", self.out(command, code))

    def test_move(self) -> None:
        first, _, _ = self.waiting("v1", uniqueKey={"key": "k"}), self.waiting("v1"), self.waiting("v1")
        self.assertIn(f"workflow {first} moved to release v2", self.out(f"workflow move {first} --to v2"))
        mistakes = first, "--to v3", "-q q --to v3", "--from v1 --to v3", f"{first} -q q --from v1 --to v3 --yes"
        for words in *mistakes, f"{first} --to v3 --dry-run", "-q q --from v1 --to v3":
            self.out(f"workflow move {words}", 2)
        self.cli("workflow", "move", first, "--to", "", code=2)
        self.assertIn("2 tasks matched", self.out("workflow move -q q --from v1 --to v3 --dry-run"))
        self.assertEqual(self.pinned(), {"v1": 2, "v2": 1})
        self.assertIn("2 moved", self.out("workflow move -q q --from v1 --to v3 --yes"))
        self.cli_json("workflow", "move", "-q", "q", "--unique-key", "k", "--unpin")
        self.assertEqual(self.pinned(), {"v3": 2})

    def test_a_move_names_a_release_without_a_worker(self) -> None:
        task = self.waiting("v1")
        self.session("h", release="v2")
        self.assertEqual(self.out(f"workflow move {task} --to v2"), f"workflow {task} moved to release v2\n")
        self.assertIn("; release v22 has no worker in queue q\n", self.out(f"workflow move {task} --to v22"))
        notes = self.cli("workflow", "move", "-q", "q", "--from", "v22", "--to", "v3", "--yes")[1]
        self.assertIn("in queue q (pinned to release v22) to release v3.", notes)
        self.assertIn("release v3 has no worker in queue q", notes)

    def test_a_retry_names_a_release_without_a_worker(self) -> None:
        dead = self.begin("v1").reject()
        self.ends(dead, "dead")
        self.assertIn("resumed; release v1 has no worker in queue q\n", self.out(f"workflow retry {dead}"))

    def test_a_pinned_stop_names_its_cause_once_and_the_move(self) -> None:
        task = self.stopped("v1")
        for command in "task get", "workflow get":
            facts = self.out(f"{command} {task}").split("\n\n")[0]
            self.assertEqual(facts.count("step first is repeated"), 1, facts)
            self.assertIn(f"penstock workflow move {task} --to RELEASE", facts)

    def test_views_say_that_they_omit_releases(self) -> None:
        for number in range(101):
            self.waiting(f"v{number}")
        for command in "workflow list", "queue get q":
            self.assertIn("only 100 releases are listed", self.out(command))

    def test_a_dead_workflow_gets_advice_that_the_broker_accepts(self) -> None:
        plain = self.begin("").reject()
        run = self.begin("")
        run.apply("refund", deferred=child("refund"), origin={})
        undone = run.reject()
        self.process("refund", 1)
        self.ends(undone, "dead")
        refusal = self.refused("failed_precondition", self.call, "RetryWorkflow", taskId=undone)
        for command in "workflow get", "explain":
            self.assertRegex(self.out(f"{command} {plain}"), rf"to retry +penstock workflow retry {plain}\n")
            self.assertIn(refusal, self.out(f"{command} {undone}"))


if __name__ == "__main__":
    main()
