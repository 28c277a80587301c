"""Carries the calls of FileService, for a client or for a handler."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Any

from google.protobuf.message import Message

from penstock._clock import monotonic
from penstock._modes.mode import Mode
from penstock._modes.replies import Reply, start_call
from penstock._proto import file_service_pb2 as pb
from penstock._rpc.calls import Method
from penstock._workflows.transport import Unparsed
from penstock.errors import Error

if TYPE_CHECKING:
    from penstock._producer.core import Core

_ABORT_TIMEOUT = 2.0


def lacks_space(error: Error) -> bool:
    """The broker has deleted the upload, so a retry of the request cannot succeed."""
    return error.limit in ("disk.watermark", "max_stored_bytes", "quota.stored_bytes")


class Channel(ABC):
    def __init__(self, mode: Mode) -> None:
        self.mode = mode

    @abstractmethod
    def start(self, method: str, request: Any) -> Reply:
        """The reply is a serialized response."""

    @abstractmethod
    async def receive(self, reply: Reply) -> bytes: ...

    @abstractmethod
    async def abort(self, requests: list[pb.AbortUploadRequest]) -> None:
        """Ignores failures, because an upload also expires by itself."""

    async def call(self, method: str, request: Message) -> bytes:
        return await self.receive(self.start(method, request))


class ClientChannel(Channel):
    def __init__(self, core: Core, mode: Mode, timeout: float | None = None) -> None:
        """The timeout applies to each request."""
        super().__init__(mode)
        self._core = core
        self._timeout = core.timeout if timeout is None else timeout

    def start(self, method: str, request: Message) -> Reply:
        return self._start(method, request, self._timeout)

    def _start(self, method: str, request: Message, timeout: float) -> Reply:
        call = Method(f"FileService/{method}", Unparsed)
        return start_call(self._core.calls, call, request.SerializeToString(), monotonic() + timeout, lacks_space)

    async def receive(self, reply: Reply) -> bytes:
        response: bytes = await reply.receive(self.mode)
        return response

    async def abort(self, requests: list[pb.AbortUploadRequest]) -> None:
        for reply in self.start_aborts(requests):
            await self.mode.wait(reply)

    def start_aborts(self, requests: list[pb.AbortUploadRequest]) -> list[Reply]:
        return [self._start("AbortUpload", request, min(self._timeout, _ABORT_TIMEOUT)) for request in requests]
