#!/usr/bin/python3
"""A cluster's leader confirms cache hits with a linearizable etcd read."""

import json
import signal
import subprocess
from typing import Any

from cache_case import POLICY, CacheCase, status_of
from harness.broker import Refused
from harness.cluster_case import ClusterCase
from harness.messages import child
from harness.task_cluster import TaskCluster
from harness.tiers import main
from harness.waiting import until
from local_cluster import ETCD_CLIENTS, LocalCluster

HITS = 40
LOOKUP = {"task": child(cache=POLICY)}


class Leadership(CacheCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def make(self, *options: str, **sizes: Any) -> LocalCluster:
        return ClusterCase.make(self, "--cluster.failover-after", "5s", *options, **sizes)

    def fill_on(self, leader: str) -> None:
        self.lead(leader)
        self.use(leader)
        self.fill()
        self.assertEqual(status_of(self.b.grpc("Enqueue", LOOKUP)["result"]), "hit")

    def revision(self) -> int:
        endpoint = self.cluster.address("etcd-a", ETCD_CLIENTS)
        output = subprocess.check_output(["etcdctl", "--endpoints", endpoint, "get", "any", "-w", "json"])
        return int(json.loads(output)["header"]["revision"])

    def writes_during_hits(self) -> int:
        before = self.revision()
        for _ in range(HITS):
            self.look("hit")
        return self.revision() - before

    def test_hits_write_nothing(self) -> None:
        self.begin()
        self.fill_on("a")
        self.use("c")
        until("only heartbeats write to etcd", lambda: self.writes_during_hits() < HITS / 2)

    def test_a_deposed_leader_serves_no_invalidated_result(self) -> None:
        cluster = self.begin()
        self.fill_on("a")
        deposed = self.b
        cluster.send("a", signal.SIGSTOP)
        until("a follower has taken over", lambda: cluster.view(at="b").get("leader") in ("b", "c"))
        self.use("b")
        self.call("InvalidateCache", queue="q", key="k")
        lookups = [self.enterContext(deposed.grpc_stream("Enqueue", LOOKUP)) for _ in range(HITS)]
        cluster.send("a", signal.SIGCONT)
        for lookup in lookups:
            try:
                outcome = status_of(next(lookup)["result"])
            except Refused as error:
                outcome = error.code
            self.assertIn(outcome, ("unavailable", "miss", "joined"))

    def test_an_etcd_member_without_a_quorum_confirms_no_hit(self) -> None:
        cluster = self.begin(members=3)
        self.fill_on("a")
        cluster.end("etcd-b", "etcd-c")
        self.refused("unavailable", self.b.grpc, "Enqueue", LOOKUP)


if __name__ == "__main__":
    main()
