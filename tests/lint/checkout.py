"""Asks git about the C++ files of a checkout."""

import subprocess
from pathlib import Path

_GIT = ("git", "-c", "safe.directory=*")


def has_commit(root: Path, commit: str) -> bool:
    command = [*_GIT, "rev-parse", "--quiet", "--verify", f"{commit}^{{commit}}"]
    return subprocess.run(command, cwd=root, stdout=subprocess.DEVNULL).returncode == 0


def cpp_files(root: Path) -> set[str]:
    return _list(root, "ls-files", "--cached", "--others", "--exclude-standard")


def changed_cpp_files(root: Path, base: str) -> set[str]:
    """Those that differ from the commit `base`, whether committed or not."""
    untracked = _list(root, "ls-files", "--others", "--exclude-standard")
    return untracked | _list(root, "diff", "--name-only", "--relative", "--no-renames", base)


def _list(root: Path, *arguments: str) -> set[str]:
    output = subprocess.check_output([*_GIT, *arguments, "-z", "--", "*.cc", "*.h"], cwd=root, text=True)
    return {name for name in output.split("\0") if (root / name).is_file()}
