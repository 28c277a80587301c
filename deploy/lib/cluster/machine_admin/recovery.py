"""Prepares a new etcd cluster after the old one has lost its quorum permanently."""

import secrets
import shutil
from pathlib import Path

from local_cluster import ClusterError

from .context import Context
from .ports import API, ETCD_PEERS, is_open
from .programs import output


def restore_etcd(context: Context, snapshot: Path | None, moved: dict[str, str]) -> None:
    directory = context.directory
    if snapshot:
        # Only a restore verifies the snapshot's checksum.
        tool = "etcdutl" if shutil.which("etcdutl") else "etcdctl"
        output(tool, "snapshot", "restore", str(snapshot), "--data-dir", str(context.scratch / "trial"))
    if healthy := [name for name, error in context.etcd.errors().items() if not error]:
        raise ClusterError(f"etcd has a quorum ({', '.join(healthy)}); for a lost member, run: deploy/cluster replace")
    for name, address in moved.items():
        if (old_address := directory.address(name)) != address:
            if is_open(old_address, API) or is_open(old_address, ETCD_PEERS):
                raise ClusterError(f"{name} is still running at {old_address}; stop it first")
            directory.put_machine(name, address)
    generation = secrets.token_hex(8)
    for name in directory.machines:
        directory.reset_member(name, generation, "new")
        # A new token gives a new cluster id, which keeps members with the old data out.
        directory.set_etcd(name, INITIAL_CLUSTER_TOKEN=generation)
        if snapshot:
            directory.store(f"{name}/generation-{generation}.db", snapshot.read_bytes())
    directory.commit()
