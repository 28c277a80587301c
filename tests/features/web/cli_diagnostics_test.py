#!/usr/bin/python3
"""The CLI says why a task is dead or waiting, and why a search or a statistic is empty."""

import re

from harness.cli import CliCase
from harness.tiers import main


class Diagnostics(CliCase):
    def dead_task(self) -> str:
        task = self.b.enqueue(self.queue, retryPolicy={"maxAttempts": 1})
        self.b.finish(self.queue, {"failed": {"error": {"type": "SmtpError", "message": "\x1b[31mno\nroute"}}})
        return task

    def test_the_dead_list_shows_the_last_error_in_its_table(self) -> None:
        self.dead_task()
        for options in ([], ["--newest"]):
            table, _ = self.cli("dead", "list", "--queue", self.queue, *options)
            self.assertRegex(table, r"LAST ERROR\n.*retries exhausted .* SmtpError: no route\n$")
        self.assertNotIn("SmtpError", str(self.cli_json("dead", "list", "--queue", self.queue)))

    def test_explain_says_how_to_redrive_a_dead_task(self) -> None:
        task = self.dead_task()
        text, _ = self.cli("explain", task)
        self.assertRegex(text, r"reason +retries exhausted\nerror +SmtpError: no route\n")
        self.cli(*text.partition("penstock ")[2].split())
        self.assertRegex(self.cli("explain", task)[0], "state +available")

    def test_explain_says_when_a_delayed_task_runs(self) -> None:
        self.assertIn("the task is scheduled to run in", self.cli("explain", self.b.enqueue(self.queue, delay="1d"))[0])

    def test_an_empty_search_mentions_discarded_payloads(self) -> None:
        self.b.enqueue(self.queue, payloadText="needle")
        search = ("task", "list", "--queue", self.queue, "--search", "needle")
        self.assertEqual(self.cli(*search)[1], "")
        self.b.finish(self.queue, {"completed": {}})
        self.assertIn("only if the queue keeps input", self.cli(*search)[1])
        for option in ("--skip-payloads", "--state=dead"):
            self.assertEqual(self.cli(*search, option), ("", "no tasks\n"))

    def test_stats_note_an_unknown_queue_and_the_time_zone(self) -> None:
        notes = self.cli("stats", "--queue", self.queue)[1]
        self.assertIn(f"Queue {self.queue} does not exist", notes)
        self.assertRegex(notes, r":\d\d \S+ to .*:\d\d \S+\n")
        self.b.enqueue(self.queue)
        self.assertNotIn("does not exist", self.cli("stats", "--queue", self.queue)[1])

    def test_the_rate_column_has_one_unit(self) -> None:
        self.dead_task()
        self.b.enqueue("healthy")
        self.b.finish("healthy", {"completed": {}})
        table, _ = self.cli("stats")
        units = re.findall(r"\d/(\w+)", table)
        self.assertGreater(len(units), 1, table)
        self.assertEqual(len(set(units)), 1, table)


if __name__ == "__main__":
    main()
