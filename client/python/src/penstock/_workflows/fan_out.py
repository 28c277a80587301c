"""Sends the children of `step.map` in pages, and compares them with those that an earlier run has sent."""

from __future__ import annotations

import zlib
from collections.abc import Awaitable, Callable
from typing import NoReturn

from penstock import _payload
from penstock._convert import assign
from penstock._new_task import NewTask
from penstock._producer.outgoing import write_follow_up
from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows import stops
from penstock._workflows.history import has_ended
from penstock._workflows.journal import Journal

PAGE_TASKS = 1_000
_PAGE_BYTES = 2 << 20
# Covers the request's own fields, and the framing and fingerprint of each task.
_PAGE_OVERHEAD = 16 << 10


def is_stored(step: pb.Step) -> bool:
    """Whether the broker takes no further items."""
    return has_ended(step) or (step.sealed and step.state == pb.STEP_STATE_RUNNING)


class FanOut:
    def __init__(
        self,
        journal: Journal,
        apply: Callable[[pb.ApplyStepRequest], Awaitable[pb.Step]],
        on_match: Callable[[], None],
        step: pb.Step,
        max_failures: int,
    ) -> None:
        self.step = step
        """As the broker last returned it."""
        self._journal = journal
        self._apply = apply
        self._on_match = on_match
        self._is_stored = is_stored(step)
        self._max_failures = max_failures
        self._bytes_max = min(_PAGE_BYTES, journal.context._reporter.limits.message) - _PAGE_OVERHEAD
        self._count = 0
        self._fingerprint = 0
        self._page: list[tuple[bytes, int]] = []
        self._bytes = 0

    async def add(self, task: NewTask) -> bool:
        """Returns False if the broker accepts no more children for now."""
        self._journal.check()
        # Computed before enqueue middleware, which may encrypt a payload differently each time.
        self._fingerprint = zlib.crc32(_payload.encode(task.payload)[0], self._fingerprint)
        if self._count == self.step.children - 1:
            if self._fingerprint != self.step.fingerprint:
                self._stop()
            if not self.step.sealed:
                self._on_match()
        if self._is_stored:
            if self._count == self.step.children:
                return self._stop() if self.step.sealed else False
        elif self._page or self._count >= self.step.next_offset:
            spec = write_follow_up(task)
            full = len(self._page) == PAGE_TASKS or self._bytes + len(spec) > self._bytes_max
            if self._page and full and not await self._send(last=False):
                return False
            self._page.append((spec, self._fingerprint))
            self._bytes += len(spec)
        self._count += 1
        return True

    async def seal(self) -> None:
        if self._count < self.step.children:
            self._stop()
        if not self._is_stored:
            await self._send(last=True)

    async def _send(self, *, last: bool) -> bool:
        request = pb.ApplyStepRequest(name=self.step.name)
        request.map.offset, request.map.last = self._count - len(self._page), last
        assign(request.map, "max_failures", self._max_failures)
        for spec, fingerprint in self._page:
            request.map.tasks.add().MergeFromString(spec)
            request.map.fingerprints.append(fingerprint)
        self._page, self._bytes = [], 0
        self.step = await self._apply(request)
        return self.step.state == pb.STEP_STATE_RUNNING and self.step.next_offset >= self._count

    def _stop(self) -> NoReturn:
        problem = f"its items differ from the {self.step.children:,} that an earlier run has enqueued"
        remedy = "every run must produce the same items in the same order, so load them with step.run"
        self._journal.stop(stops.mismatch(self.step.name, problem, remedy))
