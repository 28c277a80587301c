"""Runs the rounds of all workloads at a steady pace."""

import itertools
import random
import threading
import time

import penstock

from celery_app import app
from harness.waiting import LIMIT
from ledger import Ledger
from local_cluster import GRPC
from soak_cluster import SoakCluster
from workloads import WORKLOADS, Workload, consumers, producers, streams, tasks
from workloads.round import Round


class Load:
    def __init__(self, cluster: SoakCluster, ledger: Ledger, seed: int, rate: float) -> None:
        self._cluster, self._ledger, self._seed, self._rate = cluster, ledger, seed, rate
        self._client = penstock.Client(
            ",".join(cluster.proxied(GRPC)), timeout=LIMIT, spool_dir=cluster.folder / "spool"
        )
        self._finishing = threading.Event()
        self._threads = [
            threading.Thread(target=self._repeat, args=(workload, index), name=workload.name, daemon=True)
            for workload in WORKLOADS
            for index in range(workload.threads)
        ]

    def start(self) -> None:
        app.conf.broker_url = self._cluster.celery_url
        for module in (consumers, producers, streams):
            module.set_up(self._round("setup", 0))
        for thread in self._threads:
            thread.start()

    def finish(self) -> None:
        """Waits for the current rounds and one more of each workload, and then reads the backlog."""
        self._finishing.set()
        deadline = time.monotonic() + 2 * LIMIT
        for thread in self._threads:
            thread.join(deadline - time.monotonic())
            if thread.is_alive():
                self._ledger.error(f"{thread.name}: a round does not end")
        with self._ledger.recording_errors("backlog"):
            tasks.read_backlog(self._round("backlog", 0))
        self._client.close(wait=False)

    def _round(self, name: str, number: int) -> Round:
        generator = random.Random(f"{self._seed} {name} {number}")
        return Round(name, number, generator, self._client, self._cluster, self._ledger)

    def _repeat(self, workload: Workload, index: int) -> None:
        interval = workload.interval / self._rate
        due = time.monotonic() + interval * index
        for number in itertools.count(index, workload.threads):
            is_last = self._finishing.wait(due - time.monotonic())
            if is_last and index > 0:
                return
            current = self._round(workload.name, number)
            due = time.monotonic() + interval * workload.threads * current.random.uniform(0.8, 1.2)
            with self._ledger.recording_errors(current.key):
                workload.run(current)
            if is_last:
                return
