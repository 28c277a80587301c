"""Checks what tests name after REQUIRES: a program, `node>=N` or `go>=N`, a file's absolute path, or a condition."""

import functools
import os
import re
import shutil
import subprocess
from pathlib import Path

VERSION_COMMANDS = {"go": ["go", "env", "GOVERSION"], "node": ["node", "--version"]}

# Without setarch, which containers may forbid, a start fails at random on some kernels.
_TSAN_STARTS = """start="env LD_PRELOAD=$(g++ -print-file-name=libtsan.so) true"
setarch -R $start || for attempt in $(seq 20); do $start; done"""

# A command that succeeds if the condition holds, and the reason for the skip otherwise.
CONDITIONS = {
    "checkout": (
        ["git", "-c", "safe.directory=*", "ls-files", "--error-unmatch", "CMakeLists.txt"],
        "needs git and a git checkout",
    ),
    "gcc-tsan": (
        ["sh", "-ec", _TSAN_STARTS],
        "ThreadSanitizer cannot start; allow setarch -R, or set the sysctl vm.mmap_rnd_bits to 28",
    ),
    "postgresql": (["sh", "-c", "ls /usr/lib/postgresql/*/bin/initdb"], "needs postgresql"),
    "python-grpc": (
        ["/usr/bin/python3", "-c", "import google.protobuf, grpc, grpc_tools, h2, yaml"],
        "needs python3-grpcio, python3-grpc-tools, python3-h2, python3-protobuf and python3-yaml",
    ),
    "python-jwt": (
        ["/usr/bin/python3", "-c", "import cryptography, jwt"],
        "needs python3-cryptography and python3-jwt",
    ),
    "python-venv": (
        ["python3", "-c", "import ensurepip, sys; sys.exit(sys.version_info < (3, 15))"],
        "needs Python 3.15 or newer with venv",
    ),
    "root": (["sh", "-c", '[ "$(id -u)" = 0 ]'], "needs root"),
}


@functools.cache
def unmet(root: Path, requirement: str) -> str | None:
    """Why this machine does not meet the requirement; None if it does."""
    if requirement in CONDITIONS:
        command, reason = CONDITIONS[requirement]
        return reason if _output(command, root) is None else None
    if requirement.startswith("/"):
        return None if Path(requirement).exists() else f"needs {os.path.normpath(requirement)}"
    program, _, oldest = requirement.partition(">=")
    if not oldest:
        return None if shutil.which(program) or shutil.which(program, path="/usr/sbin") else f"needs {program}"
    version = _output(VERSION_COMMANDS[program], root) or "none"
    return None if _numbers(version) >= _numbers(oldest) else f"needs {program} {oldest} or newer; found {version}"


def _output(command: list[str], directory: Path) -> str | None:
    if not shutil.which(command[0]):
        return None
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True)
    return done.stdout.strip() if done.returncode == 0 else None


def _numbers(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)]
