"""The history checker judges SQS traffic through kills and failovers. PENSTOCK_SEED repeats the order of the faults."""

import os
import random
import shutil
import signal
import tempfile
from collections.abc import Callable
from pathlib import Path

from harness.tiers import main
from harness.waiting import until
from recorder import Recorder
from sqs_cluster import SqsClusterCase
from traffic import Queue, Traffic


class HistoryTest(SqsClusterCase):
    traffic: Traffic

    def judge(self, endpoints: list[str], faults: list[Callable[[], object]]) -> None:
        seed = int(os.environ.get("PENSTOCK_SEED", random.randrange(1 << 32)))
        directory = Path(tempfile.mkdtemp(prefix="penstock_sqs_history_"))
        print(f"PENSTOCK_SEED={seed}; a failure keeps the history in {directory}", flush=True)
        random.Random(seed).shuffle(faults)

        self.sqs = self.client(endpoints[0], retries={"total_max_attempts": 10})
        self.create("standard")
        self.create("ordered.fifo")
        target = self.arn(self.create("dead-letters"))
        self.create("source", RedrivePolicy={"deadLetterTargetArn": target, "maxReceiveCount": 1})
        source = Queue("source", "dead-letters")
        queues = [Queue("standard"), Queue("ordered.fifo"), source]
        clients = [self.client(endpoint, max_pool_connections=20) for endpoint in endpoints]
        recorder = Recorder(directory)
        try:
            with Traffic(clients, queues, recorder, seed) as self.traffic:
                self.traffic.await_progress()
                for fault in faults:
                    fault()
                    self.traffic.await_progress()
                self.traffic.drain(lambda name: self.counts(name) == (0, 0, 0))
        finally:
            totals, violations = recorder.check()

        print(totals, flush=True)
        self.assertFalse(violations, (directory / "verdict.txt").read_text()[:10_000])
        self.assertGreater(totals["completions"], 0)
        self.assertGreater(totals["redeliveries"], 0)
        self.assertGreater(source.dead_lettered, 0)
        shutil.rmtree(directory)

    def judge_cluster(self, partitions: int, *options: str) -> None:
        cluster = self.begin(*options)

        def outage(name: str, how: signal.Signals = signal.SIGKILL) -> None:
            cluster.end(name, how=how)
            self.traffic.await_progress()
            cluster.start(name)

        def kill_all() -> None:
            cluster.await_well()
            cluster.end(*cluster.brokers)
            cluster.start(*cluster.brokers)

        def switch_leader() -> None:
            command = ("cluster", "lead", self.others(cluster.await_well())[0], "--partition", "0")
            until("the leader changes", lambda: cluster.penstock(*command).returncode == 0)

        faults: list[Callable[[], object]] = [
            lambda: outage(cluster.await_well()),
            lambda: outage(cluster.await_well(partition=partitions - 1)),
            lambda: outage(cluster.await_well(), signal.SIGTERM),
            lambda: outage(self.others(cluster.await_well())[0]),
            kill_all,
            switch_leader,
        ]
        self.judge([cluster.endpoint(name) for name in cluster.brokers], faults)
        cluster.await_well()
        cluster.end(*cluster.brokers, how=signal.SIGTERM)
        for name in cluster.brokers:
            verified = self.offline(name, "--verify")
            self.assertEqual(verified.returncode, 0, verified.stdout + verified.stderr)

    def test_kills_and_restarts_of_one_broker(self) -> None:
        broker = self.start()
        self.judge([broker.endpoint], [*7 * [broker.restart], lambda: broker.restart(signal.SIGTERM)])

    def test_failovers(self) -> None:
        self.judge_cluster(1)

    def test_failovers_with_two_partitions(self) -> None:
        self.judge_cluster(2, "--cluster.partitions", "ordered*")


if __name__ == "__main__":
    main()
