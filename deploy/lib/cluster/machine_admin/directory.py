"""The layout of the directory that deploy/cluster configure writes."""

import re
from collections.abc import Iterable
from pathlib import Path

from local_cluster import ClusterError

from .certificates import LEAF_DAYS, KeyPair, hosts_of, issue
from .journal import JournaledDirectory

ROLES = ("cluster", "clients")
# Suffixes of a CA's files during a rotation. The current CA issues certificates; a retired CA is no longer trusted.
CURRENT, NEXT, PREVIOUS, RETIRED = "", ".next", ".previous", ".retired"
LEAVES = {"cluster": "cluster", "clients": "api"}
SETTINGS = ("broker.yaml", "etcd.env", "cluster.conf")
FILES = (*SETTINGS, "api.pem", "api.key", "cluster.pem", "cluster.key", "cluster-ca.pem", "clients-ca.pem", "install")
INSTALL = Path(__file__).with_name("install.sh")


def ca_stem(role: str, stage: str = CURRENT) -> str:
    return f"authorities/{role}-ca{stage}"


def peer_url(address: str) -> str:
    return f"https://{address}:2380"


def initial_cluster(machines: dict[str, str]) -> str:
    return ",".join(f"{name}={peer_url(address)}" for name, address in machines.items())


def etcd_list(machines: dict[str, str]) -> str:
    return "[" + ", ".join(f'"{address}:2379"' for address in machines.values()) + "]"


class MachineDirectory(JournaledDirectory):
    def __init__(self, path: Path) -> None:
        super().__init__(path)
        self.machines: dict[str, str] = {}  # addresses by name

    def load(self) -> None:
        for file in sorted(self.path.glob("*/etcd.env")):
            name = file.parent.name
            url = re.fullmatch(r"https://([\d.]+):2380", self.etcd_setting(name, "INITIAL_ADVERTISE_PEER_URLS"))
            if not url or self.etcd_setting(name, "NAME") != name:
                raise ClusterError(f"{file}: expected ETCD_NAME={name} and the peer URL https://ADDRESS:2380")
            self.machines[name] = url[1]
            self.write(f"{name}/install", INSTALL.read_text())
        if not self.machines:
            raise ClusterError(f"{self.path} has no machines; set --dir to the output of deploy/cluster configure")

    def address(self, name: str) -> str:
        if name not in self.machines:
            raise ClusterError(f"there is no machine {name}; {self.path} has {', '.join(self.machines)}")
        return self.machines[name]

    @property
    def endpoints(self) -> str:
        return ",".join(f"{address}:7420" for address in self.machines.values())

    def snapshots(self, name: str) -> list[Path]:
        return list((self.path / name).glob("generation-*.db"))

    # --- certificates ---

    def pair(self, stem: str) -> KeyPair:
        return KeyPair(self.read(f"{stem}.pem"), self.read(f"{stem}.key"))

    def write_pair(self, stem: str, pair: KeyPair) -> None:
        self.write(f"{stem}.pem", pair.certificate)
        self.write(f"{stem}.key", pair.key)

    def has_ca(self, role: str, stage: str) -> bool:
        return self.exists(f"{ca_stem(role, stage)}.pem")

    def move_ca(self, role: str, source: str, target: str) -> None:
        self.write_pair(ca_stem(role, target), self.pair(ca_stem(role, source)))
        for extension in ("pem", "key"):
            self.delete(f"{ca_stem(role, source)}.{extension}")

    def bundle(self, role: str) -> str:
        stages = [stage for stage in (CURRENT, NEXT, PREVIOUS) if self.has_ca(role, stage)]
        # Sorted, because a changed bundle makes install restart the services.
        return "".join(sorted(self.read(f"{ca_stem(role, stage)}.pem") for stage in stages))

    def write_bundles(self) -> None:
        self.write("client/ca.pem", self.bundle("clients"))
        for name in self.machines:
            for role in ROLES:
                self.write(f"{name}/{role}-ca.pem", self.bundle(role))

    def hosts(self, name: str, role: str) -> list[str]:
        return hosts_of(self.read(f"{name}/{LEAVES[role]}.pem"))

    def issue_machine(self, name: str, role: str, hosts: Iterable[str], days: int = LEAF_DAYS) -> None:
        self.write_pair(f"{name}/{LEAVES[role]}", issue(self.pair(ca_stem(role)), name, hosts, days))

    def issue_client(self, days: int = LEAF_DAYS) -> None:
        self.write_pair("client/client", issue(self.pair(ca_stem("clients")), "client", days=days))

    # --- settings; lines that the operator added or changed are kept ---

    def etcd_setting(self, name: str, key: str) -> str:
        values: list[str] = re.findall(rf"(?m)^ETCD_{key}=(.*)$", self.read(f"{name}/etcd.env"))
        if not values:
            raise ClusterError(f"{self.path / name}/etcd.env lacks ETCD_{key}")
        return values[-1].strip("\"' ")

    def set_etcd(self, name: str, **settings: str) -> None:
        lines = self.read(f"{name}/etcd.env").splitlines()
        for key, value in settings.items():
            prefix = f"ETCD_{key}="
            lines = [prefix + value if line.startswith(prefix) else line for line in lines]
            if prefix + value not in lines:
                lines.append(prefix + value)
        self.write(f"{name}/etcd.env", "\n".join(lines) + "\n")

    def reset_member(self, name: str, generation: str, state: str) -> None:
        """Gives etcd an unused data directory on the same disk, so that no command has to delete the old data."""
        base = re.sub(r"/generation-\w+$", "", self.etcd_setting(name, "DATA_DIR"))
        self.set_etcd(name, DATA_DIR=f"{base}/generation-{generation}", INITIAL_CLUSTER_STATE=state)
        for snapshot in self.snapshots(name):
            self.delete(f"{name}/{snapshot.name}")

    def put_machine(self, name: str, address: str) -> None:
        """Issues new keys. The settings come from the machine's predecessor, or else from the first machine."""
        for other, taken in self.machines.items():
            if other != name and taken == address:
                raise ClusterError(f"{address} is the address of machine {other}")
        model = name if name in self.machines else next(iter(self.machines))
        old_address = self.machines[model]
        for file in SETTINGS:
            text = self.read(f"{model}/{file}").replace(f"BROKER_NAME={model}", f"BROKER_NAME={name}")
            self.write(f"{name}/{file}", text.replace(f"{old_address}:", f"{address}:"))
        self.set_etcd(name, NAME=name)
        for role in ROLES:
            extra = [host for host in self.hosts(model, role) if host not in (model, old_address)]
            self.issue_machine(name, role, (address, name, *extra))
        self.write(f"{name}/install", INSTALL.read_text())
        self.delete(f"{name}/removed")
        self.machines[name] = address
        self.write_bundles()
        self._write_member_lists()

    def drop_machine(self, name: str) -> None:
        del self.machines[name]
        for file in FILES:
            self.delete(f"{name}/{file}")
        self.write(f"{name}/removed", "This machine was removed from the cluster.\n")
        self._write_member_lists()

    def _write_member_lists(self) -> None:
        for name in self.machines:
            self.set_etcd(name, INITIAL_CLUSTER=initial_cluster(self.machines))
            config = self.read(f"{name}/broker.yaml")
            found = re.search(r"(?m)^ +etcd: *(\[.*?\])", config)
            if not found:
                raise ClusterError(f"{self.path / name}/broker.yaml: write cluster.etcd on one line, as etcd: [...]")
            # A different order is no reason to restart a broker.
            if sorted(re.findall(r"([\d.]+):2379", found[1])) != sorted(self.machines.values()):
                self.write(f"{name}/broker.yaml", config.replace(found[1], etcd_list(self.machines)))
