#!/usr/bin/python3
"""Output streams through a follower, with partitions and across a failover."""

from harness.memory_cap import peak_bytes
from harness.messages import child, completed, lease_of
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from harness.waiting import until
from reader_case import MEMORY, SMALL, ReaderCase, end, item, values


class Cluster(ReaderCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_a_reader_and_a_pull_worker_continue_after_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        task = self.start(child(queue="apart"))
        lease = lease_of(self.call("Lease", queues=["apart"], duration="1h")["deliveries"][0])
        link = self.link(task)
        texts = [str(number) * (30_000 if number % 10 == 0 else 1) for number in range(1, 101)]
        expected = [item(*pair) for pair in enumerate(texts, 1)]

        def emit(start: int, stop: int) -> None:
            for offset in range(start, stop):
                batch = lease | {"offset": offset, "writes": [{"text": texts[offset]}]}
                self.assertNotIn("failure", self.call("Emit", queue="apart", batches=[batch])["results"][0])

        emit(0, 1)
        until("the follower has the signing key", lambda: next(self.events(link), None))
        events = self.events(link)
        emit(1, 50)
        self.assertEqual([next(events) for _ in range(50)], expected[:50])
        self.cluster.end("b")
        self.assertEqual(list(events), [])
        self.events(link, last_id="50")  # the status is 200 even without a leader
        self.cluster.await_well("a", "c")
        self.cluster.start("b")
        self.lead("a", "c")
        self.use("b")
        events = self.events(link, last_id="50")
        emit(45, 100)
        self.assertEqual(values(self.follow(task, storedOnly=True)), texts)
        self.call("Finish", queue="apart", outcomes=[lease | completed(texts[-1])])
        self.assertEqual(list(events), [*expected[50:], end(result=texts[-1])])
        self.verify()

    def test_stalled_readers_on_a_follower_use_bounded_memory_on_the_leader(self) -> None:
        self.begin(*SMALL.split())
        self.lead("a")
        self.use("a")
        run = self.handler()
        link = self.link(run.id)
        self.use("b")
        bystander = self.handler()
        until("the follower has the signing key", lambda: self.b.http("GET", f"{link}?after=1").status == 400)
        self.stall(link, 200)
        self.use("a")
        self.await_readers(200)
        self.use("b")
        events = self.events(link)
        # These fill the sockets, so the follower holds only small messages and has no reason to close them.
        for position in range(1, 15):
            self.emit(run, "x" * 10_000)
            self.assertEqual(next(events).id, str(position))
        large = "x" * 1_000_000
        self.emit(run, large)
        run.complete("done")
        rest = [item(15, large), end(result="done")]
        until("another reader gets the rest", lambda: list(self.events(link, last_id="14")) == rest)
        self.assertLess(peak_bytes(self.cluster.pid("a") or 0), MEMORY)
        bystander.complete()


if __name__ == "__main__":
    main()
