"""What an enqueue gives: the task's id, which knows where its task is."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Generic, TypeVar

if TYPE_CHECKING:
    from penstock._async_client import AsyncClient
    from penstock._client import Client
    from penstock._times import Seconds

R = TypeVar("R")


class EnqueuedTask(str):
    """A str: store it, print it, compare it. It is what all calls about the task take."""

    __slots__ = ("duplicate", "replaced")

    duplicate: bool
    """Nothing was enqueued: this task holds the same unique key."""
    replaced: bool
    """And it has become what the new one was to be."""

    def __reduce__(self) -> tuple[Any, ...]:
        return (str, (str(self),))

    if not TYPE_CHECKING:  # type checkers would accept every attribute

        def __getattr__(self, name: str) -> Any:
            advice = "; use wait() to get the result" if name == "get" else ""
            raise AttributeError(f"a task ID has no attribute {name!r}{advice}")


class TaskId(EnqueuedTask, Generic[R]):
    """Of a `Client`."""

    __slots__ = ("_client", "_result")
    _client: Client
    _result: Any

    def wait(self, timeout: Seconds = 30.0) -> R:
        """The result, as `Client.wait`."""
        result: R = self._client.wait(self, timeout, type=self._result)
        return result


class AsyncTaskId(EnqueuedTask, Generic[R]):
    """Of an `AsyncClient`."""

    __slots__ = ("_client", "_result")
    _client: AsyncClient
    _result: Any

    async def wait(self, timeout: Seconds = 30.0) -> R:
        """The result, as `AsyncClient.wait`."""
        result: R = await self._client.wait(self, timeout, type=self._result)
        return result


Made = TypeVar("Made", TaskId[Any], AsyncTaskId[Any])


def make_id(kind: type[Made], enqueued: Any, client: Any, result: Any) -> Made:
    """Of a task_service.proto EnqueueResult."""
    made = kind(enqueued.task_id)
    made.duplicate = enqueued.duplicate
    made.replaced = enqueued.replaced
    made._client = client
    made._result = result
    return made
