"""Renews certificates and rotates CAs in the directory."""

from collections.abc import Sequence

from local_cluster import ClusterError

from .certificates import expires_within, expiry, extend_ca, new_ca
from .context import Context
from .directory import CURRENT, NEXT, PREVIOUS, RETIRED, ROLES, MachineDirectory, ca_stem


def renew(directory: MachineDirectory, days: int, hosts: Sequence[str]) -> None:
    for role in ROLES:
        ca = directory.pair(ca_stem(role))
        if expires_within(ca.certificate, days):
            directory.write_pair(ca_stem(role), extend_ca(ca))
            print(
                f"Extending the {role} CA. Copies of its old certificate expire on {expiry(ca.certificate):%Y-%m-%d}."
            )
        _reissue(directory, role, days, hosts if role == "clients" else ())
    directory.write_bundles()
    directory.commit()


def rotate(context: Context, step: str, roles: Sequence[str], days: int) -> None:
    directory = context.directory
    due = [role for role in roles if _is_due(directory, role, step)]
    if due and step != "trust":
        for name in directory.machines:
            try:
                context.ports.check(name)
            except ClusterError as error:
                raise ClusterError(f"{error}; run deploy/cluster install first") from None
    for role in due:
        if step == "trust":
            directory.write_pair(ca_stem(role, NEXT), new_ca(role))
        elif step == "issue":
            directory.move_ca(role, CURRENT, PREVIOUS)
            directory.move_ca(role, NEXT, CURRENT)
            _reissue(directory, role, days)
        else:
            directory.move_ca(role, PREVIOUS, RETIRED)
    directory.write_bundles()
    directory.commit()


def _is_due(directory: MachineDirectory, role: str, step: str) -> bool:
    """False if the step was the last one done. Raises ClusterError if it is out of order."""
    if directory.has_ca(role, NEXT):
        done, due = "trust", "issue"
    elif directory.has_ca(role, PREVIOUS):
        done, due = "issue", "finish"
    else:
        done, due = "finish" if directory.has_ca(role, RETIRED) else "", "trust"
    if step not in (done, due):
        raise ClusterError(f"the next step for the {role} CA is: deploy/cluster rotate-ca {due}")
    return step == due


def _reissue(directory: MachineDirectory, role: str, days: int, hosts: Sequence[str] = ()) -> None:
    for name in directory.machines:
        directory.issue_machine(name, role, [*directory.hosts(name, role), *hosts], days)
    if role == "clients":
        directory.issue_client(days)
