"""Changes several files of a directory atomically."""

import fcntl
import json
import os
from pathlib import Path
from typing import Self

from local_cluster import ClusterError

JOURNAL = ".journal"
PARTIAL = ".partial"


class JournaledDirectory:
    """Changes stay in memory until commit. Entering locks the directory and completes an interrupted commit."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._changes: dict[str, str | None] = {}

    def __enter__(self) -> Self:
        self._lock = os.open(self.path, os.O_DIRECTORY)
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(self._lock)
            raise ClusterError(f"another deploy/cluster command is using {self.path}") from None
        (self.path / PARTIAL).unlink(missing_ok=True)
        if (self.path / JOURNAL).exists():
            self._replay()
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self._lock)

    def exists(self, name: str) -> bool:
        return self._changes[name] is not None if name in self._changes else (self.path / name).exists()

    def read(self, name: str) -> str:
        if not self.exists(name):
            raise ClusterError(f"{self.path / name} is missing")
        changed = self._changes.get(name)
        return (self.path / name).read_text() if changed is None else changed

    def write(self, name: str, text: str) -> None:
        self._changes[name] = text

    def delete(self, name: str) -> None:
        self._changes[name] = None

    def commit(self) -> None:
        self.store(JOURNAL, json.dumps(self._changes).encode())
        self._replay()
        self._changes.clear()

    def store(self, name: str, content: bytes) -> None:
        """Replaces a single file immediately."""
        target = self.path / name
        target.parent.mkdir(exist_ok=True)
        secret = name.endswith((".key", ".db", JOURNAL))
        mode = 0o600 if secret else 0o755 if content.startswith(b"#!") else 0o644
        with open(os.open(self.path / PARTIAL, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        (self.path / PARTIAL).replace(target)
        os.fsync(self._lock)

    def _replay(self) -> None:
        for name, text in json.loads((self.path / JOURNAL).read_text()).items():
            if text is None:
                (self.path / name).unlink(missing_ok=True)
            else:
                self.store(name, text.encode())
        (self.path / JOURNAL).unlink()
