"""Injects one fault at a time, in a seeded order, and heals the cluster after each."""

import random
import signal
import time
from collections import Counter
from collections.abc import Callable

from harness.waiting import LIMIT
from ledger import Ledger
from soak_cluster import VICTIMS, SoakCluster

Fault = tuple[Callable[["Faults", str], None], str]


class Faults:
    def __init__(self, cluster: SoakCluster, ledger: Ledger, seed: int, seconds: float) -> None:
        """`seconds` is the mean duration of a fault. The pauses between faults are twice as long."""
        self.counts: Counter[str] = Counter()
        self._cluster, self._ledger, self._seconds = cluster, ledger, seconds
        self._random = random.Random(seed)

    def run(self, faults: list[Fault], end: float) -> None:
        """Injects each fault at least once, and continues until `end`."""
        injected = 0
        while True:
            for fault in self._random.sample(faults, len(faults)):
                if injected >= len(faults) and self._ledger.clock() >= end:
                    return
                self._pause(2)
                self.inject(*fault)
                injected += 1

    def inject(self, action: Callable[["Faults", str], None], role: str) -> None:
        cluster, title = self._cluster, f"{action.__name__} {role}"
        roles = {"leader": [cluster.leader], "follower": self._others(cluster.leader), "etcd": cluster.members}
        name = self._random.choice(roles.get(role, [role]))
        self._check_alive()
        self.counts[title] += 1
        self._ledger.note(f"fault {title} ({name})")
        with self._ledger.recording_errors(title):
            action(self, name)
        if action is not Faults.kill_all:
            self._check_alive(name if action in (Faults.kill, Faults.restart) else "")
        with self._ledger.recording_errors(f"recovery from {title}"):
            cluster.heal()
            self._ledger.note(f"healed, with leader {cluster.leadership}")

    def kill(self, name: str) -> None:
        self._cluster.end(name)
        self._pause()

    def kill_all(self, _: str) -> None:
        self._cluster.end(*self._cluster.brokers, *self._cluster.members)

    def restart(self, name: str) -> None:
        self._cluster.stop_gracefully(name)

    def freeze(self, name: str) -> None:
        self._cluster.send(name, signal.SIGSTOP)
        self._pause()

    def freeze_until_failover(self, name: str) -> None:
        self._cluster.send(name, signal.SIGSTOP)
        self._cluster.await_well(*self._others(name))

    def cut(self, name: str) -> None:
        proxy = self._cluster.proxies[name]
        proxy.flowing.clear()
        self._pause()
        proxy.cut()
        proxy.flowing.set()

    def delay(self, name: str) -> None:
        self._cluster.proxies[name].delay = 0.02
        self._pause(2)
        self._cluster.proxies[name].delay = 0

    def hang_up(self, name: str) -> None:
        self._cluster.send(name, signal.SIGHUP)

    def compact(self, _: str) -> None:
        ran = self._cluster.penstock("storage", "compact", "--wait", "--timeout", f"{LIMIT}s")
        assert ran.returncode == 0, ran.stdout + ran.stderr

    def _pause(self, factor: float = 1) -> None:
        time.sleep(factor * self._seconds * self._random.uniform(0.5, 1.5))

    def _others(self, name: str) -> list[str]:
        return [other for other in self._cluster.brokers if other != name]

    def _check_alive(self, stopped: str = "") -> None:
        for name in self._cluster.processes:
            if name != stopped and self._cluster.pid(name) is None:
                self._ledger.error(f"{name} exited unexpectedly: {self._cluster.log(name)[-1000:]}")


# These release memory or disk space, so they could hide a leak.
RESETTING: list[Fault] = [
    *((action, role) for action in (Faults.kill, Faults.restart) for role in ("leader", "follower")),
    (Faults.freeze_until_failover, "leader"),
    (Faults.kill, "relay"),
    (Faults.compact, "storage"),
]
# These keep the leadership, and every process whose usage is judged.
PRESERVING: list[Fault] = [
    *((action, role) for action in (Faults.freeze, Faults.cut) for role in ("leader", "follower")),
    *((Faults.kill, role) for role in (*VICTIMS, "etcd")),
    (Faults.delay, "leader"),
    (Faults.hang_up, "leader"),
]
