"""Combines consecutive spool files in one call, in which each keeps its request id."""

from __future__ import annotations

import bisect

from penstock._spool.directory import Directory, size_of
from penstock.errors import DataLoss

_BYTES_MAX = 1 << 20
_FOLLOWING_TAG = 3 << 3 | 2  # EnqueueManyRequest.following


class Batch:
    def __init__(self, directory: Directory, names: list[str]) -> None:
        """Reads a prefix of `names`. Raises only the errors of the first file."""
        body, tasks = directory.read(names[0])
        request = bytearray(body)
        self._task_totals = [tasks]
        for name in names[1:]:
            if len(request) + size_of(name) > _BYTES_MAX:
                break
            try:
                body, tasks = directory.read(name)
            except OSError, DataLoss:  # reported when this file starts a batch
                break
            if tasks == 0:  # invalid, which the number of results would not show
                break
            _append_following(request, body)
            self._task_totals.append(self._task_totals[-1] + tasks)
        self.request = bytes(request)

    def __len__(self) -> int:
        return len(self._task_totals)

    def accepted(self, results: int) -> int:
        """The number of files that a successful call has delivered."""
        return bisect.bisect_right(self._task_totals, results, lo=1)


def _append_following(request: bytearray, body: bytes) -> None:
    request.append(_FOLLOWING_TAG)
    size = len(body)
    while size >= 0x80:
        request.append(size & 0x7F | 0x80)
        size >>= 7
    request.append(size)
    request.extend(body)
