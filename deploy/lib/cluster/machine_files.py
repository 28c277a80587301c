"""The files with which machines that have the packages of Penstock and of etcd become a cluster."""

import ipaddress
import secrets
import shutil
import subprocess
from pathlib import Path

from local_cluster import ClusterError

DAYS = "1825"
NEW_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")

INSTALL = """#!/bin/sh
# As root, on the machine that this folder is for. The files that it replaces are kept, with .~1~ after their names.
set -eu
cd "$(dirname "$0")"
install -m 644 api.pem clients-ca.pem cluster.pem cluster-ca.pem /etc/penstock
install -m 640 -g penstock api.key cluster.key /etc/penstock
install -m 644 --backup=numbered broker.yaml /etc/penstock/broker.yaml
install -m 644 -D cluster.conf /etc/systemd/system/penstock-broker.service.d/cluster.conf
install -m 644 -D -t /etc/penstock-etcd cluster.pem cluster-ca.pem
install -m 640 -g etcd cluster.key /etc/penstock-etcd
install -m 644 --backup=numbered etcd.env /etc/default/etcd
systemctl daemon-reload
# etcd is ready only when a second member runs.
systemctl restart --no-block etcd
systemctl restart penstock-broker
"""

DROP_IN = """[Service]
Environment=PENSTOCK_CLUSTER__BROKER_NAME={name}
# Clients and the other machines may connect. Name their networks instead of "any" to keep all others out.
IPAddressAllow=any
"""


def openssl(*arguments: str | Path) -> None:
    if shutil.which("openssl") is None:
        raise ClusterError("openssl is not installed: apt-get install openssl")
    ran = subprocess.run(["openssl", *arguments], capture_output=True, text=True)
    if ran.returncode != 0:
        raise ClusterError(f"openssl has failed: {ran.stderr}")


def make_certificate(stem: Path, name: str, authority: Path | None = None, hosts: tuple[str, ...] = ()) -> None:
    """Writes stem.pem and stem.key. Without an authority it makes one."""
    arguments: list[str | Path] = ["-keyout", f"{stem}.key", "-out", f"{stem}.pem", "-subj", f"/CN={name}"]
    if authority is not None:
        arguments += ["-CA", f"{authority}.pem", "-CAkey", f"{authority}.key", "-addext", "basicConstraints=CA:FALSE"]
        arguments += ["-addext", "extendedKeyUsage=serverAuth,clientAuth"]
    if hosts:
        names = [f"IP:{host}" if is_address(host) else f"DNS:{host}" for host in hosts]
        arguments += ["-addext", f"subjectAltName={','.join(names)}"]
    openssl("req", "-x509", *NEW_KEY, "-days", DAYS, *arguments)


def is_address(text: str) -> bool:
    try:
        ipaddress.IPv4Address(text)
    except ValueError:
        return False
    return True


def broker_config(etcd: dict[str, str], files: str) -> str:
    members = ", ".join(f'"{address}:2379"' for address in etcd.values())
    return f"""# The same on all machines of the cluster. All options: /usr/share/penstock/broker.yaml
data_dir: /var/lib/penstock
grpc:
  address: 0.0.0.0:7420
tls:
  cert: {files}/api.pem
  key: {files}/api.key
  client_ca: {files}/clients-ca.pem
cluster:
  etcd: [{members}]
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
        "INITIAL_CLUSTER": ",".join(f"{member}=https://{address}:2380" for member, address in etcd.items()),
        "INITIAL_CLUSTER_TOKEN": token,
        # A member that was cut off does not depose etcd's leader when it comes back.
        "PRE_VOTE": "true",
    }
    for side in ("", "PEER_"):
        settings[f"{side}CERT_FILE"] = f"{files}/cluster.pem"
        settings[f"{side}KEY_FILE"] = f"{files}/cluster.key"
        settings[f"{side}TRUSTED_CA_FILE"] = f"{files}/cluster-ca.pem"
        settings[f"{side}CLIENT_CERT_AUTH"] = "true"
    return {f"ETCD_{key}": value for key, value in settings.items()}


def write_machines(folder: Path, machines: dict[str, str], etcd: dict[str, str], files: str = "") -> None:
    """A folder for each machine, one for clients, and one with the authorities.

    `etcd` has the address of each machine's member. `files` is where certificates are read, if not in /etc.
    """
    if folder.exists() and any(folder.iterdir()):
        raise ClusterError(f"{folder} is not empty, and no key is overwritten: name another folder")
    folder.mkdir(parents=True, exist_ok=True)
    folder.chmod(0o700)
    for part in ("authorities", "client", *machines):
        (folder / part).mkdir()
    cluster, clients = folder / "authorities/cluster-ca", folder / "authorities/clients-ca"
    make_certificate(cluster, "Penstock cluster")
    make_certificate(clients, "Penstock clients")
    make_certificate(folder / "client/client", "client", clients)
    shutil.copy(f"{clients}.pem", folder / "client/ca.pem")
    token = secrets.token_hex(8)
    for name, address in machines.items():
        own = folder / name
        make_certificate(own / "api", name, clients, (address, name, "localhost", "127.0.0.1"))
        make_certificate(own / "cluster", name, cluster, (address, etcd[name], name))
        for authority in (cluster, clients):
            shutil.copy(f"{authority}.pem", own)
        (own / "broker.yaml").write_text(broker_config(etcd, files or "/etc/penstock"))
        settings = etcd_settings(name, etcd, token, files or "/etc/penstock-etcd")
        (own / "etcd.env").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        (own / "cluster.conf").write_text(DROP_IN.format(name=name))
        (own / "install").write_text(INSTALL)
        (own / "install").chmod(0o755)
