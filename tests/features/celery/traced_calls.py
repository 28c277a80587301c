"""A worker with this module in `imports` writes its polls and start calls to the file `calls`.

The pause between the polls of a stream lasts until the test creates the file `resume`.
"""

import sys
from pathlib import Path

from penstock.celery import _keeper, _prefetch, _threads

from harness.waiting import until

_lease, _extend = _prefetch.Prefetcher.lease, _keeper.Keeper._extend


def trace(line):
    with open("calls", "a") as file:
        file.write(f"{line}\n")


def lease(self, http, request):
    if leases := _lease(self, http, request):
        trace(f"poll {len(leases)}")
    return leases


def extend(self, http, queue, leases):
    if http is self._start_http:
        trace(f"start {len(leases)}")
    _extend(self, http, queue, leases)


class Waker(_threads.Waker):
    def wait(self, timeout=None):
        if timeout is not _prefetch._STREAM_PAUSE:
            super().wait(timeout)
            return
        trace("pause")
        until(Path("resume").exists)
        Path("resume").unlink()


_prefetch.Prefetcher.lease, _keeper.Keeper._extend, _prefetch.Waker = lease, extend, Waker
# Threads then switch only when they block, so the consumer never sees a part of a poll's tasks.
sys.setswitchinterval(60)
