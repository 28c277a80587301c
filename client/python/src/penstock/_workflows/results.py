"""The results of a fan-out, which are read from the broker one page at a time."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING, Any, cast

from penstock._modes.mode import block_on
from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows.exceptions import ChildFailed
from penstock._workflows.runtime import Runtime


class _Results[R]:
    def __init__(self, runtime: Runtime, step: pb.Step, wanted: Any) -> None:
        self._runtime = runtime
        self._step = step
        self._wanted = wanted
        self.failed: int = step.failed
        """The number of failures that `max_failures` has tolerated."""

    def __len__(self) -> int:
        return self._step.children


class MapResults[R](_Results[R]):
    """Yields the results in input order, with None for each tolerated failure. Valid until the handler returns."""

    def __iter__(self) -> Iterator[R]:
        return (cast(R, None) if isinstance(value, ChildFailed) else value for value in self.with_errors())

    def with_errors(self) -> Iterator[R | ChildFailed]:
        """Yields a `ChildFailed` for each tolerated failure instead."""
        offset = 0
        while offset < len(self):
            values, offset = block_on(self._runtime.read_page(self._step, offset, self._wanted))
            yield from values


class AsyncMapResults[R](_Results[R]):
    """`MapResults` for `async for`."""

    if not TYPE_CHECKING:

        def __iter__(self) -> None:
            raise TypeError("an async handler must read the results of step.map with `async for`")

    def __aiter__(self) -> AsyncIterator[R]:
        return (cast(R, None) if isinstance(value, ChildFailed) else value async for value in self.with_errors())

    async def with_errors(self) -> AsyncIterator[R | ChildFailed]:
        """Yields a `ChildFailed` for each tolerated failure instead."""
        offset = 0
        while offset < len(self):
            values, offset = await self._runtime.perform(self._runtime.read_page, self._step, offset, self._wanted)
            for value in values:
                yield value
