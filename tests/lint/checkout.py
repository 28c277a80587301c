"""Asks git about the C++ files of a checkout."""

import re
import subprocess
from pathlib import Path

_GIT = ("git", "-c", "safe.directory=*")
# The compatibility probes are frozen.
_CPP = ("*.cc", "*.h", ":!tests/compat/probes")
# A line comment, a run of string literals, or any other token.
_TOKEN = re.compile(rb"""//[^\n]*|(?:"(?:\\.|[^"\\\n])*"\s*)+|\d[\w']*|'(?:\\.|[^'\\\n])+'|\w+|\S""")
_INCLUDE_OR_GUARD = re.compile(rb"^#include[^\n]*|^#ifndef (\w+_H_?)\n#define \1$", re.M)


def has_commit(root: Path, commit: str) -> bool:
    command = [*_GIT, "rev-parse", "--quiet", "--verify", f"{commit}^{{commit}}"]
    return subprocess.run(command, cwd=root, stdout=subprocess.DEVNULL).returncode == 0


def cpp_files(root: Path) -> set[str]:
    names = _list(root, "ls-files", "--cached", "--others", "--exclude-standard")
    return {name for name in names if (root / name).is_file()}


def changed_cpp_files(root: Path, base: str) -> set[str]:
    """Those whose code differs from the commit `base`, whether committed or not. A moved file is unchanged."""
    diff = ("diff", "--name-only", "--relative", "--no-renames", base)
    added = _list(root, "ls-files", "--others", "--exclude-standard") | _list(root, *diff, "--diff-filter=A")
    edited = _list(root, *diff, "--diff-filter=ad")
    deleted = _list(root, *diff, "--diff-filter=D")

    def old(name: str) -> tuple[str, bytes]:
        return Path(name).suffix, _code(subprocess.check_output([*_GIT, "show", f"{base}:./{name}"], cwd=root))

    def new(name: str) -> tuple[str, bytes]:
        return Path(name).suffix, _code((root / name).read_bytes())

    moved = set(map(old, deleted))
    changed = added | {name for name in edited if new(name) != old(name)}
    return {name for name in changed if (root / name).is_file() and new(name) not in moved}


def _code(source: bytes) -> bytes:
    """The tokens, without includes, the include guard, comments and the contents of strings."""
    tokens = _TOKEN.findall(_INCLUDE_OR_GUARD.sub(b"", source))
    kept = (token for token in tokens if not token.startswith(b"//") or b"NOLINT" in token)
    return b"\n".join(b'"' if token.startswith(b'"') else token for token in kept)


def _list(root: Path, *arguments: str) -> set[str]:
    output = subprocess.check_output([*_GIT, *arguments, "-z", "--", *_CPP], cwd=root, text=True)
    return set(output.split("\0")[:-1])
