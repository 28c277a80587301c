#!/usr/bin/python3
"""`status`, `explain` and the `dead` commands recognize dead-letter queues."""

from dead_letter_case import SOURCE, DeadLetterCase
from harness.cli import CliCase
from harness.messages import child, encode
from harness.tiers import main
from harness.waiting import until

ACCESS = [
    {"who": ["root"], "queues": ["*"], "rights": ["all"]},
    {"who": ["owner", "viewer"], "queues": ["q"], "rights": ["all"]},
    {"who": ["viewer"], "queues": ["dlq"], "rights": ["read"]},
]


class Views(DeadLetterCase, CliCase):
    def setUp(self) -> None:
        self.on_disk()
        self.create_queues()

    def listed(self, *options: str) -> list[str]:
        return self.cli("dead", "list", "-o", "name", *options)[0].split()

    def fill(self) -> tuple[str, str, str]:
        """Returns a dead task of q, and dead letters from q and from `other`. The queue dlq also gets its own task."""
        self.configure("other", deadLetterQueue="dlq", retryPolicy={"maxAttempts": 1})
        self.start(child("own", queue="dlq", headers={SOURCE: "q"}))
        self.start(child(payload=encode("dead")))
        return self.take("c").reject(), self.fail_task("letter"), self.fail_task("foreign", "other")

    def test_status_and_explain_name_the_source(self) -> None:
        self.update("dlq", lateThreshold="0.001s")
        self.fail_task()
        task = self.fail_task(key="k")
        self.crash()
        status = self.cli("status", code=1)[0]
        self.assertIn("queue dlq: 2 dead-lettered tasks", status)
        self.assertNotRegex(status, r"no connected worker|\blate\b")
        self.assertEqual(self.reasons(task), ["CODE_DEAD_LETTERED"])
        self.assertRegex(self.cli("explain", task)[0], f"from q to dlq .*it broke.*dead redrive {task}")
        self.assertIn("dead redrive -q dlq --all", self.cli("queue", "get", "dlq")[0])
        self.session("c", "dlq")
        self.assertIn("healthy", self.cli("status")[0])
        self.assertNotIn("CODE_DEAD_LETTERED", self.reasons(task))

    def test_own_tasks_of_a_dead_letter_queue_still_need_a_worker(self) -> None:
        self.fill()
        delayed = self.start(child("delayed", queue="dlq", delay="0.01s"))
        until(lambda: self.count("available", "dlq") == 4)
        stats = self.call("GetQueue", name="dlq")["queue"]["stats"]
        self.assertEqual((stats["deadLettered"], sorted(stats["unhandledTypes"])), ("2", ["delayed", "own"]))
        self.assertIn("CODE_NO_WORKER", self.reasons(delayed))

    def test_sources_follow_the_settings(self) -> None:
        def sources() -> list[str]:
            return list(self.call("GetQueue", name="dlq")["queue"].get("deadLetterSources", []))

        self.configure("other", deadLetterQueue="dlq")
        self.assertEqual(sources(), ["other", "q"])
        self.call("DeleteQueue", name="other")
        self.assertEqual(sources(), ["q"])
        self.update("q", deadLetterQueue="")
        self.assertEqual(sources(), [])

    def test_dead_list_includes_dead_letters_once(self) -> None:
        dead, letter, foreign = self.fill()
        for order in ([], ["--newest"]):
            self.assertCountEqual(self.listed(*order), [dead, letter, foreign])
            self.assertCountEqual(self.listed("-q", "dlq", *order), [letter, foreign])
            self.assertEqual(self.listed("-q", "q", *order), [dead, letter])
            first = self.cli_json("dead", "list", "-q", "q", "--limit", "1", *order)
            self.assertEqual(self.listed("-q", "q", "--page-token", first["next_page_token"], *order), [letter])
        self.assertEqual(self.listed("--error", "another"), [])
        self.assertRegex(self.cli("dead", "list")[0], "dead-lettered from other .*it broke")
        self.assertIn("dead-lettered from q", self.cli("dead", "show", letter)[0])

    def test_a_redrive_of_the_source_leaves_other_tasks(self) -> None:
        self.fill()
        self.assertEqual(int(self.cli_json("dead", "redrive", "-q", "q", "--limit", "1")["redriven"]), 1)
        self.assertEqual(self.drain(), ["letter"])
        self.fail_task("second")
        self.assertEqual(int(self.cli_json("dead", "redrive", "-q", "q", "--all")["redriven"]), 2)
        self.assertCountEqual(self.drain(), ["dead", "second"])
        self.assertEqual(self.count("available", "dlq"), 2)

    def test_a_redrive_of_the_target_or_of_one_task(self) -> None:
        self.fill()
        self.cli("dead", "redrive", self.fail_task("single"))
        self.cli("dead", "redrive", "-q", "dlq", "--all", "--error", "another")
        self.assertEqual(self.drain(), ["single"])
        self.assertIn("are kept", self.cli("dead", "purge", "-q", "dlq", "--all", "--yes")[1])
        self.assertIn("1 dead-lettered task redriven to q", self.cli("dead", "redrive", "-q", "dlq", "--all")[0])
        self.assertEqual((self.drain(), self.drain("other")), (["letter"], ["foreign"]))
        self.assertEqual(self.count("available", "dlq"), 1)

    def test_a_deleted_source_does_not_hold_up_the_others(self) -> None:
        self.fill()
        self.fail_task("last")
        self.call("DeleteQueue", name="other")
        out, err = self.cli("dead", "redrive", "-q", "dlq", "--all", code=1)
        self.assertEqual(out, "queue dlq: 2 dead-lettered tasks redriven to q\n")
        self.assertIn("tasks from other stay in queue dlq", err)
        self.assertEqual(self.drain(), ["letter", "last"])


class Permissions(DeadLetterCase, CliCase):
    def test_dead_tasks_are_redriven_without_access_to_the_dead_letter_queue(self) -> None:
        self.on_disk(access=ACCESS)
        self.token = "root"
        self.create_queues()
        letter = self.fail_task()
        self.start(child())
        for who in ("owner", "viewer"):
            dead = self.take("c").reject()
            self.assertIn("dead-letter queue dlq", self.cli("dead", "redrive", "-q", "q", "--all", token=who)[1])
            self.assertEqual((self.place(dead), self.place(letter)), (("q", "available"), ("dlq", "available")))
        self.assertIn(letter, self.cli("dead", "list", token="viewer")[0])


if __name__ == "__main__":
    main()
