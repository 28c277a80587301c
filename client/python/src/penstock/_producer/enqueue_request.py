"""Chooses the method for a message of enqueues, and writes its request.

The usual method is EnqueueMany. A loop that enqueues single tasks into one queue switches to EnqueueStream. The methods
have different idempotency keys, so a message keeps its method for all attempts.
"""

from __future__ import annotations

import itertools
import math
import os
from typing import Any

from penstock._clock import monotonic
from penstock._options import varint
from penstock._producer.frames import Frame
from penstock._proto import task_service_pb2 as pb
from penstock._rpc import stream_pool
from penstock._rpc.calls import Calls, Method
from penstock._rpc.link import Link
from penstock._rpc.route import FORWARD
from penstock._rpc.token import Metadata
from penstock._status import Rejection, make_error

ENQUEUE_MANY = Method("TaskService/EnqueueMany", pb.EnqueueManyResponse)
# A loop is this many messages for one queue, each of which follows the previous one within this many seconds.
_LOOP_LENGTH = 8
_LOOP_GAP = 0.1
# Fits the smallest limits.message. A request beyond that limit would end its stream.
_STREAMED_BYTES_MAX = 64 << 10


class _EnqueueStream(Method[pb.EnqueueStreamResponse]):
    """Behaves like a unary method. A stream serves one partition, so it is reused only for one queue."""

    __slots__ = ("queue",)

    def __init__(self, queue: str) -> None:
        super().__init__("TaskService/EnqueueStream", pb.EnqueueStreamResponse)
        self.queue = queue

    def call(self, link: Link, request: bytes, timeout: float, metadata: Metadata | None) -> tuple[bytes | None, Any]:
        metadata = FORWARD if metadata is None else metadata + FORWARD  # as a follower does with unary calls
        data = call = None
        if link.stream_pool is not None:
            data = link.stream_pool.call(self.path, self.queue, request, timeout, metadata)
        if data is None:  # on the wire, a unary call is a stream with one request
            data, call = super().call(link, request, timeout, metadata)
        if data is not None and (response := self.parse(data)).error_code:
            raise Rejection(make_error(response.error_code, response.error_message, response.error_details))
        return data, call


class Requests:
    """It has no lock: at worst a loop is noticed a little earlier or later."""

    def __init__(self, calls: Calls) -> None:
        self._calls = calls
        self._producer_id = pb.EnqueueStreamRequest(producer_id=os.urandom(16)).SerializeToString()
        self._frame_numbers = itertools.count(1)
        self._stream = _EnqueueStream("")
        self._loop_length = 0
        self._last_write = -math.inf

    def write(self, frame: Frame) -> tuple[Method[Any], bytes]:
        if (stream := self._stream_for(frame)) is not None:
            # The fields `frame_number` and `tasks`. A part starts with the tag of EnqueueManyRequest.tasks.
            number = varint(next(self._frame_numbers))
            return stream, b"".join((self._producer_id, b"\x10", number, b"\x1a", frame.parts[0].data[1:]))
        request_id = os.urandom(16).hex().encode()
        return ENQUEUE_MANY, b"".join(
            [b"\n", varint(len(request_id)), request_id, *[part.data for part in frame.parts]]
        )

    def on_failure(self) -> None:
        """Only unary calls learn of a new leader that a follower forwards them to."""
        self._loop_length = 0

    def _stream_for(self, frame: Frame) -> _EnqueueStream | None:
        # A stream waits for an overloaded broker, and learns of a lost connection only by sending.
        if frame.count != 1 or frame.size > _STREAMED_BYTES_MAX or self._calls.fail_fast:
            return None
        part, stream, now = frame.parts[0], self._stream, monotonic()
        if part.queues[0] != stream.queue:
            stream, self._loop_length = _EnqueueStream(part.queues[0]), 0
            self._stream = stream
        self._loop_length = self._loop_length + 1 if now - self._last_write < _LOOP_GAP else 1
        self._last_write = now
        is_loop = self._loop_length > _LOOP_LENGTH and part.deadline - now > stream_pool.LIFETIME
        return stream if is_loop and self._calls.connection.pools_streams else None
