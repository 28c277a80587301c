#!/usr/bin/python3
"""The result cache during a rolling upgrade from ded253e, which has none."""

import subprocess

from cache_case import POLICY, CacheCase
from harness.messages import child
from harness.old_release import MixedCluster
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT


class Upgrade(CacheCase, MixedCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_an_old_leader_caches_nothing_and_old_followers_replicate_the_cache(self) -> None:
        self.begin_mixed()
        cluster = self.cluster
        for name in "ac":
            self.use(name)
            self.assertEqual(list(self.b.grpc("Enqueue", {"task": child(cache=POLICY)})["result"]), ["taskId"])
            self.refused("unimplemented", self.b.grpc, "InvalidateCache", {"queue": "q", "all": True})
        enqueue = [BIN / "penstock", "--endpoint", cluster.address("a"), "enqueue", "cli", "c", "--cache-ttl", "1h"]
        for flags in [], ["--stdin-lines"], ["--stdin-lines", "--all-or-none"]:
            run = subprocess.run(enqueue + flags, input=b"x\n", capture_output=True, check=True, timeout=LIMIT)
            self.assertIn(b"no result cache", run.stderr, flags)

        self.lead("c", "b")
        self.use("c")
        self.process("c", 2)
        task = self.fill()
        self.use("a")
        self.assertEqual(self.b.grpc("Enqueue", {"task": child(cache=POLICY)})["result"]["taskId"], task)
        for name in "ab":
            self.upgrade(name)
        self.lead("a", "b")
        self.use("a")
        self.assertEqual(self.look("hit")["taskId"], task)
        self.verify()


if __name__ == "__main__":
    main()
