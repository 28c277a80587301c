#!/usr/bin/python3
"""Single sign-on and sign-out through followers, with partitions, and across a failover."""

import json
import unittest

from forwarding_test import ForwardingCase
from harness.broker import bearer

PROXY = ("--web.trusted-proxies", "127.0.0.1", "--web.user-header", "X-User")


class Sessions(ForwardingCase):
    OPTIONS: tuple[str, ...] = ()

    def statuses(self, brokers: list[str], cookie: str) -> set[int]:
        """The queues belong to different partitions, if there are several."""
        return {
            self.call(name, "GetQueue", {"name": queue}, cookie=cookie).status
            for name in brokers
            for queue in ("q", "mail")
        }

    def test_a_follower_forwards_identities_and_sign_outs(self) -> None:
        cluster = self.make("--access.file", "access.yaml", *PROXY, *self.OPTIONS)
        access = cluster.folder / "access.yaml"
        access.write_text("rules:\n  - {who: [root, ann], queues: ['*'], rights: [all]}\n")
        root = self.ok("access", "token", "create", "root", "--file", access).strip()
        (cluster.folder / "root").write_text(root)
        cluster.client_options = lambda: ["--token-file", str(cluster.folder / "root")]
        cluster.start()
        cluster.begin()
        for queue in ("q", "mail"):
            self.enqueue(queue=queue)

        for name in cluster.brokers:
            response = self.call(name, "PauseQueue", {"name": "mail"}, x_user="ann", x_forwarded_for="192.0.2.1")
            self.assertEqual(response.status, 200)
        entries = self.ok("audit", "--who", "ann", "-o", "jsonl").splitlines()
        self.assertEqual({json.loads(entry)["address"] for entry in entries}, {"192.0.2.1"})

        revoked, kept, _ = (
            self.web(name, "POST", "/session", **bearer(root)).headers["Set-Cookie"].partition(";")[0]
            for name in cluster.brokers
        )
        self.assertEqual(self.statuses(cluster.brokers, revoked), {200})
        leader = cluster.await_well()
        follower, other = self.others(leader)
        self.assertEqual(self.web(follower, "DELETE", "/session", cookie=revoked).status, 204)
        self.assertEqual(self.statuses([other, leader, follower], revoked), {401})

        # Neither survivor remembers the sign-out from having handled it.
        cluster.end(leader, follower)
        cluster.start(follower)
        self.assertEqual(json.load(self.web(follower, "GET", "/session", cookie=kept)), {"signedIn": True})
        cluster.await_well(follower, other)
        for name in (follower, other):
            self.assertEqual(self.web(name, "POST", "/session", **bearer(root)).status, 204)
        self.assertEqual(self.statuses([follower, other], kept), {200})
        self.assertEqual(self.statuses([follower, other], revoked), {401})


class PartitionedSessions(Sessions):
    OPTIONS = ("--cluster.partitions", "mail")


if __name__ == "__main__":
    unittest.main(verbosity=2)
