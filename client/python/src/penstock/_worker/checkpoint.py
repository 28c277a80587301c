"""A saved checkpoint, with the follow-up tasks that precede it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from penstock._outcome import REPORT_OVERHEAD, Limits
from penstock.errors import InvalidArgument

_FOLLOW_UP_BYTES_MAX = 1 << 20
# The tag and the length of one follow-up task in a message.
_FRAMING = 4


@dataclass(frozen=True, slots=True)
class Checkpoint:
    data: bytes
    tasks: Sequence[bytes] = ()
    """The run's serialized follow-up tasks. The run may append more, so only the first `count` belong here."""
    count: int = 0
    task_bytes: int = 0

    @property
    def size(self) -> int:
        return len(self.data) + self.task_bytes + self.count * _FRAMING

    def check(self, limits: Limits) -> None:
        limits.check_checkpoint(self.data)
        excess = max(self.task_bytes - _FOLLOW_UP_BYTES_MAX, self.size + REPORT_OVERHEAD - limits.message)
        if excess > 0:
            raise InvalidArgument(
                f"checkpoint: the follow-up tasks before it must have at most {max(self.task_bytes - excess, 0):,} "
                f"bytes, got {self.task_bytes:,}; pass large data in files, or enqueue them after the last checkpoint",
                field="checkpoint",
            )

    def fill(self, message: Any) -> None:
        """`message` is a ProgressReport, an OutputWrite or a Delivery."""
        message.checkpoint = self.data
        for spec in self.tasks[: self.count]:
            message.follow_ups.add().MergeFromString(spec)


def is_repeat(spec: bytes, stored: Any) -> bool:
    """`stored` is a TaskSpec or None. Headers do not count, because each attempt has its own trace context."""
    if stored is None:
        return False
    return _identity(type(stored).FromString(spec)) == _identity(stored)


def _identity(task: Any) -> tuple[object, ...]:
    files = {file.name: file.sha256 for file in task.files}
    return task.queue, task.type, task.payload, task.key, task.group, task.unique_key.key, files
