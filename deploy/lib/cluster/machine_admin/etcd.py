"""Reads and changes etcd's membership through etcdctl."""

import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from local_cluster import ClusterError

from .directory import MachineDirectory, peer_url
from .ports import ETCD_CLIENTS, is_open
from .programs import output, require


@dataclass(frozen=True)
class Member:
    id: str
    learner: bool
    started: bool
    error: str  # empty: it serves linearizable reads


class Etcd:
    def __init__(self, directory: MachineDirectory, identity: Path) -> None:
        require("etcdctl")
        self._path = directory.path
        self._identity = identity
        self._bundle = identity.with_name("bundle.pem")
        self._bundle.write_text(directory.bundle("cluster"))
        # A copy: etcd has the old addresses while a change of the directory is uncommitted.
        self._addresses = dict(directory.machines)

    def environment(self, name: str) -> dict[str, str]:
        return {
            "ETCDCTL_ENDPOINTS": f"https://{self._addresses[name]}:{ETCD_CLIENTS}",
            "ETCDCTL_CACERT": str(self._bundle),
            "ETCDCTL_CERT": str(self._identity),
            "ETCDCTL_KEY": str(self._identity),
            "NO_PROXY": ",".join(self._addresses.values()),
        }

    def errors(self) -> dict[str, str]:
        """Why each machine's member is unhealthy; empty if it is part of a quorum."""
        with ThreadPoolExecutor() as pool:
            return dict(zip(self._addresses, pool.map(self._error, self._addresses), strict=True))

    def members(self) -> dict[str, Member]:
        """By machine name. Requires a quorum."""
        errors = self.errors()
        if all(errors.values()):
            causes = "; ".join(f"{name}: {error}" for name, error in errors.items())
            raise ClusterError(
                f"etcd has no quorum, or is unreachable ({causes}). Start its members. "
                "For lost members or expired certificates, see docs/operations/cluster-machines.md"
            )
        healthy = next(name for name, error in errors.items() if not error)
        names = {peer_url(address): name for name, address in self._addresses.items()}
        members = {}
        for entry in json.loads(self._call(healthy, "member", "list", "-w", "json"))["members"]:
            if (name := names.get(entry["peerURLs"][0])) is None:
                raise ClusterError(
                    f"etcd has a member at {entry['peerURLs'][0]} that {self._path} lacks. Use the latest copy of "
                    f"that directory, or run: deploy/cluster etcdctl member remove {entry['ID']:x}"
                )
            members[name] = Member(f"{entry['ID']:x}", entry.get("isLearner", False), "name" in entry, errors[name])
        return members

    def check_quorum_without(self, name: str) -> None:
        voters = {other: member for other, member in self.members().items() if not member.learner}
        down = [other for other, member in voters.items() if other != name and member.error]
        if len(voters.keys() - {name, *down}) <= len(voters) // 2:
            cause = f"{', '.join(down)} is down" if down else f"it has only {len(voters)} voting members"
            raise ClusterError(f"etcd would lose its quorum without {name}: {cause}")

    # The following calls are idempotent. etcd rejects them for 5 s after a member has connected, so callers retry.

    def add_learner(self, name: str, address: str) -> None:
        self._addresses[name] = address
        if name not in (members := self.members()):
            self._change(members, name, "add", name, "--learner", "--peer-urls", peer_url(address))

    def remove(self, name: str) -> None:
        if name in (members := self.members()):
            self._change(members, name, "remove", members[name].id)

    def promote(self, name: str) -> None:
        """Raises ClusterError until the member votes and is healthy."""
        if name not in (members := self.members()):
            raise ClusterError(f"{name} is not a member of etcd; repeat the interrupted add, replace or remove")
        if members[name].learner and members[name].started:
            self._change(members, name, "promote", members[name].id)
        if members[name].error and (error := self._error(name)):
            raise ClusterError(
                f"the etcd member {name} is not ready ({error}). "
                f"If it has lost its data, run: deploy/cluster replace {name}"
            )

    def _change(self, members: dict[str, Member], name: str, *arguments: str) -> None:
        others = [other for other, member in members.items() if other != name and not member.error]
        if not others:
            raise ClusterError(f"no etcd member other than {name} is healthy")
        # With authentication, a promotion that a follower forwards to the leader times out.
        self._call(next(filter(self._is_leader, others), others[0]), "member", *arguments)

    def _is_leader(self, name: str) -> bool:
        status = json.loads(self._call(name, "endpoint", "status", "-w", "json"))[0]["Status"]
        return bool(status.get("leader") == status["header"]["member_id"])

    def _error(self, name: str) -> str:
        if not is_open(self._addresses[name], ETCD_CLIENTS):
            return f"cannot connect to {self._addresses[name]}:{ETCD_CLIENTS}"
        try:
            self._call(name, "get", "health")
            members = json.loads(self._call(name, "member", "list", "-w", "json"))["members"]
        except ClusterError as error:
            return str(error)
        if 2 * len(members) < len(self._addresses):
            return "it belongs to another etcd cluster; stop it"
        return ""

    def _call(self, name: str, *arguments: str) -> str:
        return output("etcdctl", *arguments, variables=self.environment(name))
