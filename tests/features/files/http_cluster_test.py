#!/usr/bin/python3
"""Transfers on a follower's web port, across a failover."""

from harness.task_cluster import TaskCluster
from harness.tiers import main
from http_case import CHUNKED, DATA, MIB, HttpFileCase, chunk, head, response_on


class Failover(HttpFileCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_transfers_through_a_follower_survive_the_leader(self) -> None:
        self.begin()
        self.lead("a")
        self.use("c")
        self.configure("q")
        download = self.enterContext(self.b.send("GET", self.with_input(self.upload(DATA * 4))))
        stored = self.count("storedBytes")
        upload = self.connect(head(CHUNKED) + chunk(DATA))
        self.await_stored(stored + MIB)
        self.cluster.end("a")
        upload.sendall(chunk(DATA) + chunk(b""))
        self.assertTrue(download.read() == DATA * 4)
        file = response_on(upload)[1]
        self.assert_describes(file, DATA * 2)
        self.assertTrue(self.fetch(self.with_input(file)).body == DATA * 2)


if __name__ == "__main__":
    main()
