"""The uid of an outbox row as a task ID. It needs a client only when it is used."""

from __future__ import annotations

from typing import Any

from penstock._producer.async_client import AsyncClient
from penstock._producer.client import Client
from penstock._producer.defaults import default_client
from penstock._task_id import AsyncTaskId, TaskId


class Uid(TaskId[Any]):
    __slots__ = ("_own_client",)
    _own_client: Client | None

    @property
    def _client(self) -> Client:  # type: ignore[override]
        return self._own_client or default_client()


class AsyncUid(AsyncTaskId[Any]):
    __slots__ = ("_own_client",)
    _own_client: Client | None

    @property
    def _client(self) -> AsyncClient:  # type: ignore[override]
        return (self._own_client or default_client()).as_async()


def make_uid[AnyUid: (Uid, AsyncUid)](kind: type[AnyUid], uid: str, client: Client | None, result: Any) -> AnyUid:
    """It lacks `duplicate` and `replaced`, which nobody knows yet."""
    made = kind(uid)
    made._own_client, made._result, made._type, made._lookup = client, result, "", None
    return made
