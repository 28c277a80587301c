"""One round: a new cluster, some episodes, and the verdict."""

import signal
import time
import traceback
from collections import Counter
from contextlib import contextmanager

from combined.corruption import TARGETS
from combined.episode import Episode
from combined.scenarios import SCENARIOS
from combined.supervised_cluster import SupervisedCluster
from combined.workload import Workload
from harness.broker import Refused
from harness.waiting import WaitTimeout
from local_cluster import ClusterError


class Round:
    def __init__(self, folder, settings):
        self.settings = settings
        self.cluster = SupervisedCluster(folder, settings)
        self.hits = Counter()
        self.totals = Counter()

    @contextmanager
    def step(self, name):
        """A failed step fails the round, but the checker still has to say what became of the tasks."""
        try:
            yield
        except (ClusterError, Refused, WaitTimeout) as error:
            self.cluster.note(traceback.format_exc())
            self.cluster.fail(f"{name}: {error}")
            for broker in self.cluster.brokers:
                self.cluster.operate("status", "--own-view", at=broker)
            self.cluster.restore()

    def run(self, plan):
        """Takes (number, kind) pairs from the plan until one fails. Returns the failures."""
        cluster = self.cluster
        cluster.start()
        cluster.begin()
        workload = Workload(cluster, self.settings.seed)
        for number, kind in plan:
            with self.step(f"episode {number}, {kind}"):
                self.run_episode(workload, number, kind)
            if cluster.failures:
                break
        with self.step("draining"):
            workload.drain_all()
            if not cluster.failures:
                cluster.until("the signed URL from the start is accepted", workload.link_is_valid)
        with self.step("reading the final state"):
            workload.record_final_state()
        cluster.end(*cluster.brokers, how=signal.SIGTERM)
        cluster.dismantle()
        totals, violations = workload.history.check()
        self.totals.update(totals, lost=sum(count for text, count in violations.items() if text.startswith("loss:")))
        for text, count in violations.most_common():
            cluster.fail(f"checker: {text} ({count} times)")
        for name in cluster.brokers:
            if problem := cluster.verify(name):
                cluster.fail(f"--verify on {name}: {problem}")
        return cluster.failures

    def repairs(self):
        return sum(self.cluster.log(name).count("store repaired") for name in self.cluster.brokers)

    def run_episode(self, workload, number, kind):
        self.cluster.note(f"=== episode {number}: {kind}")
        began, repairs = time.monotonic(), self.repairs()
        episode = Episode(self.cluster, workload, f"{self.settings.seed}/{number}", self.hits)
        SCENARIOS[kind](episode)
        # Corruption is counted where bytes are changed.
        if kind not in TARGETS:
            episode.hit(kind)
        episode.finish()
        repairs = self.repairs() - repairs
        self.totals.update(episodes=1, repairs=repairs)
        details = [one for one in episode.details if one != kind]
        print(f"{number:4} {kind}", *details, f"repairs={repairs} {time.monotonic() - began:.1f} s", flush=True)
