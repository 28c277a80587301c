#!/usr/bin/python3
"""Lookups through a follower, with partitions and across a failover."""

from harness.messages import child
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from lookup_case import KEY, LookupCase


class Cluster(LookupCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_keys_are_routed_by_queue_and_survive_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        tasks = {queue: self.handler(queue=queue, uniqueKey=KEY).complete(queue) for queue in ("q", "apart")}
        self.cluster.end("a")
        self.cluster.await_well("b", "c")
        self.cluster.start("a")
        self.lead("b", "c")
        self.use("a")
        self.assertCountEqual(self.listed("SearchTasks", 1, uniqueKey="k"), tasks.values())
        for queue, task in tasks.items():
            for method in "GetTask", "WaitTask", "WatchTask":
                self.assertEqual(self.call(method, queue=queue, uniqueKey="k")["task"]["taskId"], task)
            self.assertEqual(self.b.http("GET", f"/tasks/result?queue={queue}&uniqueKey=k").body.decode(), f'"{queue}"')
            newer = self.start(child("h", queue=queue, uniqueKey=KEY))
            for method in "ExplainTask", "CancelTask":
                self.assertEqual(self.call(method, queue=queue, uniqueKey="k")["taskId"], newer)
        self.verify()


if __name__ == "__main__":
    main()
