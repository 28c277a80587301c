"""Runs external programs."""

import os
import shutil
import subprocess
from pathlib import Path

from local_cluster import ClusterError

PACKAGES = {"openssl": "openssl", "etcdctl": "etcd-client", "ssh": "openssh-client"}


def require(program: str) -> None:
    if shutil.which(program) is None:
        advice = f": apt-get install {PACKAGES[program]}" if program in PACKAGES else ""
        raise ClusterError(f"{program} is not installed{advice}")


def output(
    program: str, *arguments: str, stdin: str = "", cwd: Path | None = None, variables: dict[str, str] | None = None
) -> str:
    """Returns standard output, or raises ClusterError with the program's message."""
    require(program)
    result = subprocess.run(
        [program, *arguments], input=stdin, cwd=cwd, env=os.environ | (variables or {}), capture_output=True, text=True
    )
    if result.returncode != 0:
        # etcdctl repeats its errors as JSON log lines.
        message = " ".join(line for line in result.stderr.splitlines() if not line.startswith("{"))
        raise ClusterError(f"{program} {arguments[0]} failed: {message or result.stderr}")
    return result.stdout
