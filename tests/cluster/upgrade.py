#!/usr/bin/env python3
"""A rolling upgrade under load from a release to this build, with one and with two partitions.

The load uses the release's C++ libraries. While versions are mixed, this build follows the release and copies its
store, and takes over after a crash. The crashed broker then needs the upgrade to open its copy.
"""

import argparse
import os
import signal
import sys
import tempfile
import unittest
from pathlib import Path

import cluster_paths  # noqa: F401 (sets the import path)

from harness.cluster_case import PATIENT, ClusterCase
from harness.old_build import PREVIOUS_RELEASE, compile_with_release, extract, old_programs_or_exit
from harness.paths import BIN
from harness.waiting import until
from poison import PoisonedQueue
from steady_load import SteadyLoad, broken_promises

COPIED = "a copy of the leader's store has arrived"
TOO_NEW = "cannot be opened by this version of Penstock"
LOAD_SOURCE = "tests/cluster/steady_load.cc"


class RollingUpgrade(ClusterCase):
    old = None  # the directory of the release's programs
    old_load = None

    def test_one_partition(self):
        self.roll(["steady"])

    def test_two_partitions(self):
        self.roll(["steady", "apart"], "--cluster.partitions", "apart*")

    def roll(self, queues, *options):
        cluster = self.make(*PATIENT, "--cluster.keep-log", "256KiB", *options, members=3)
        cluster.setup["programs"] = str(self.old)
        cluster.start()
        cluster.begin()
        self.queues, self.loads = queues, []
        self.tasks = [self.enqueue(queue=f"{queue}.kept") for queue in queues]
        for queue in queues:
            self.loads.append(SteadyLoad(cluster, queue_name=queue, program=self.old_load))
            self.addCleanup(self.loads[-1].close)

        self.lead("a", "b")
        self.upgrade("c")
        status, demand = self.http("c", f"/demand?queue={queues[0]}.kept")
        self.assertTrue(status == 200 and '"tasks": 1,' in demand, demand)
        self.copy_from_the_release("c")
        self.upgrade("b")
        cluster.end("a")
        self.await_flow()
        self.cluster.setup["programs"] = str(BIN)
        poisoned = PoisonedQueue(self)
        poisoned.make_suspects()
        self.outgrow_logs()
        cluster.setup["programs"] = str(self.old)
        cluster.start("a")
        until("the old broker refuses the copy of an upgraded store", lambda: TOO_NEW in cluster.log("a"))
        self.upgrade("a")
        self.lead("b", "c")
        self.lead("a", "b")

        self.has(*self.tasks)
        poisoned.assert_only_the_culprit_dies()
        self.read_tasks_with_the_old_cli()
        for load in self.loads:
            self.assertEqual(broken_promises(load.finish()), [])
        cluster.end(*cluster.brokers, how=signal.SIGTERM)
        for name in cluster.brokers:
            verified = self.offline(name, "--verify")
            self.assertEqual(verified.returncode, 0, verified.stdout + verified.stderr)

    def upgrade(self, name):
        self.cluster.end(name, how=signal.SIGTERM)
        self.start(name, BIN)

    def copy_from_the_release(self, name):
        """The broker is the only upgraded one, so whichever broker it deals with runs the release."""
        cluster = self.cluster
        cluster.setup["programs"] = str(self.old)  # the new CLI refuses old brokers
        cluster.lose_disk(name)
        self.outgrow_logs()
        copies = cluster.log(name).count(COPIED)
        self.start(name, BIN)
        until(f"{name} has copied each store", lambda: cluster.log(name).count(COPIED) >= copies + len(self.queues))
        self.read_tasks_with_the_old_cli()

    def read_tasks_with_the_old_cli(self):
        self.cluster.setup["programs"] = str(self.old)
        for asked in self.cluster.brokers:
            self.ok("task", "get", *self.tasks, "--timeout", "2m", at=asked)

    def outgrow_logs(self):
        payload = self.cluster.folder / "payload"
        payload.write_bytes(os.urandom(200_000))
        for queue in self.queues * 8:
            enqueue = ("enqueue", f"{queue}.kept", "t", "--file", str(payload), "-o", "name", "--timeout", "2m")
            self.tasks.append(self.ok(*enqueue).strip())

    def start(self, name, programs):
        """Also switches to that version's CLI."""
        self.cluster.setup["programs"] = str(programs)
        self.cluster.start(name)
        self.cluster.await_well()
        self.await_flow()

    def lead(self, *names):
        """Each partition gets its own leader, because a broker that leads both would hand one over."""
        leaders = dict(enumerate(names[: len(self.queues)]))

        def have_served_as_leaders():
            for number, name in leaders.items():
                if self.cluster.penstock("cluster", "lead", name, "--partition", str(number)).returncode != 0:
                    return False
            self.await_flow()
            return all(self.cluster.await_well(partition=number) == name for number, name in leaders.items())

        until(f"the leaders are {leaders}", have_served_as_leaders)

    def await_flow(self):
        for load in self.loads:
            load.await_flow()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", nargs="?", default=PREVIOUS_RELEASE, help="the release; default: %(default)s")
    commit = parser.parse_args().commit
    RollingUpgrade.old = old_programs_or_exit(commit)
    with tempfile.TemporaryDirectory() as directory:
        extract(commit, Path(directory), LOAD_SOURCE)
        RollingUpgrade.old_load = Path(directory, "steady_load")
        compile_with_release(commit, Path(directory, LOAD_SOURCE), RollingUpgrade.old_load)
        unittest.main(argv=sys.argv[:1], verbosity=2)


if __name__ == "__main__":
    main()
