#!/usr/bin/python3
"""A compaction reaches every replica of every partition, also one that is down when it starts."""

import json
import re
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor

from compaction_case import MARKER, MARKERS, CompactionCase
from file_search import find
from harness.cluster_case import ClusterCase
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main, slow
from harness.waiting import until


class ClusterTest(TaskCluster, CompactionCase):
    def states(self) -> set[tuple[str, str]]:
        ran = self.cluster.penstock("storage", "status", "-o", "json")
        partitions = json.loads(ran.stdout)["partitions"] if ran.returncode == 0 else []
        return {(replica["broker"], replica["state"]) for one in partitions for replica in one["replicas"]}

    def await_states(self, **unfinished: str) -> None:
        expected = {(name, unfinished.get(name, "STATE_DONE")) for name in self.cluster.brokers}
        until(f"the replicas are {expected}", lambda: self.states() == expected, interval=0.25)

    def assert_all_gone(self) -> None:
        for name in self.cluster.brokers:
            self.assert_gone(self.cluster.data(name))

    def test_failover_and_a_replica_that_returns(self) -> None:
        cluster = self.begin()
        leader = cluster.await_well()
        self.use(leader)
        survivors = self.plant()
        self.erase()
        self.assert_stored(cluster.data(leader) / "cluster/log")
        self.call("CompactStorage")
        cluster.end(leader)
        self.await_states(**{leader: "STATE_UNREACHABLE"})
        for name in self.others(leader):
            self.assert_gone(cluster.data(name))
        self.assertIn(MARKER["payload"], find(cluster.data(leader), MARKERS))
        cluster.start(leader)
        self.await_states()
        self.assert_all_gone()
        self.lead(leader)
        self.use(leader)
        self.check_survivors(survivors)
        self.verify()

    def test_replicas_reopen_one_at_a_time_and_the_leader_last(self) -> None:
        cluster = self.begin()
        leader = cluster.await_well()
        started = {name: len(cluster.log(name)) for name in cluster.brokers}
        self.ok("storage", "compact", "--wait")
        # Each log line starts with its time. A replica logs "member" once its store is open again.
        events = sorted(
            (time, name, event)
            for name in cluster.brokers
            for time, event in re.findall(
                r"^(\S+) .*?(reopening the store|member cluster|handing over)",
                cluster.log(name)[started[name] :],
                re.MULTILINE,
            )
        )
        first, second = events[0][1], events[2][1]
        self.assertEqual({first, second}, set(self.others(leader)))
        reopened = ["reopening the store", "member cluster"]
        expected = [(name, event) for name in (first, second) for event in reopened]
        expected += [(leader, event) for event in ("handing over", *reopened)]
        self.assertEqual([event[1:] for event in events], expected)

    @slow
    def test_partitions_with_writes_during_the_compaction(self) -> None:
        cluster = self.begin(*TWO_PARTITIONS)
        first, second, _ = cluster.brokers
        self.lead(first, second)
        self.use(first)
        survivors = {queue: self.plant(queue) for queue in ("q", "apart")}
        self.ok("storage", "compact", "--wait")
        for name in cluster.brokers:
            self.assert_stored(cluster.data(name) / "db")
            self.assert_stored(cluster.data(name) / "partitions/1")
        by_tag = ("bulk", "delete", "--tag", MARKER["tag"], "--all-states", "--yes")
        ClusterCase.refused(self, 2, "cannot span partitions", *by_tag)
        self.lead(first, second)
        for queue in survivors:
            self.erase(queue)
        with ThreadPoolExecutor() as pool:
            compaction = pool.submit(self.ok, "storage", "compact", "--wait")
            written = [self.enqueue(queue="load")]
            while not compaction.done():
                written.append(self.enqueue(queue="load"))
            compaction.result()
        self.assert_all_gone()
        # The truncated logs must still let the brokers elect a leader.
        cluster.end(*cluster.brokers)
        cluster.start(*cluster.brokers)
        self.lead(first, second)
        self.use(first)
        self.has(*written)
        for queue, tasks in survivors.items():
            self.check_survivors(tasks, queue)
        self.verify()

    @slow
    def test_a_copied_store_is_compacted_without_further_writes(self) -> None:
        cluster = self.begin()
        follower = self.others(cluster.await_well())[0]
        cluster.end(follower)
        self.ok("storage", "compact")
        self.await_states(**{follower: "STATE_UNREACHABLE"})
        cluster.start(follower)
        self.await_states()
        self.assertIn("fetching a copy", cluster.log(follower))

    @slow
    def test_retained_logs_and_a_quarantined_store(self) -> None:
        backups = self.enterContext(tempfile.TemporaryDirectory())
        cluster = self.begin("--backup.dir", backups, "--backup.keep-logs", "1h")
        leader = cluster.await_well()
        follower = self.others(leader)[0]
        data = cluster.data(follower)
        self.use(leader)
        self.plant()
        until(lambda: MARKER["cache"] in find(data / "db", MARKERS))
        cluster.end(follower)
        (data / "db/CURRENT").write_text("corrupt")
        cluster.start(follower)
        until(lambda: "store repaired" in cluster.log(follower))
        self.assertTrue(find(data / "retained-logs", MARKERS))
        self.erase()
        ClusterCase.refused(self, 6, "quarantine", "storage", "compact", "--wait", "--delete-archived-logs")
        shutil.rmtree(data / "cluster/quarantine")
        self.await_states()
        self.assert_all_gone()
        self.verify()


if __name__ == "__main__":
    main()
