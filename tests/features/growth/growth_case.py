"""Counts the bytes that a broker reads and writes for an operation."""

import random
import signal
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness.broker import b64
from harness.messages import Json, lease_of
from harness.task_case import TaskCase

KB = 1_000
MB = 1_000_000


class GrowthCase(TaskCase):
    def setUp(self) -> None:
        self.random = random.Random(1)
        self.on_disk()

    def noise(self, size: int) -> str:
        return b64(self.random.randbytes(size))

    def fill(self, tasks: Iterable[Json], batch: int = 500) -> list[str]:
        specs = [{"queue": "q", "type": "t", "contentType": "application/octet-stream", **task} for task in tasks]
        batches = [specs[first : first + batch] for first in range(0, len(specs), batch)]
        return [one["taskId"] for some in batches for one in self.call("EnqueueMany", tasks=some)["results"]]

    def work(self, count: int, outcome: Callable[[Json], Json], queue: str = "q", batch: int = 500) -> list[Json]:
        """Returns the deliveries."""
        done: list[Json] = []
        while len(done) < count:
            tasks = self.call("Lease", queues=[queue], maxTasks=min(batch, count - len(done)), wait="50s")["deliveries"]
            outcomes = [lease_of(task) | outcome(task) for task in tasks]
            self.assertEqual(self.call("Finish", queue=queue, outcomes=outcomes), {})
            done += tasks
        return done

    def empty_caches(self) -> None:
        """The restart also moves the memtables to files."""
        self.b.stop(signal.SIGTERM)
        self.b.start()

    def pages(self, method: str, **request: Any) -> Iterator[Json]:
        page = self.call(method, **request)
        yield page
        while token := page.get("nextPageToken"):
            page = self.call(method, pageToken=token, **request)
            yield page

    def listed(self, method: str, **conditions: Any) -> list[Json]:
        return [task for page in self.pages(method, filter=conditions, pageSize=30) for task in page.get("tasks", [])]

    def _io(self, counter: str) -> int:
        """Without RocksDB's background threads, whose work depends on timing."""
        total = 0
        for thread in Path(f"/proc/{self.b.process.pid}/task").iterdir():
            try:
                if not (thread / "comm").read_text().startswith("rocksdb"):
                    total += int(dict(line.split(": ") for line in (thread / "io").read_text().splitlines())[counter])
            except (FileNotFoundError, ProcessLookupError):
                continue  # gRPC has ended an idle thread
        return total

    @contextmanager
    def at_most(self, counter: str, limit: int) -> Iterator[None]:
        """`counter` is rchar or wchar."""
        before = self._io(counter)
        yield
        self.assertLess(self._io(counter) - before, limit)
