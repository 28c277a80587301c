"""Installs the directory on the machines, and verifies the result."""

import base64
import io
import tarfile

from local_cluster import ClusterError

from .certificates import expiry
from .context import Context
from .directory import FILES, LEAVES, ROLES, ca_stem
from .ports import API, is_open

EXIT_NEEDS_RESTART = 75


def install(context: Context, names: list[str], force: bool, overwrite: bool) -> None:
    context.directory.commit()  # updates the install scripts
    options = ["--overwrite"] if overwrite else []
    if force:
        for name in names:
            _push(context, name, options)
            print(f"{name}: installed", flush=True)
        return
    members = context.retry(context.etcd.members)
    if missing := [name for name in names if name not in members]:
        raise ClusterError(f"{missing[0]} is not a member of etcd; repeat the interrupted add, replace or remove")

    def is_up(name: str) -> bool:
        return not members[name].error and is_open(context.directory.address(name), API)

    # Machines that are down come first, because no other machine may restart without them.
    for name in sorted(names, key=is_up):
        _install_one(context, name, options + (["--expect-etcd-data"] if members[name].started else []))


def verify(context: Context, name: str) -> None:
    directory, etcd, brokers = context.directory, context.etcd, context.brokers
    context.retry(lambda: etcd.promote(name))
    for snapshot in directory.snapshots(name):
        snapshot.unlink()  # restoring it again would roll back a single member
    context.retry(lambda: context.ports.check(name))
    context.retry(lambda: brokers.check_in_sync(name))
    stems = [stem for role in ROLES for stem in (ca_stem(role), f"{name}/{LEAVES[role]}")]
    expires = min(expiry(directory.read(f"{stem}.pem")) for stem in stems)
    print(f"{name}: etcd is healthy, the broker is in sync, certificates expire on {expires:%Y-%m-%d}", flush=True)


def _install_one(context: Context, name: str, options: list[str]) -> None:
    etcd, brokers = context.etcd, context.brokers

    def check() -> None:
        etcd.check_quorum_without(name)
        brokers.check_copies_without(name)

    if _push(context, name, [*options, "--no-restart"]) == EXIT_NEEDS_RESTART:
        context.retry(check)
        print(f"{name}: restarting", flush=True)
        _push(context, name, options)
    verify(context, name)


def _push(context: Context, name: str, options: list[str]) -> int:
    directory = context.directory
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz", dereference=True) as archive:
        for file in [directory.path / name / file for file in FILES] + directory.snapshots(name):
            archive.add(file, file.name)
    script = f"""files=$(mktemp -d)
trap 'rm -rf "$files"' EXIT
trap 'exit 1' HUP INT PIPE TERM
base64 -d <<END_OF_FILES | tar -xzmo -C "$files"
{base64.encodebytes(buffer.getvalue()).decode()}END_OF_FILES
sh "$files/install" {" ".join(options)}"""
    tolerate = EXIT_NEEDS_RESTART if "--no-restart" in options else 0
    return context.run_remote(name, directory.address(name), script, tolerate)
