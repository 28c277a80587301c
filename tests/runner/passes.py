"""Records which tests have passed on the current source tree, for --resume."""

import contextlib
import functools
import hashlib
import json
import os
import shutil
import stat
import subprocess
import time
from pathlib import Path

from processes import say
from requirements import unmet
from results import Result

# These change the depth of random tests.
DEPTH_VARIABLES = ("PENSTOCK_SEED", "PENSTOCK_FIRST_SEED", "PENSTOCK_POWER_", "PENSTOCK_FUZZ_")
RETENTION_SECONDS = 14 * 24 * 3600


class Passes:
    """One file per pass, in ~/.cache/penstock/passes/TREE_HASH/TEST_PRESET. All checkouts share them."""

    def __init__(self, root: Path, resume: bool, allowed_skips: set[str]) -> None:
        self._root, self._allowed_skips = root, allowed_skips
        self._recording = unmet(root, "checkout") is None
        self._writable = self._recording
        self._resume = resume and self._recording
        self._files = _list_files(root) if self._recording else []
        cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").resolve() / "penstock/passes"
        self._directory = cache / self._tree_hash()
        if resume and not self._recording:
            say("deploy/test: --resume needs a git checkout; starting over")
        elif resume and not os.path.exists(self._directory):
            say("deploy/test: no run is recorded for this source tree and these PENSTOCK_ variables; starting over")
        if self._recording:
            try:
                self._directory.mkdir(parents=True, exist_ok=True)
                self._directory.touch()
                _remove_unused(cache)
            except OSError as error:
                self._recording = self._resume = self._writable = False
                say(f"deploy/test: passes are not recorded for --resume ({error}); set XDG_CACHE_HOME to record them")

    def find(self, preset: str, test: str) -> Result | None:
        path = self._directory / preset / test
        return Result(**json.loads(path.read_text())) if self._resume and path.exists() else None

    def forget(self, preset: str, test: str) -> None:
        if self._writable:
            (self._directory / preset / test).unlink(missing_ok=True)

    def record(self, preset: str, test: str, result: Result) -> None:
        if not self._recording or result.status != "passed" or not self._allowed_skips.issuperset(result.skips):
            return
        if self._tree_hash() != self._directory.name:
            self._recording = False
            say("deploy/test: the source tree has changed during the run; later passes are not recorded for --resume")
            return
        temporary = self._directory / preset / f"{test}.{os.getpid()}.tmp"
        temporary.parent.mkdir(parents=True, exist_ok=True)
        with temporary.open("w") as file:
            json.dump(vars(result) | {"output": ""}, file)
            file.flush()
            os.fsync(file)
        temporary.replace(temporary.with_name(test))

    def _tree_hash(self) -> str:
        """Depends on the files' names, contents and execute bits, not on what is committed."""
        entries = sorted(item for item in os.environ.items() if item[0].startswith(DEPTH_VARIABLES))
        for name in self._files:
            path = f"{self._root}/{name}"
            try:
                status = os.lstat(path)
                entries.append((name, _digest(path, status.st_mode, (status.st_size, status.st_ctime_ns))))
            except (FileNotFoundError, NotADirectoryError):
                continue  # Deleted, but still in git's index.
        return hashlib.sha256(repr(entries).encode()).hexdigest()


def _remove_unused(cache: Path) -> None:
    for tree in cache.iterdir():
        with contextlib.suppress(FileNotFoundError):  # Another run is removing it too.
            if tree.stat().st_mtime < time.time() - RETENTION_SECONDS:
                shutil.rmtree(tree)


def _list_files(root: Path) -> list[str]:
    command = ["git", "-c", "safe.directory=*", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    return sorted(set(os.fsdecode(subprocess.check_output(command, cwd=root)).split("\0")[:-1]))


@functools.cache
def _digest(path: str, mode: int, version: tuple[int, int]) -> str:
    """`version` only keys the cache."""
    if not stat.S_ISREG(mode):
        return os.readlink(path) if stat.S_ISLNK(mode) else ""
    with open(path, "rb") as file:
        return f"{mode & stat.S_IXUSR} {hashlib.file_digest(file, 'sha256').hexdigest()}"
