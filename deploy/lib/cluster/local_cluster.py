"""Brokers and members of etcd on this machine, with all their state in one folder."""

import contextlib
import errno
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")

# Each broker has ten ports; these are the offsets of those in use.
GRPC, HTTP, LINK, WEB, ETCD_CLIENTS, ETCD_PEERS = range(6)
NAMES = "abcdefghi"


class ClusterError(Exception):
    """Its text says what to do."""


def until(what: str, probe: Callable[[], T | None], seconds: float = 120) -> T:
    """Asks until the answer is true. The limit is for what hangs: nothing should come near it."""
    deadline = time.monotonic() + seconds
    while not (answer := probe()):
        if time.monotonic() > deadline:
            raise ClusterError(f"timed out waiting until {what}")
        time.sleep(0.05)
    return answer


def is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


_reservation = contextlib.ExitStack()


def reserve_range(first: int) -> bool:
    """Keeps other processes from choosing these ports, until this one exits or reserves another range."""
    _reservation.close()
    with socket.socket(socket.AF_UNIX) as lock:
        try:
            lock.bind(f"\0penstock-ports-{first}")
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            return False
        _reservation.callback(os.close, lock.detach())
    return True


def free_ports(count: int) -> int:
    """The first of so many, below those that the system gives to connections."""
    while True:
        first = random.randrange(20_000, 32_000, 100)
        if reserve_range(first) and all(is_free(port) for port in range(first, first + count)):
            return first


class LocalCluster:
    """Processes are named a, b, c and etcd-a, etcd-b, etcd-c. They outlive the program that started them."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder.resolve()
        try:
            self.setup: dict[str, Any] = json.loads((self.folder / "cluster.json").read_text())
        except FileNotFoundError:
            raise ClusterError(f"there is no cluster in {folder}; start one with: deploy/cluster start") from None
        self.brokers: list[str] = self.setup["brokers"]
        self.members: list[str] = self.setup["members"]
        self._children: dict[str, subprocess.Popen[bytes]] = {}

    @staticmethod
    def create(
        folder: Path,
        programs: Path,
        port: int = 0,
        brokers: int = 3,
        members: int = 3,
        options: Sequence[str] = (),
    ) -> None:
        """Port 0 takes any that are free. The options are for every broker. PENSTOCK_ETCD may name another etcd."""
        etcd = shutil.which(os.environ.get("PENSTOCK_ETCD", "etcd"))
        if etcd is None:
            raise ClusterError("etcd is not installed: apt-get install etcd-server")
        folder.mkdir(parents=True, exist_ok=True)
        setup = {
            "programs": str(programs.resolve()),
            "etcd": str(Path(etcd).resolve()),
            "port": port or free_ports(10 * max(brokers, members)),
            "brokers": list(NAMES[:brokers]),
            "members": [f"etcd-{name}" for name in NAMES[:members]],
            "options": list(options),
        }
        (folder / "cluster.json").write_text(json.dumps(setup, indent=2) + "\n")

    # --- addresses ---

    def port(self, name: str, offset: int) -> int:
        return int(self.setup["port"]) + 10 * NAMES.index(name[-1]) + offset

    def address(self, name: str, offset: int = GRPC) -> str:
        return f"127.0.0.1:{self.port(name, offset)}"

    @property
    def endpoints(self) -> str:
        """What clients and workers name."""
        return ",".join(self.address(name) for name in self.brokers)

    # --- processes ---

    def command(self, name: str) -> list[str]:
        if name in self.members:
            peers = ",".join(f"{member}=http://{self.address(member, ETCD_PEERS)}" for member in self.members)
            clients, own = f"http://{self.address(name, ETCD_CLIENTS)}", f"http://{self.address(name, ETCD_PEERS)}"
            return [
                *(self.setup["etcd"], "--name", name, "--data-dir", str(self.data(name))),
                *("--auto-compaction-retention", "5m"),
                *("--listen-client-urls", clients, "--advertise-client-urls", clients),
                *("--listen-peer-urls", own, "--initial-advertise-peer-urls", own, "--initial-cluster", peers),
            ]
        return [
            *(f"{self.setup['programs']}/penstock-broker", "--data-dir", str(self.data(name))),
            *("--grpc.address", self.address(name), "--http.address", self.address(name, HTTP)),
            *("--web.address", self.address(name, WEB), "--cluster.address", self.address(name, LINK)),
            *("--cluster.etcd", ",".join(self.address(member, ETCD_CLIENTS) for member in self.members)),
            *("--cluster.broker-name", name, *self.setup["options"]),
        ]

    def data(self, name: str) -> Path:
        return self.folder / name

    def log(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text(errors="replace")

    def pid(self, name: str) -> int | None:
        """None: it does not run. A number that has gone to another process since does not count."""
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            pid, began = (self.folder / f"{name}.pid").read_text().split()
            fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
            # The first thread may be dead while others still hold the process's files.
            if fields[19] == began and (fields[0] != "Z" or fields[17] != "1"):
                return int(pid)
        return None

    def launch(self, name: str, command: Sequence[str] = ()) -> None:
        """Starts it, or lets it go on if it is paused. It does not wait."""
        if self.pid(name) is not None:
            self.send(name, signal.SIGCONT)
            return
        self.reap(name)
        with open(self.folder / f"{name}.log", "ab") as log:
            log.write(b"--- start\n")
            log.flush()
            child = self._children[name] = subprocess.Popen(
                command or self.command(name),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.folder,
                start_new_session=True,
            )
        began = Path(f"/proc/{child.pid}/stat").read_text().rsplit(")", 1)[1].split()[19]
        # Renamed into place, so that a concurrent reader never finds it empty.
        partial = self.folder / f"{name}.pid.tmp"
        partial.write_text(f"{child.pid} {began}\n")
        partial.replace(partial.with_suffix(""))

    def start(self, *names: str) -> None:
        """All if none is named. Returns when the brokers among them listen."""
        names = names or (*self.members, *self.brokers)
        for name in names:
            self.launch(name)
        for name in names:
            self.await_start(name)

    def await_start(self, name: str) -> None:
        def has_started() -> bool:
            last_start = self.log(name).rsplit("--- start\n", 1)[-1]
            if self.pid(name) is None:
                raise ClusterError(f"{name} failed to start:\n{last_start[-1000:]}")
            return name in self.members or "ready grpc=" in last_start

        until(f"{name} listens", has_started)

    def send(self, name: str, number: int) -> None:
        if (pid := self.pid(name)) is not None:
            os.kill(pid, number)

    def end(self, *names: str, how: int = signal.SIGKILL) -> None:
        """All if none is named. Returns when they have ended."""
        names = names or (*self.brokers, *self.members)
        for name in names:
            self.send(name, how)
            self.send(name, signal.SIGCONT)
        until(f"{', '.join(names)} has ended", lambda: all(self.pid(name) is None for name in names))
        for name in names:
            self.reap(name)

    def reap(self, name: str) -> None:
        if child := self._children.pop(name, None):
            child.wait()

    def lose_disk(self, *names: str) -> None:
        self.end(*names)
        for name in names:
            shutil.rmtree(self.data(name))

    # --- what an operator does ---

    def client_options(self) -> list[str]:
        return []

    def penstock(self, *arguments: str, at: str = "") -> subprocess.CompletedProcess[str]:
        """`at` has the names of the brokers that are asked, as "a" or "bc"; by default all."""
        endpoints = ",".join(self.address(name) for name in at or self.brokers)
        command = [f"{self.setup['programs']}/penstock", "--broker", endpoints]
        return subprocess.run([*command, *self.client_options(), *arguments], capture_output=True, text=True)

    def view(self, at: str = "") -> dict[str, Any]:
        """The cluster as the leader sees it, or the broker that is named. Empty: nobody answers."""
        own = ["--own-view"] if at else []
        view: dict[str, Any] = json.loads(self.penstock("cluster", "status", "-o", "json", *own, at=at).stdout or "{}")
        return view

    def partitions(self, at: str = "") -> list[dict[str, Any]]:
        """As view, for each partition."""
        view = self.view(at)
        return list(view.get("partitions") or [view])

    def begin(self) -> None:
        """Unless that has been done. Returns when all brokers are level."""

        def is_begun() -> bool:
            states = {view.get("data", {}).get("state") for view in self.partitions()}
            if "STATE_NOT_BEGUN" in states:
                return self.penstock("cluster", "begin").returncode == 0
            return states == {"STATE_FITS"}

        until("the cluster is bootstrapped", is_begun)
        self.await_well()

    def await_well(self, *names: str, partition: int = 0) -> str:
        """Until these, or all, lead or follow everywhere with as many copies as they can have. Gives one's leader."""
        names = names or tuple(self.brokers)

        def leader_of(view: dict[str, Any]) -> str | None:
            well = {
                broker["name"]
                for broker in view.get("brokers", [])
                if broker.get("role") in ("ROLE_LEADS", "ROLE_FOLLOWS") and broker.get("behind", "0s").startswith("0")
            }
            if "lead_time" not in view or not well >= set(names) or view["leader"] not in names:
                return None
            return str(view["leader"]) if view["copies"] >= min(len(names), view["wanted_copies"]) else None

        def leader() -> str | None:
            leaders = [leader_of(view) for view in self.partitions()]
            return leaders[partition] if all(leaders) else None

        return until(f"{', '.join(names)} lead or follow", leader)
