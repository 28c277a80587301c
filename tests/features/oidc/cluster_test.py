#!/usr/bin/python3
"""JWTs through a follower and across a failover."""

import os
from unittest import mock

from harness.broker import Case, GrpcStream
from harness.cluster_case import PATIENT, ClusterCase
from harness.issuer import MANY_GROUPS, Key
from harness.task_cluster import Member
from harness.tiers import main
from harness.waiting import until
from oidc_case import OidcCase


class Cluster(OidcCase, ClusterCase):
    def use(self, name):
        self.b = Member(self.cluster, name)
        self.addCleanup(self.b.channel.close)

    def test_followers_forward_the_identity_and_keep_their_own_keys(self):
        self.enterContext(mock.patch.dict(os.environ, PENSTOCK_TOKEN="root"))
        self.configure(self.issuer.entry())
        leader = self.begin(*PATIENT, "--access.file", str(self.file)).await_well()
        self.use(self.others(leader)[0])
        bob = self.issuer.token(sub="bob", groups=[*MANY_GROUPS, "x" * 1500, "producers"])
        task = {"taskId": self.b.enqueue(token=bob)}
        self.assertIn("oidc:corp:bob", Case.refused(self, "permission_denied", self.b.grpc, "CancelTask", task, bob))

        audit = self.follow(self.issuer.token())
        work = self.enterContext(GrpcStream(self.b.channel, "Work", self.issuer.token(), [("penstock-forward", "1")]))
        work.say({"hello": {"workerName": "w", "queues": ["q"], "types": [{"type": "t"}], "concurrency": 1}})
        self.assertIn("welcome", next(work))
        self.issuer.keys = [Key()]
        self.b.enqueue(token=self.issuer.token())
        self.closes(audit)
        self.closes(work)

        self.issuer.failure = (503, b"")
        self.cluster.end(leader)
        self.cluster.await_well(*self.others(leader))
        token = self.issuer.token()
        until(lambda: self.b.http("GET", "/penstock.v1.AdminService/ListQueues", token=token).status == 200)
        self.b.grpc("CancelTask", task, token)


if __name__ == "__main__":
    main()
