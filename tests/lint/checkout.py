"""Asks git about the C++ files of a checkout."""

import re
import subprocess
from pathlib import Path

_GIT = ("git", "-c", "safe.directory=*")
# The compatibility probes are a frozen copy.
_CPP = ("*.cc", "*.h", ":!tests/compat/probes")
# A line comment, a run of string literals, or any other token.
_TOKEN = re.compile(rb"""//[^\n]*|(?:"(?:\\.|[^"\\\n])*"\s*)+|#include[^\n]*|\d[\w']*|'(?:\\.|[^'\\\n])+'|\w+|\S""")


def has_commit(root: Path, commit: str) -> bool:
    command = [*_GIT, "rev-parse", "--quiet", "--verify", f"{commit}^{{commit}}"]
    return subprocess.run(command, cwd=root, stdout=subprocess.DEVNULL).returncode == 0


def cpp_files(root: Path) -> set[str]:
    return _list(root, "ls-files", "--cached", "--others", "--exclude-standard")


def changed_cpp_files(root: Path, base: str) -> set[str]:
    """Those whose code differs from the commit `base`, whether committed or not. Rewording is no change of code."""
    untracked = _list(root, "ls-files", "--others", "--exclude-standard")
    edited = _list(root, "diff", "--name-only", "--relative", "--no-renames", base)
    return untracked | {name for name in edited if not _only_reworded(root, base, name)}


def _only_reworded(root: Path, base: str, name: str) -> bool:
    old = subprocess.run([*_GIT, "show", f"{base}:./{name}"], cwd=root, capture_output=True)
    return old.returncode == 0 and _code(old.stdout) == _code((root / name).read_bytes())


def _code(source: bytes) -> list[bytes]:
    """The tokens, without comments and the contents of strings."""
    tokens = [token for token in _TOKEN.findall(source) if not token.startswith(b"//") or b"NOLINT" in token]
    return [b'"' if token.startswith(b'"') else token for token in tokens]


def _list(root: Path, *arguments: str) -> set[str]:
    output = subprocess.check_output([*_GIT, *arguments, "-z", "--", *_CPP], cwd=root, text=True)
    return {name for name in output.split("\0") if (root / name).is_file()}
