"""Adds, replaces and removes machines. Each step is derived from the current state, so commands are safe to repeat."""

import secrets

from local_cluster import ClusterError

from .context import Context
from .etcd import Etcd
from .ports import API, ETCD_PEERS, is_open

STOP = "systemctl disable --now penstock-broker etcd"


def add(context: Context, name: str, address: str) -> None:
    known = context.directory.machines.get(name)
    if known not in (None, address):
        raise ClusterError(f"{name} exists at {known}; to move it, run: deploy/cluster replace {name}={address}")
    if not known or name not in context.retry(context.etcd.members):
        _join(context, name, address)


def replace(context: Context, name: str, new_address: str) -> None:
    old_address = context.directory.address(name)
    address = new_address or old_address
    broker_runs = is_open(old_address, API)
    if is_open(old_address, ETCD_PEERS) or (broker_runs and address != old_address):
        raise ClusterError(
            f"{name} is still running at {old_address}. If that is the new machine, continue with deploy/cluster "
            f"install. Otherwise run there: {STOP}"
        )
    brokers = context.brokers
    member = context.retry(context.etcd.members).get(name)
    if member and member.learner and not member.started and address == old_address:
        return
    context.retry(lambda: brokers.check_copies_without(name, needed=1))
    _join(context, name, address)


def remove(context: Context, name: str) -> None:
    directory = context.directory
    if name not in directory.machines and directory.exists(f"{name}/removed"):
        return
    address = directory.address(name)
    if len(directory.machines) <= 3:
        raise ClusterError(f"a cluster needs three machines to survive a failure; add one first, or replace {name}")
    etcd, brokers = context.etcd, context.brokers
    directory.drop_machine(name)

    def check() -> None:
        etcd.check_quorum_without(name)
        brokers.check_copies_without(name)

    context.retry(check)
    if is_open(address, API) or is_open(address, ETCD_PEERS):
        context.run_remote(name, address, STOP)
        context.retry(check)
    context.retry(lambda: etcd.remove(name))
    context.retry(lambda: brokers.forget(name))
    directory.commit()


def _join(context: Context, name: str, address: str) -> None:
    """The directory is committed between the two changes of etcd, so it always has the addresses of all members."""
    directory, etcd = context.directory, context.etcd
    directory.put_machine(name, address)
    directory.reset_member(name, secrets.token_hex(8), "existing")
    context.retry(lambda: _check_healthy(etcd, [other for other in directory.machines if other != name]))
    context.retry(lambda: etcd.remove(name))
    directory.commit()
    # A learner does not count towards the quorum, so a machine that never starts does no harm.
    context.retry(lambda: etcd.add_learner(name, address))


def _check_healthy(etcd: Etcd, names: list[str]) -> None:
    members = etcd.members()
    for name in names:
        if name not in members or members[name].learner:
            raise ClusterError(f"{name} has not joined etcd; finish adding or replacing it, or remove it first")
        if error := members[name].error:
            raise ClusterError(
                f"etcd accepts no new member while {name} is down ({error}); start, replace or remove it"
            )
