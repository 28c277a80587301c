"""The files with which machines that have the packages of Penstock and of etcd become a cluster."""

import secrets
from collections.abc import Sequence
from pathlib import Path

from local_cluster import ClusterError
from machine_admin.certificates import KeyPair, issue, new_ca
from machine_admin.directory import INSTALL, ROLES, MachineDirectory, ca_stem, etcd_list, initial_cluster

DROP_IN = """[Service]
Environment=PENSTOCK_CLUSTER__BROKER_NAME={name}
# Clients and the other machines may connect. Replace "any" with their networks to block all others.
IPAddressAllow=any
"""


def make_certificate(stem: Path, name: str, authority: Path | None = None, hosts: tuple[str, ...] = ()) -> None:
    """Writes stem.pem and stem.key. Without an authority it makes one."""
    if authority is None:
        pair = new_ca(name)
    else:
        pair = issue(KeyPair(Path(f"{authority}.pem").read_text(), Path(f"{authority}.key").read_text()), name, hosts)
    Path(f"{stem}.pem").write_text(pair.certificate)
    Path(f"{stem}.key").touch(0o600)
    Path(f"{stem}.key").write_text(pair.key)


def broker_config(etcd: dict[str, str], files: str) -> str:
    return f"""# The same on all machines of the cluster. All options: /usr/share/penstock/broker.yaml
data_dir: /var/lib/penstock
grpc:
  address: 0.0.0.0:7420
tls:
  cert: {files}/api.pem
  key: {files}/api.key
  client_ca: {files}/clients-ca.pem
cluster:
  etcd: {etcd_list(etcd)}
  tls:
    ca: {files}/cluster-ca.pem
    cert: {files}/cluster.pem
    key: {files}/cluster.key
"""


def etcd_settings(name: str, etcd: dict[str, str], token: str, files: str) -> dict[str, str]:
    settings = {
        "NAME": name,
        "DATA_DIR": "/var/lib/etcd/penstock",
        "LISTEN_CLIENT_URLS": f"https://{etcd[name]}:2379",
        "ADVERTISE_CLIENT_URLS": f"https://{etcd[name]}:2379",
        "LISTEN_PEER_URLS": f"https://{etcd[name]}:2380",
        "INITIAL_ADVERTISE_PEER_URLS": f"https://{etcd[name]}:2380",
        "INITIAL_CLUSTER": initial_cluster(etcd),
        "INITIAL_CLUSTER_TOKEN": token,
        # A member that was cut off does not depose etcd's leader when it comes back.
        "PRE_VOTE": "true",
        # With authentication, newer versions do not let the brokers compact.
        "AUTO_COMPACTION_RETENTION": "5m",
    }
    for side in ("", "PEER_"):
        settings[f"{side}CERT_FILE"] = f"{files}/cluster.pem"
        settings[f"{side}KEY_FILE"] = f"{files}/cluster.key"
        settings[f"{side}TRUSTED_CA_FILE"] = f"{files}/cluster-ca.pem"
        settings[f"{side}CLIENT_CERT_AUTH"] = "true"
    return {f"ETCD_{key}": value for key, value in settings.items()}


def write_machines(
    folder: Path, machines: dict[str, str], etcd: dict[str, str], files: str = "", hosts: Sequence[str] = ()
) -> None:
    """A folder for each machine, one for clients, and one with the authorities.

    `etcd` has the address of each machine's member. `files` is where certificates are read, if not in /etc.
    `hosts` are additional names for the API certificates.
    """
    folder.mkdir(parents=True, exist_ok=True)
    with MachineDirectory(folder) as directory:
        if any(folder.iterdir()):
            raise ClusterError(f"{folder} is not empty; choose another directory so that no keys are overwritten")
        folder.chmod(0o700)
        directory.machines = machines
        for role in ROLES:
            directory.write_pair(ca_stem(role), new_ca(role))
        directory.write_bundles()
        directory.issue_client()
        token = secrets.token_hex(8)
        for name, address in machines.items():
            directory.issue_machine(name, "clients", (address, name, "localhost", "127.0.0.1", *hosts))
            directory.issue_machine(name, "cluster", (address, etcd[name], name))
            directory.write(f"{name}/broker.yaml", broker_config(etcd, files or "/etc/penstock"))
            settings = etcd_settings(name, etcd, token, files or "/etc/penstock-etcd")
            directory.write(f"{name}/etcd.env", "".join(f"{key}={value}\n" for key, value in settings.items()))
            directory.write(f"{name}/cluster.conf", DROP_IN.format(name=name))
            directory.write(f"{name}/install", INSTALL.read_text())
        directory.commit()
