"""Callbacks with partitions and a failover."""

from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from harness.waiting import until
from push_case import PushCase


class Cluster(PushCase, TaskCluster):
    def connect_worker(self) -> None:
        handlers = {
            "t": {"url": self.endpoint.url, "callback": "1h"},
            "plain": {"url": self.endpoint.url, "timeout": "1h"},
        }
        self.worker = self.start_worker(handlers, broker=",".join(map(self.cluster.address, "abc")), queues=["apart"])

    def test_a_follower_accepts_the_callback_after_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.connect_worker()
        task = self.send(queue="apart")
        request = self.accept(task)
        plain = self.send(queue="apart", type="plain")
        interrupted = self.endpoint.next()
        self.cluster.end("b")
        self.cluster.await_well("a", "c")
        self.cluster.start("b")
        self.lead("a", "c")
        self.use("b")
        interrupted.respond(500)
        self.assertEqual(self.endpoint.next().respond().headers["webhook-id"], interrupted.headers["webhook-id"])
        self.output(plain)
        until(lambda: self.call_back(request, b"done") != 503)
        self.assertEqual(self.call_back(request, b"again"), 200)
        self.assertEqual(self.output(task), b"done")
        # If the worker reconnected to the last broker, its commit would wait for a replica and delay the shutdown.
        self.worker.terminate()
        self.assertEqual(self.worker.wait(), 0)
        self.verify()


if __name__ == "__main__":
    main()
