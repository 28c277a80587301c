"""Runs a program under a hard memory limit, in a child of the test's own cgroup."""

import sys
import tempfile
from pathlib import Path
from typing import Self


def peak_bytes(pid: int) -> int:
    """The highest resident size of a running process."""
    return int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) << 10


class MemoryCap:
    """The kernel kills a command that starts with `prefix` and exceeds the limit. End it before leaving the block.

    Without a writable cgroup, `enforced` is false and `prefix` is empty. Tests must therefore check `peak_bytes` too.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._group: Path | None = None
        self.enforced = False
        self.prefix: tuple[str, ...] = ()

    def __enter__(self) -> Self:
        try:
            self._create()
        except OSError as error:
            print(f"no memory cap is enforced, so only the peak resident size is checked: {error}", file=sys.stderr)
        return self

    def __exit__(self, *_: object) -> None:
        if self._group is not None:
            self._group.rmdir()

    def _create(self) -> None:
        own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
        if "memory" in own:
            parent, limit_file = f"/sys/fs/cgroup/memory{own['memory']}", "memory.limit_in_bytes"
        else:
            parent, limit_file = f"/sys/fs/cgroup{own.get('', '')}", "memory.max"
        self._group = Path(tempfile.mkdtemp(prefix="penstock_test_", dir=parent))
        with (self._group / limit_file).open("r+") as file:  # missing unless the controller is delegated
            file.write(str(self._limit))
        self.prefix = ("sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"', str(self._group))
        self.enforced = True
