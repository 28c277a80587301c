"""Asks the brokers, through the penstock CLI, which of them have all commits."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from local_cluster import ClusterError

from .directory import MachineDirectory
from .ports import API, is_open

View = dict[str, Any]
EXIT_NOT_FOUND = 3


class Brokers:
    def __init__(self, directory: MachineDirectory, cli: Path) -> None:
        self._addresses = dict(directory.machines)
        client = directory.path / "client"
        self._command = [str(cli), "--tls-ca", f"{client}/ca.pem"]
        self._command += ["--tls-cert", f"{client}/client.pem", "--tls-key", f"{client}/client.key"]

    def check_in_sync(self, name: str) -> None:
        if not self._is_in_sync(name, partitions := self._leader_views()):
            raise ClusterError(f"broker {name} is not in sync{_problems(partitions)}")

    def check_copies_without(self, name: str, needed: int | None = None) -> None:
        """Requires that this many other brokers have every commit; by default as many as cluster.copies."""
        try:
            partitions = self._leader_views()
        except ClusterError as error:
            raise ClusterError(f"{name} may have the only copy of some commits: {error}") from None
        needed = needed or max(view["wanted_copies"] for view in partitions)
        others = [other for other in self._addresses if other != name and self._is_in_sync(other, partitions)]
        if len(others) < needed:
            raise ClusterError(
                f"too few brokers are in sync without {name}: {len(others)} of {needed}{_problems(partitions)}"
            )

    def forget(self, name: str) -> None:
        result = self._run([other for other in self._addresses if other != name], "forget", name)
        if result.returncode not in (0, EXIT_NOT_FOUND):
            raise ClusterError(result.stderr.strip())
        if any(broker["name"] == name for view in self._leader_views() for broker in view["brokers"]):
            raise ClusterError(f"a partition still lists broker {name}")

    def _is_in_sync(self, name: str, partitions: list[View]) -> bool:
        def is_active(broker: View) -> bool:
            return broker["role"] in ("ROLE_LEADS", "ROLE_FOLLOWS") and not broker.get("corrupt")

        listed = all(any(one["name"] == name and is_active(one) for one in view["brokers"]) for view in partitions)
        if not listed or not is_open(self._addresses[name], API):
            return False
        # A leader reports no lag for a follower that has confirmed nothing yet, so ask the follower too.
        return all(
            int(own.get("data", {}).get("last_sequence", -1)) >= int(leader["commit_sequence"])
            for own, leader in zip(self._views([name], "--own-view"), partitions, strict=False)
        )

    def _leader_views(self) -> list[View]:
        partitions = self._views(list(self._addresses))
        for number, view in enumerate(partitions):
            if not view.get("lead_time"):
                raise ClusterError(f"partition {number} has no leader{_problems([view])}")
        return partitions

    def _views(self, names: list[str], *options: str) -> list[View]:
        result = self._run(names, "status", "-o", "json", *options)
        view = json.loads(result.stdout or "{}")
        if "brokers" not in view:
            raise ClusterError(f"penstock cluster status failed: {result.stderr.strip()}")
        return list(view.get("partitions") or [view])

    def _run(self, names: list[str], *arguments: str) -> subprocess.CompletedProcess[str]:
        endpoints = ",".join(f"{self._addresses[name]}:{API}" for name in names)
        return subprocess.run(
            [*self._command, "--endpoint", endpoints, "cluster", *arguments],
            env=os.environ | {"no_grpc_proxy": ",".join(self._addresses.values())},
            capture_output=True,
            text=True,
        )


def _problems(partitions: list[View]) -> str:
    return "".join(dict.fromkeys(f"; {problem}" for view in partitions for problem in view["problems"]))
