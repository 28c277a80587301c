"""The steps that scenarios share. An episode begins and ends with three intact brokers that are in sync."""

import random
import re
import signal
import time

from combined.corruption import corrupt
from faults import KINDS, Faults
from harness.broker import Refused

# These destroy no data, so they may hit any broker while others are corrupt.
TRANSIENT_FAULTS = [kind for kind in KINDS if kind not in ("lost_disk", "corrupt")]


class Episode:
    def __init__(self, cluster, workload, seed, hits):
        self.cluster, self.workload, self.hits = cluster, workload, hits
        self.draw = random.Random(seed)
        # Separate, because the number of its draws depends on the files.
        self.draw_bytes = random.Random(seed)
        self.backlog = workload.add_backlog()
        self.leader = cluster.await_healthy()
        self.followers = self.draw.sample(cluster.others(self.leader), 2)
        self.needs_reopening = False
        self.details = []

    def hit(self, kind, detail=""):
        self.hits[kind] += 1
        self.cluster.note(f"{kind} {detail}")
        if kind not in self.details and not kind.startswith("command:"):
            self.details.append(kind)

    def chance(self, probability):
        return self.draw.random() < probability

    def any_order(self):
        return self.draw.sample([self.leader, *self.followers], 3)

    def make_stale(self, name):
        """Stops a broker. Afterwards both others have every acknowledged commit, and this one does not."""
        self.cluster.end(name, how=self.draw.choice((signal.SIGKILL, signal.SIGTERM)))
        self.workload.commit()

    def flush(self, name):
        """Opening a store writes its write-ahead log to table files."""
        self.workload.commit()
        self.cluster.end(name, how=signal.SIGTERM)
        self.cluster.start(name)
        self.cluster.await_healthy()

    def stop_flushed(self, name):
        """Leaves the broker stopped, with the newest value of every key in a table file."""
        self.cluster.end(name, how=signal.SIGTERM)
        Faults(self.cluster).cut(name)
        self.cluster.start(name)
        self.cluster.end(name)
        self.cluster.heal()

    def promote(self, name):
        self.cluster.until(f"{name} leads", lambda: self.cluster.operate("lead", name))
        self.workload.commit()

    def corrupt(self, target, name):
        changed = corrupt(target, self.cluster.data(name), self.draw_bytes)
        if changed:
            self.cluster.corrupted.add(name)
            self.needs_reopening |= target.startswith("file:")
            self.hit(target, f"on {name}: {' '.join(changed)}")
        return bool(changed)

    def add_transient_fault(self):
        """It ends by time, because the cluster need not make progress with two faults."""
        kind, name = self.draw.choice(TRANSIENT_FAULTS), self.any_order()[0]
        self.hit(f"concurrent:{kind}", name)
        getattr(Faults(self.cluster), kind)(name)
        self.cluster.restore_at = time.monotonic() + self.draw.uniform(0.5, 4)

    def read_backlog(self):
        """The first reader of a corrupt record is usually the core, and sometimes an API call."""
        readers = [lambda: self.workload.drain(self.backlog), self.backlog.inspect, self.workload.check_metadata]
        for read in reversed(readers) if self.chance(0.2) else readers:
            try:
                read()
            except Refused as refusal:
                # A call may report the corruption. finish() repeats it after the repair.
                if refusal.code != "data_loss":
                    raise
                self.hit("seen:data_loss_error", refusal.message)

    def finish(self):
        self.recover()
        self.workload.drain(self.backlog)
        self.backlog.inspect()
        self.workload.check_metadata()

    def recover(self):
        cluster = self.cluster
        cluster.restore()
        for name in sorted(cluster.corrupted):
            if self.needs_reopening:
                self.flush(name)
            self.scrub_until_clean(name)
        for name in sorted(cluster.corrupted):
            cluster.await_healthy()
            cluster.end(name, how=signal.SIGTERM)
            if problem := cluster.verify(name):
                cluster.fail(f"{name} is corrupt after a clean scrub: {problem}")
                self.workload.commit()
                cluster.lose_disk(name)
            cluster.start(name)
            cluster.corrupted.discard(name)
        cluster.await_healthy()

    def scrub_until_clean(self, name):
        cluster, start = self.cluster, len(self.cluster.log(name))

        def is_clean():
            if re.search(r"scrub ended .*damaged=0", cluster.log(name)[start:]):
                return True
            if cluster.healthy_leader():
                cluster.send(name, signal.SIGUSR1)
            return False

        cluster.until(f"a scrub finds {name} intact", is_clean)
