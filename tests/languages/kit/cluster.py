"""A cluster for tests: three real brokers and one member of etcd, whose leader can be made to go."""

import contextlib
import itertools
import signal
import tempfile
import threading
import time
from pathlib import Path
from typing import Any

from harness.ports import reserved_port
from local_cluster import ClusterError, LocalCluster, until

from kit.access import Access
from kit.caller import Caller, Refused
from kit.messages import Api
from kit.problem import LIMIT, BadCase, Problem
from kit.values import Names

_PAUSE = 0.02
"""Between two questions who leads."""
_PORTS = threading.Lock()
"""Held until a new cluster listens, so that another one does not choose the same ports."""


class _Processes(LocalCluster):
    def command(self, name: str) -> list[str]:
        # They end with the thread that started them, however that ends.
        return ["setpriv", "--pdeathsig", "KILL", *super().command(name)]

    def client_options(self) -> list[str]:
        token = self.folder / "kit.token"
        return ["--token-file", str(token)] if token.exists() else []


class Cluster:
    """heal() begins it. The kit's own calls go to whoever leads."""

    def __init__(self, programs: Path, api: Api, partitions: list[str], access: dict[str, Any] | None) -> None:
        self._folder = tempfile.TemporaryDirectory(prefix="penstock-cluster-")
        folder = Path(self._folder.name)
        self._divided = bool(partitions)
        options = ["--cluster.partitions", ",".join(partitions)] if partitions else []
        self.access: Access | None = None
        token = ""
        if access is not None:
            self.access = Access(folder, Names({}))
            token = self.access.write(access)
            (folder / "kit.token").write_text(token)
            options += ["--access.file", str(self.access.file)]
        with _PORTS, contextlib.ExitStack() as undo:
            undo.callback(self._folder.cleanup)
            try:
                LocalCluster.create(folder, programs, members=1, options=options)
                self._processes = _Processes(folder)
                undo.callback(self._processes.end)
                self._processes.start()
            except ClusterError as error:
                raise Problem(str(error)) from None
            undo.pop_all()
        self._callers = {name: Caller(api, self._processes.address(name)) for name in self._processes.brokers}
        if token:
            for caller in self._callers.values():
                caller.use_token(token)
        self._leader = ""
        self._gone: set[str] = set()
        self._reservations = contextlib.ExitStack()
        self._dead = {name: self._reservations.enter_context(reserved_port()) for name in ("nobody", "nobody_else")}

    @property
    def endpoint(self) -> str:
        """The leader's."""
        return self._processes.address(self._leader)

    def heal(self) -> dict[str, str]:
        """Waits until all brokers run and are level. Gives the addresses that a case may name."""
        try:
            self._processes.start()
            if not self._leader:
                self._processes.begin()
            if self._divided:
                until("the partitions have different leaders", self._spread)
            self._leader = self._processes.await_well()
        except ClusterError as error:
            raise Problem(f"the cluster: {error}") from None
        self._gone.clear()
        follower, other = (self._processes.address(name) for name in self._followers())
        dead = {name: f"127.0.0.1:{port}" for name, port in self._dead.items()}
        return {"leader": self.endpoint, "follower": follower, "other_follower": other, **dead}

    def _spread(self) -> bool:
        """Whether two brokers lead the partitions 0 and 1. By themselves they would take seconds to see to that."""
        self._leader = self._processes.await_well()
        if self._processes.await_well(partition=1) != self._leader:
            return True
        self._processes.penstock("cluster", "lead", self._followers()[-1], "--partition", "1")
        return False

    def do(self, what: str) -> None:
        """Does what cases ask for, and does not wait for the next leader."""
        if what == "kill the leader":
            self._gone.add(self._leader)
            self._processes.end(self._leader)
        elif what == "kill the leader of partition 1":
            leader = self._processes.await_well(partition=1)
            self._gone.add(leader)
            self._processes.end(leader)
        elif what == "pause the leader":
            self._gone.add(self._leader)
            self._processes.send(self._leader, signal.SIGSTOP)
        elif what == "hand over":
            # The last of the list, so that the next address is not the right one by chance.
            ran = self._processes.penstock("cluster", "lead", self._followers()[-1])
            if ran.returncode != 0:
                raise Problem(f"penstock cluster lead: {ran.stderr.strip()}")
        else:
            raise BadCase(f"a cluster cannot {what}")

    def call(self, name: str, request: dict[str, Any]) -> Any:
        """As Caller.call."""
        deadline = time.monotonic() + LIMIT
        others = itertools.cycle([broker for broker in self._callers if broker not in self._gone])
        if self._leader in self._gone:
            self._leader = next(others)
        while True:
            try:
                return self._callers[self._leader].call(name, request)
            except Refused as refused:
                if refused.code != "UNAVAILABLE" or time.monotonic() > deadline:
                    raise
            self._leader = next(others)
            time.sleep(_PAUSE)

    def watch(self, task_id: str) -> Any:
        """As Caller.watch."""
        self.call("TaskService.GetTask", {"task_id": task_id})  # finds the leader
        return self._callers[self._leader].watch(task_id)

    def close(self) -> None:
        for caller in self._callers.values():
            caller.close()
        self._reservations.close()
        self._processes.end()
        self._folder.cleanup()

    def _followers(self) -> list[str]:
        return [name for name in self._processes.brokers if name != self._leader]
