#!/usr/bin/python3
"""Bulk moves and reruns commit by pages, and keep the order of their tasks."""

import subprocess
from contextlib import suppress

from growth_case import GrowthCase
from harness.broker import Refused, b64
from harness.messages import Json, lease_of
from harness.paths import BIN
from harness.scrape import scrape
from harness.tiers import main
from harness.waiting import LIMIT, until


def numbered(count: int, **spec: object) -> list[Json]:
    return [{"payload": b64(str(number)), **spec} for number in range(count)]


class Bulk(GrowthCase):
    def commits(self) -> float:
        return sum(scrape(self.b).values("commits_total"))

    def start_move(self) -> str:
        spec = {"action": "BULK_ACTION_MOVE", "filter": {"queue": "q"}, "targetQueue": "target"}
        return str(self.call("StartBulkJob", spec=spec)["job"]["jobId"])

    def assert_runs_in_order(self, tasks: list[Json], queue: str) -> None:
        delivered = self.work(len(tasks), lambda _: {"completed": {}}, queue)
        self.assertEqual([one["spec"]["payload"] for one in delivered], [task["payload"] for task in tasks])

    def test_a_move_commits_by_pages(self) -> None:
        self.configure("target")
        tasks = numbered(2_000)
        self.fill(tasks)
        before = self.commits()
        self.assertEqual(self.await_bulk(self.start_move())["changed"], "2000")
        self.assertLess(self.commits() - before, 100)
        self.assert_runs_in_order(tasks, "target")

    def test_a_move_to_a_full_queue_keeps_the_order_of_a_key(self) -> None:
        self.configure("target", maxWaiting=20)
        tasks = numbered(60, key="account")
        self.fill(tasks)
        job = self.start_move()
        until(lambda: self.count("available", "target") == 20)
        self.assert_runs_in_order(tasks, "target")
        self.assertEqual(self.await_bulk(job)["changed"], "60")

    def test_a_move_skips_a_task_whose_unique_key_is_taken(self) -> None:
        self.fill([{"queue": "target", "uniqueKey": {"key": "5"}}])
        self.fill({"uniqueKey": {"key": str(number)}} for number in range(10))
        job = self.await_bulk(self.start_move())
        self.assertEqual((job["changed"], job["skipped"], self.count("available")), ("9", "1", 1))

    def test_a_rerun_commits_by_pages_and_keeps_the_order_of_a_key(self) -> None:
        tasks = numbered(100, key="account", keepInput=True)
        self.fill(tasks)
        self.assert_runs_in_order(tasks, "q")
        before = self.commits()
        self.assertEqual(self.await_bulk(self.start_bulk("BULK_ACTION_RERUN"))["changed"], "100")
        self.assertLess(self.commits() - before, 30)
        self.assert_runs_in_order(tasks, "q")

    def test_a_job_passes_any_number_of_retries_that_are_due_together(self) -> None:
        self.fill([{}] * 1_000, batch=1_000)
        self.work(1_000, lambda _: {"failed": {"error": {"message": "down"}, "retryAfter": "3600s"}}, batch=1_000)
        self.assertEqual(self.await_bulk(self.start_bulk("BULK_ACTION_CANCEL"))["changed"], "1000")

    def test_a_cancellation_finds_tasks_that_move_to_a_place_that_it_has_passed(self) -> None:
        self.fill([{}])
        (running,) = self.call("Lease", queues=["q"])["deliveries"]
        tasks = self.fill({"delay": f"{3_600 + number}s"} for number in range(60))
        job = self.start_bulk("BULK_ACTION_CANCEL", rate=20)
        until(lambda: self.count("scheduled") < len(tasks))
        self.call("Finish", queue="q", outcomes=[lease_of(running) | {"failed": {"retryAfter": "600s"}}])
        with suppress(Refused):  # if the job was faster
            self.call("RetryTask", taskId=tasks[-1])
        self.assertEqual(self.await_bulk(job)["changed"], "61")
        self.assertEqual([self.count(state) for state in ("scheduled", "available", "retryable")], [0, 0, 0])

    def test_a_cancellation_by_key_group_or_type_reads_no_other_retries(self) -> None:
        filters = [{"key": "k"}, {"group": "g"}, {"type": "rare"}]
        self.fill([{}] * 300 + filters)
        self.work(303, lambda _: {"failed": {"retryAfter": "3600s"}})
        for conditions in filters:
            job = self.await_bulk(self.start_bulk("BULK_ACTION_CANCEL", **conditions))
            self.assertEqual((job["seen"], job["changed"]), ("1", "1"))

    def test_the_cli_lists_many_small_queues_with_few_calls(self) -> None:
        queues = [f"q{number:03}" for number in range(400)]
        tasks = self.fill({"queue": queue} for queue in queues * 2)
        self.call("CancelTask", taskId=tasks[399])
        expected = [task for pair in zip(tasks[:400], tasks[400:], strict=True) for task in pair]
        expected[-2:] = reversed(expected[-2:])
        for limit in 0, 301:
            command = [BIN / "penstock", "-e", f"127.0.0.1:{self.b.grpc_port}", "task", "list", "-o", "name"]
            run = subprocess.run([*command, f"--limit={limit}"], capture_output=True, timeout=LIMIT, check=True)
            self.assertEqual(run.stdout.decode().split(), expected[: limit or None])
        self.assertLess(sum(scrape(self.b).values("calls_total", method="ListTasks")), len(queues))


if __name__ == "__main__":
    main()
