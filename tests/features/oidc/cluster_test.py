#!/usr/bin/python3
"""JWTs through a follower and across a failover."""

import os
from contextlib import suppress
from pathlib import Path
from unittest import mock

from harness.broker import Case, GrpcStream
from harness.cluster_case import PATIENT, ClusterCase
from harness.issuer import MANY_GROUPS, Key
from harness.task_cluster import Member
from harness.tiers import main, slow
from harness.waiting import until
from oidc_case import OidcCase

FORWARD = [("penstock-forward", "1")]
HELLO = {"hello": {"workerName": "w", "queues": ["q"], "types": [{"type": "t"}], "concurrency": 1}}


class Cluster(OidcCase, ClusterCase):
    def use(self, name):
        self.b = Member(self.cluster, name)
        self.addCleanup(self.b.channel.close)

    def start_cluster(self):
        self.enterContext(mock.patch.dict(os.environ, PENSTOCK_TOKEN="root"))
        self.configure(self.issuer.entry())
        return self.begin(*PATIENT, "--access.file", str(self.file)).await_well()

    def delay_fetch_thread(self, name):
        """Lets gRPC's threads preempt the thread that resumes calls, which is waiting for the issuer in poll(2)."""
        for thread in Path(f"/proc/{self.cluster.pid(name)}/task").iterdir():
            with suppress(FileNotFoundError, ProcessLookupError):  # the thread has exited
                os.sched_setaffinity(int(thread.name), {min(os.sched_getaffinity(0))})
                if (thread / "wchan").read_text().startswith(("do_sys_poll", "do_poll", "poll_schedule")):
                    os.setpriority(os.PRIO_PROCESS, int(thread.name), os.nice(0) + 8)

    @slow
    def test_every_stream_that_waits_for_a_new_key_gets_a_response(self):
        leader = self.start_cluster()
        for _ in range(8):
            self.issuer.keys.append(Key())
            self.issuer.responsive.clear()
            token, streams = self.issuer.token(), []
            for name in self.cluster.brokers:
                for metadata in ([], FORWARD) * 5:
                    self.use(name)
                    stream = self.enterContext(GrpcStream(self.b.channel, "Work", token, metadata))
                    stream.say(HELLO)
                    streams.append((stream, name == leader or metadata))
                self.assertEqual(self.who("root"), "root")  # lets the requests arrive first
                self.delay_fetch_thread(name)
            self.issuer.responsive.set()
            for stream, is_served in streams:
                if is_served:
                    self.assertIn("welcome", next(stream))
                else:
                    self.closes(stream)
                stream.close()

    def test_followers_forward_the_identity_and_keep_their_own_keys(self):
        leader = self.start_cluster()
        follower = self.others(leader)[0]
        self.use(follower)
        bob = self.issuer.token(sub="bob", groups=[*MANY_GROUPS, "x" * 1500, "producers"])
        task = {"taskId": self.b.enqueue(token=bob)}
        self.assertIn("oidc:corp:bob", Case.refused(self, "permission_denied", self.b.grpc, "CancelTask", task, bob))

        audit = self.follow(self.issuer.token())
        work = self.enterContext(GrpcStream(self.b.channel, "Work", self.issuer.token(), FORWARD))
        work.say(HELLO)
        self.assertIn("welcome", next(work))
        self.issuer.keys = [Key()]
        self.b.enqueue(token=self.issuer.token())
        self.closes(audit)
        self.closes(work)

        self.issuer.failure = (503, b"")
        self.cluster.end(follower)
        self.cluster.start(follower)
        self.cluster.await_well()
        self.use(follower)
        self.cluster.end(leader)
        self.cluster.await_well(*self.others(leader))
        token = self.issuer.token()
        until(lambda: self.b.http("GET", "/penstock.v1.AdminService/ListQueues", token=token).status == 200)
        self.b.grpc("CancelTask", task, token)


if __name__ == "__main__":
    main()
