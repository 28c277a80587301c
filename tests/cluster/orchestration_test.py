#!/usr/bin/python3
"""What a bootstrap Job and an autoscaler need from a real cluster."""

import json
import unittest
from concurrent.futures import ThreadPoolExecutor

from harness.cluster_case import PATIENT
from harness.waiting import until
from partitions_test import MAIL, PartitionCase

IF_NEEDED = ("cluster", "begin", "--if-needed", "--timeout", "5s")


class Bootstrap(PartitionCase):
    def await_state(self, state: str, names: str) -> None:
        def states() -> set[str]:
            return {view.get("data", {}).get("state") for name in names for view in self.cluster.partitions(name)}

        until(f"{names} report {state}", lambda: states() == {state})

    def run_job(self, *options: str) -> str:
        """Retries, as Kubernetes does."""

        def attempt() -> str | None:
            ran = self.cluster.penstock(*IF_NEEDED, *options)
            return ran.stdout if ran.returncode == 0 else None

        return until("the Job succeeds", attempt)

    def test_it_bootstraps_once_and_only_when_that_is_safe(self) -> None:
        cluster = self.make(*PATIENT)
        cluster.start("etcd-a", "a", "b")
        self.await_state("STATE_NOT_BEGUN", "ab")
        self.refused(2, "cannot be combined", *IF_NEEDED, "--anew")
        self.assertNotEqual(cluster.penstock(*IF_NEEDED).returncode, 0, "c is down, and may have data")
        self.start_standalone("c")
        task = self.enqueue(at="c")
        self.assertNotEqual(cluster.penstock(*IF_NEEDED).returncode, 0, "c is standalone")

        cluster.end("c")
        cluster.start("c")
        self.await_state("STATE_NOT_BEGUN", "abc")
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda _: self.run_job(), range(3)))
        cluster.await_well()
        self.has(task)
        self.refused(6, "already been bootstrapped", "cluster", "begin", "--timeout", "2m")
        cluster.end("a")
        self.assertIn("is already bootstrapped", self.run_job())

        cluster.lose_disk("etcd-a", "a")
        cluster.start()
        self.await_state("STATE_RECORD_LOST", "bc")
        self.refused(6, "rebuild", "cluster", "begin", "--if-needed", "--timeout", "2m")

    def test_it_completes_an_interrupted_bootstrap(self) -> None:
        cluster = self.make(*PATIENT, *MAIL)
        cluster.start()
        self.run_job("--partition", "0")
        self.assertEqual(self.run_job("--partition", "0"), "partition 0 is already bootstrapped\n")
        self.run_job()
        self.enqueue(queue="sms")
        self.assertEqual(len(json.loads(self.run_job("-o", "json"))["partitions"]), 2)


class Demand(PartitionCase):
    def assert_demand(self, query: str, tasks: int, names: list[str]) -> None:
        def attempt(name: str) -> str | None:
            status, body = self.http(name, f"/demand?{query}")
            self.assertIn(status, (200, 503), body)
            return body if status == 200 else None

        for name in names:
            self.assertEqual(json.loads(until("the demand is known", lambda at=name: attempt(at)))["tasks"], tasks)

    def test_any_broker_counts_across_partitions_without_a_token(self) -> None:
        cluster = self.make(*PATIENT, *MAIL, "--access.file", "access.yaml")
        access = cluster.folder / "access.yaml"
        access.write_text("rules:\n  - {who: [root], queues: ['*'], rights: [all]}\n")
        (cluster.folder / "root").write_text(self.ok("access", "token", "create", "root", "--file", access))
        cluster.client_options = lambda: ["--token-file", str(cluster.folder / "root")]
        cluster.start()
        self.assertEqual(self.http("a", "/demand?queue=q")[0], 503)

        until("partition 0 exists", lambda: cluster.penstock(*IF_NEEDED, "--partition", "0").returncode == 0)
        self.enqueue()
        self.assert_demand("queue=q", 1, self.others())
        self.assertEqual(self.http("a", "/demand?queue=q&queue=sms")[0], 503, "a partial sum would scale down")

        cluster.begin()
        self.enqueue(queue="sms")
        self.assert_demand("queue=q&queue=sms&queue=mail.unknown", 2, self.others())
        killed = self.leaders()[1]
        cluster.end(killed)
        self.assert_demand("queue=q&queue=sms", 2, self.others(killed))

    def test_a_follower_without_a_leader_does_not_report_zero(self) -> None:
        cluster = self.begin(*PATIENT)
        self.enqueue()
        self.assert_demand("queue=q", 1, self.others())
        follower = self.others(cluster.await_well())[0]
        cluster.end("etcd-a", *self.others(follower))
        self.assertEqual(self.http(follower, "/demand?queue=q")[0], 503)


if __name__ == "__main__":
    unittest.main()
