"""What an enqueue gives: the task's id, which knows where its task is."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from penstock._convert import read
from penstock._producer import call_sequence
from penstock._producer.frames import Part
from penstock._producer.waits import result_of_message
lazy from penstock._cache import results
lazy from penstock._cache.models import CacheLookup

if TYPE_CHECKING:
    from penstock._files.models import Destination, File, FileLink, StoredFile
    from penstock._files.readers import AsyncFileReader, FileReader
    from penstock._output.reader import AsyncOutputStream, OutputStream
    from penstock._producer.async_client import AsyncClient
    from penstock._producer.client import Client
    from penstock._times import Seconds


class EnqueuedTask(str):
    """A str: store it, print it, compare it. It is what all calls about the task take."""

    __slots__ = ("_lookup", "_queue", "_type", "duplicate", "replaced")

    duplicate: bool
    """Nothing was enqueued: this task holds the same unique key or cache key."""
    replaced: bool
    """And it has become what the new one was to be."""
    _lookup: Any  # the CacheLookup message, or None
    _queue: str  # set only with a lookup
    _type: str  # empty if it is unknown

    @property
    def cache(self) -> CacheLookup | None:
        """What the enqueue found in the result cache. None for a task without the option `cache`."""
        return None if self._lookup is None else read(CacheLookup, self._lookup)

    def __reduce__(self) -> tuple[Any, ...]:
        return (str, (str(self),))

    if not TYPE_CHECKING:  # type checkers would accept every attribute

        def __getattr__(self, name: str) -> Any:
            advice = "; use wait() to get the result" if name == "get" else ""
            raise AttributeError(f"a task ID has no attribute {name!r}{advice}")


class TaskId[R](EnqueuedTask):
    """Of a `Client`."""

    __slots__ = ("_client", "_result")
    _client: Client
    _result: Any

    def wait(self, timeout: Seconds = 30.0) -> R:
        """The result, as `Client.wait`. It also applies `stale_if_error`."""
        result: R
        deadline = self._client._core.deadline(timeout)
        if self._lookup is None:
            result = result_of_message(self._client._wait(self, deadline, False, self._type), timeout, self._result)
        else:
            steps = results.resolve(self._client, self._queue, self, self._lookup, self._result, deadline)
            result = call_sequence.run(steps, lambda call: call()).value
        return result

    def stream(self, *, after: int = 0, timeout: Seconds | None = None) -> OutputStream:
        """The task's output, as `Client.stream`."""
        return self._client.stream(self, after=after, timeout=timeout)

    def open_file(self, name: str | StoredFile, *, input: bool = False) -> FileReader:
        """Opens a file of the task, as `Client.open_file`."""
        return self._client.open_file(self, name, input=input)

    def download(self, name: str | StoredFile, destination: Destination, *, input: bool = False) -> File:
        """Saves a file of the task, as `Client.download`."""
        return self._client.download(self, name, destination, input=input)

    def file_link(self, name: str | StoredFile, *, input: bool = False, lifetime: Seconds | None = None) -> FileLink:
        """A signed URL of a file of the task, as `Client.file_link`."""
        return self._client.file_link(self, name, input=input, lifetime=lifetime)


class AsyncTaskId[R](EnqueuedTask):
    """Of an `AsyncClient`."""

    __slots__ = ("_client", "_result")
    _client: AsyncClient
    _result: Any

    async def wait(self, timeout: Seconds = 30.0) -> R:
        """The result, as `AsyncClient.wait`. It also applies `stale_if_error`."""
        result: R
        deadline = self._client._core.deadline(timeout)
        if self._lookup is None:
            result = result_of_message(
                await self._client._wait(self, deadline, False, self._type), timeout, self._result
            )
        else:
            steps = results.resolve(self._client, self._queue, self, self._lookup, self._result, deadline)
            result = (await call_sequence.run_async(steps, lambda call: call())).value
        return result

    def stream(self, *, after: int = 0, timeout: Seconds | None = None) -> AsyncOutputStream:
        """The task's output, as `AsyncClient.stream`."""
        return self._client.stream(self, after=after, timeout=timeout)

    async def open_file(self, name: str | StoredFile, *, input: bool = False) -> AsyncFileReader:
        """Opens a file of the task, as `AsyncClient.open_file`."""
        return await self._client.open_file(self, name, input=input)

    async def download(self, name: str | StoredFile, destination: Destination, *, input: bool = False) -> File:
        """Saves a file of the task, as `AsyncClient.download`."""
        return await self._client.download(self, name, destination, input=input)

    async def file_link(
        self, name: str | StoredFile, *, input: bool = False, lifetime: Seconds | None = None
    ) -> FileLink:
        """A signed URL of a file of the task, as `AsyncClient.file_link`."""
        return await self._client.file_link(self, name, input=input, lifetime=lifetime)


def make_id[Made: (TaskId[Any], AsyncTaskId[Any])](
    kind: type[Made], enqueued: Any, client: Any, result: Any, part: Part | None, index: int = 0
) -> Made:
    """Of a task_service.proto EnqueueResult."""
    made = kind(enqueued.task_id)
    made.duplicate = enqueued.duplicate
    made.replaced = enqueued.replaced
    made._client = client
    made._result = result
    made._type = "" if part is None else part.types[index]
    made._lookup = None
    if enqueued.HasField("cache") and part is not None:
        made._lookup, made._queue = enqueued.cache, part.queues[index]
    return made
