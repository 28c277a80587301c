"""Finds pending updates of bundled packages in apt's package lists, without using the network."""

import re
import time
from pathlib import Path

from .tools import run

MAX_LIST_AGE_DAYS = 14


def update_warnings(root: Path, packages: list[str]) -> list[str]:
    """Checks packages, given as NAME:ARCHITECTURE, of the Debian system in `root`."""
    system = "on this machine" if root == Path("/") else f"in {root}"
    warnings = []
    lists = (root / "var/lib/apt/lists").glob("*-security_*Packages*")
    if not any(time.time() - file.stat().st_mtime < MAX_LIST_AGE_DAYS * 86_400 for file in lists):
        warnings.append(
            f"apt's list of security updates is missing or over {MAX_LIST_AGE_DAYS} days old, so bundled packages may "
            f"lack fixes. Enable the security repository and run apt-get update {system}, then package again."
        )
    if pending := _pending_updates(root, packages):
        warnings.append(
            f"these bundled packages have pending updates. Run apt-get upgrade {system}, then package again."
            + "".join(f"\n  {line}" for line in pending)
        )
    return warnings


def _pending_updates(root: Path, packages: list[str]) -> list[str]:
    options = [f"Dir={root}", f"Dir::State::status={root / 'var/lib/dpkg/status'}"]
    options += ["Dir::Cache::pkgcache=", "Dir::Cache::srcpkgcache="]
    architectures = {package.partition(":")[2] for package in packages} - {"all"}
    options += [f"APT::Architecture={architecture}" for architecture in architectures]
    policy = run("apt-cache", *(f"--option={option}" for option in options), "policy", *packages)
    # The version table starts with the newest version, and marks the installed one with asterisks.
    entry = r"^(\S+):\n  Installed: (\S+)\n  Candidate: (\S+)\n((?: .*\n)*?) \*\*\* "
    pending = []
    for name, installed, candidate, newer_versions in re.findall(entry, policy, re.MULTILINE):
        if "-security/" in newer_versions:
            pending.append(f"{name} {installed} (security update)")
        elif candidate != installed:
            # Point releases also fix vulnerabilities, but apt does not say which updates do.
            pending.append(f"{name} {installed}")
    return pending
