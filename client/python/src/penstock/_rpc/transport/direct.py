"""Calls through cygrpc, the binding of gRPC's C core that grpcio's public API is built on.

The public API hands every stream message between three threads, starts a thread for each isolated future, and costs a
blocking call about as much CPU time as the C core does. Here each call has a completion queue that one thread polls.
It also has no way to read a stream without blocking, so `read` adds one to grpcio's own call object.

cygrpc is not a public API. This is the only module that uses it, and only with the versions that are tested.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable
from typing import Any

import grpc

from penstock._clock import wall_time
from penstock._rpc.token import Metadata
from penstock._rpc.transport import pollers
from penstock._rpc.transport.standard import PACKAGE, Duplex, Transport

_cygrpc: Any = sys.modules.get("grpc._cython.cygrpc")
# Add a version together with grpcio in dev-requirements.txt.
_TESTED_VERSIONS = ("1.86.",)
_CODES = {code.value[0]: code for code in grpc.StatusCode}
_CANCELLED = (grpc.StatusCode.CANCELLED.value[0], "Locally cancelled by application!")
_NO_FLAGS = 0
_WRITTEN = object()


def supports(channel: Any) -> bool:
    """False for a wrapped channel, whose interceptors would be bypassed, and for an untested grpcio."""
    return (
        type(channel).__module__ == "grpc._channel"
        and grpc.__version__.startswith(_TESTED_VERSIONS)
        and isinstance(getattr(channel, "_channel", None), _cygrpc.Channel)
        # After a fork, grpcio's optional handler would wait forever for calls that it does not poll itself.
        and not _cygrpc.is_fork_support_enabled()
    )


class DirectTransport(Transport):
    def call(self, path: str, request: bytes, timeout: float, metadata: Metadata | None) -> tuple[bytes | None, Any]:
        call = _UnaryCall(self._require_channel()._channel, path, request, timeout, metadata)
        return call.wait(), call

    def start(self, path: str, request: bytes, timeout: float, metadata: Metadata | None) -> Any:
        poller = pollers.reserve()
        if poller is None:  # many concurrent calls share grpcio's thread
            return super().start(path, request, timeout, metadata)
        try:
            future = _Future(self._require_channel()._channel, path, request, timeout, metadata)
        except BaseException:
            poller.release()
            raise
        future.poller = poller
        return future

    def read(self, call: Any, done: Callable[[Any], None]) -> None:
        """Does what `next(call)` does, but on the one thread that grpcio runs for the channel."""
        channels: Any = sys.modules["grpc._channel"]
        if type(call) is not channels._MultiThreadedRendezvous:
            super().read(call, done)
            return
        state = call._state
        update_state = channels._event_handler(state, None)

        def ended(call: Any) -> None:
            done(None if call.code() is grpc.StatusCode.OK else call)

        def received(event: Any) -> Any:
            was_last_event = update_state(event)
            with state.condition:
                message, state.response = state.response, None
            if message is None:
                call.add_done_callback(ended)
            else:
                done(message)
            return was_last_event

        with state.condition:
            if state.code is None and call._call.operate((_cygrpc.ReceiveMessageOperation(_NO_FLAGS),), received):
                state.due.add(_cygrpc.OperationType.receive_message)
                return
        call.add_done_callback(ended)

    def duplex(self, path: str, first: bytes, metadata: Metadata, on_written: Callable[[], None]) -> Duplex:
        return _Duplex(self._require_channel()._channel, path, first, metadata, on_written)


def _create_call(channel: Any, path: str, deadline: float | None, metadata: Metadata | None, batches: Any) -> Any:
    flags = _cygrpc.PropagationConstants.GRPC_PROPAGATE_DEFAULTS
    return channel.segregated_call(flags, (PACKAGE + path).encode(), None, deadline, metadata, None, batches)


class _Status:
    """The part of grpc.Call that describes how a call ended."""

    _status: Any

    def code(self) -> grpc.StatusCode:
        return _CODES.get(self._status.code(), grpc.StatusCode.UNKNOWN)

    def details(self) -> Any:
        return self._status.details()

    def trailing_metadata(self) -> Any:
        return self._status.trailing_metadata()


class _Failure(_Status, grpc.RpcError):
    def __init__(self, status: Any) -> None:
        self._status = status
        super().__init__(f"{self.code().name}: {self.details()}")


class _UnaryCall(_Status):
    def __init__(self, channel: Any, path: str, request: bytes, timeout: float, metadata: Metadata | None) -> None:
        self._response = _cygrpc.ReceiveMessageOperation(_NO_FLAGS)
        self._status = _cygrpc.ReceiveStatusOnClientOperation(_NO_FLAGS)
        operations = (
            _cygrpc.SendInitialMetadataOperation(metadata, _NO_FLAGS),
            _cygrpc.SendMessageOperation(request, _NO_FLAGS),
            _cygrpc.SendCloseFromClientOperation(_NO_FLAGS),
            _cygrpc.ReceiveInitialMetadataOperation(_NO_FLAGS),
            self._response,
            self._status,
        )
        self._call = _create_call(channel, path, wall_time() + timeout, metadata, ((operations, None),))

    def wait(self) -> Any:
        self._call.next_event()
        if self._status.code():
            raise _Failure(self._status)
        return self._response.message()


class _Future(_UnaryCall):
    poller: pollers.Poller

    def add_done_callback(self, done: Callable[[_Future], None]) -> None:
        def poll() -> None:
            self._call.next_event()
            done(self)

        self.poller.run(poll)

    def result(self) -> Any:
        return self._response.message()

    def cancel(self) -> None:
        self._call.cancel(*_CANCELLED)


class _Duplex:
    """Each batch of operations yields one event. cygrpc frees the call with the last event and rejects later batches.
    Polling after that would crash, so the batches are counted."""

    def __init__(
        self, channel: Any, path: str, first: bytes, metadata: Metadata, on_written: Callable[[], None]
    ) -> None:
        self._on_written = on_written
        self._status = _cygrpc.ReceiveStatusOnClientOperation(_NO_FLAGS)
        headers = _cygrpc.SendInitialMetadataOperation(metadata, _NO_FLAGS)
        batches = (
            ((headers, _cygrpc.SendMessageOperation(first, _NO_FLAGS)), _WRITTEN),
            ((_cygrpc.ReceiveInitialMetadataOperation(_NO_FLAGS),), None),
            ((self._status,), self._status),
        )
        self._call = _create_call(channel, path, None, metadata, batches)
        self._lock = threading.Lock()  # guards _started
        self._started = len(batches)
        self._completed = 0
        self._has_status = False

    def write(self, message: bytes | None) -> None:
        self._start(() if message is None else (_cygrpc.SendMessageOperation(message, _NO_FLAGS),), _WRITTEN)

    def read(self, on_message: Callable[[bytes], None]) -> None:
        try:
            reading = self._start_read()
            while (event := self._next_event()) is not None:
                if event.tag is reading and (message := reading.message()) is not None:
                    reading = self._start_read()
                    on_message(message)
                elif event.tag is _WRITTEN and event.success and not self._has_status:
                    self._on_written()
        except Exception:
            self.cancel()
            while self._next_event() is not None:
                pass
            raise
        if self._status.code():
            raise _Failure(self._status)

    def cancel(self) -> None:
        self._call.cancel(*_CANCELLED)

    def _start(self, operations: tuple[Any, ...], tag: object) -> None:
        with self._lock:
            if self._call.operate(operations, tag):
                self._started += 1

    def _start_read(self) -> Any:
        reading = _cygrpc.ReceiveMessageOperation(_NO_FLAGS)
        self._start((reading,), reading)
        return reading

    def _next_event(self) -> Any:
        """Returns None after the last event."""
        if self._has_status:
            with self._lock:
                if self._completed >= self._started:
                    return None
        try:
            event = self._call.next_event()
        except BaseException:  # cygrpc has freed the call
            self._has_status, self._completed = True, sys.maxsize
            raise
        self._completed += 1
        if event.tag is self._status:
            self._has_status = True
        return event
