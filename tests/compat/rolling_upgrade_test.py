"""A rolling upgrade from the previous release, under continuous workflow and SQS traffic.

An upgraded broker is never stopped, and no old broker has to lead after it. The test therefore also holds for a build
with a newer storage format. PENSTOCK_SEED repeats the choices of the SQS clients.
"""

import contextlib
import os
import random
import signal

from harness.old_build import PREVIOUS_RELEASE, old_programs
from harness.paths import BIN
from harness.task_cluster import Member
from harness.tiers import main
from recorder import Recorder
from sqs_case import bodies
from sqs_cluster import SqsClusterCase
from traffic import Queue, Traffic
from workflow_traffic import WorkflowTraffic

MAX_VISIBILITY_SECONDS = 43_200


class RollingUpgrade(SqsClusterCase):
    def test_two_partitions_and_graceful_stops(self):
        self.roll(signal.SIGTERM, "--cluster.partitions", "ordered*")

    def test_the_old_leader_crashes(self):
        self.roll(signal.SIGKILL)

    def roll(self, leader_signal, *options):
        old = old_programs(PREVIOUS_RELEASE)
        cluster = self.make(*options)
        cluster.setup["programs"] = str(old)
        cluster.start()
        cluster.begin()
        self.use(cluster.await_well(), retries={"total_max_attempts": 10})
        self.hold_messages()
        self.start_traffic()
        parked = self.flows.park()
        self.await_progress()

        leader = cluster.await_well()
        for follower in self.others(leader):
            self.restart(follower, BIN)
            parked += self.flows.park()
        self.restart(leader, old, leader_signal)  # It now replicates what this build writes.
        parked += self.flows.park()
        self.restart(leader, BIN)

        self.finish_held_messages()
        for flow in parked:
            self.flows.signal(flow)
        self.finish_traffic()
        cluster.await_well()
        cluster.end(*cluster.brokers, how=signal.SIGTERM)
        for name in cluster.brokers:
            verified = self.offline(name, "--verify")
            self.assertEqual(verified.returncode, 0, verified.stdout + verified.stderr)

    def restart(self, name, programs, how=signal.SIGTERM):
        self.cluster.end(name, how=how)
        self.await_progress()
        self.cluster.setup["programs"] = str(programs)
        self.cluster.start(name)
        self.cluster.await_well()
        self.await_progress()

    def start_traffic(self):
        seed = int(os.environ.get("PENSTOCK_SEED", random.randrange(1 << 32)))
        print(f"PENSTOCK_SEED={seed}", flush=True)
        cluster = self.cluster
        queues = [Queue("standard"), Queue("ordered.fifo")]
        for queue in queues:
            self.create(queue.name)
        self.recorder = Recorder(cluster.folder)
        clients = [self.client(cluster.endpoint(name)) for name in cluster.brokers]
        members = [Member(cluster, name) for name in cluster.brokers]
        for member in members:
            self.addCleanup(member.channel.close)
        self.traffic = self.enterContext(contextlib.ExitStack())
        self.messages = self.traffic.enter_context(Traffic(clients, queues, self.recorder, seed))
        self.flows = self.traffic.enter_context(WorkflowTraffic(members))

    def await_progress(self):
        self.flows.await_progress()
        self.messages.await_progress()

    def finish_traffic(self):
        workflows = self.flows.drain()
        self.messages.drain(lambda name: self.counts(name) == (0, 0, 0))
        self.traffic.close()
        totals, violations = self.recorder.check()
        print(f"{workflows} workflows; messages: {totals}", flush=True)
        self.assertFalse(violations, (self.cluster.folder / "verdict.txt").read_text()[:10_000])
        self.assertGreater(totals["completions"], 0)

    def hold_messages(self):
        """Takes receipts from the old release, which stay unused until the upgrade is complete."""
        self.create("held", VisibilityTimeout=MAX_VISIBILITY_SECONDS)
        self.create("ordered-held.fifo", VisibilityTimeout=MAX_VISIBILITY_SECONDS, ContentBasedDeduplication=True)
        self.held = {}
        for queue, fields in (("held", {}), ("ordered-held.fifo", {"MessageGroupId": "g"})):
            for body in "123":
                self.send(queue, body, **fields)
            self.held[queue] = self.await_messages(queue, 2)

    def finish_held_messages(self):
        self.assertEqual(self.receive("ordered-held.fifo"), [], "messages in flight must block their group")
        for queue, (first, second) in self.held.items():
            self.assertEqual(self.counts(queue), (1, 2, 0))
            self.delete(queue, first)
            self.change_visibility(queue, second, 0)
            rest = self.await_messages(queue, 2)
            self.assertEqual(bodies(rest) if queue.endswith(".fifo") else sorted(bodies(rest)), ["2", "3"])
            for message in rest:
                receives = "2" if message["MessageId"] == second["MessageId"] else "1"
                self.assertEqual(message["Attributes"]["ApproximateReceiveCount"], receives)
                self.delete(queue, message)
            self.assertEqual(self.counts(queue), (0, 0, 0))


if __name__ == "__main__":
    main()
