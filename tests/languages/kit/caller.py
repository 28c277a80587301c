"""The API that asks one broker directly."""

from typing import Any

import grpc

from kit.messages import Api, fill, to_plain
from kit.problem import LIMIT


class Refused(Exception):
    """The broker answered with an error."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.message = message


class Caller:
    """A connection of the kit's own, until close()."""

    def __init__(self, api: Api, endpoint: str) -> None:
        self._api = api
        self._metadata: tuple[tuple[str, str], ...] = ()
        # A channel that was refused waits before it tries again, longer and longer: not here.
        options = [("grpc.initial_reconnect_backoff_ms", 20), ("grpc.max_reconnect_backoff_ms", 20)]
        limits = [("grpc.max_receive_message_length", 64 << 20), ("grpc.max_send_message_length", 64 << 20)]
        self._channel = grpc.insecure_channel(endpoint, options=options + limits)

    def use_token(self, token: str) -> None:
        """For all calls from now on."""
        self._metadata = (("authorization", f"Bearer {token}"),)

    def close(self) -> None:
        self._channel.close()

    def call(self, name: str, request: dict[str, Any]) -> Any:
        """Calls for instance "TaskService.GetTask". Refused: the broker answered with an error."""
        path, request_type, response_type, _ = self._api.method(name)
        message = request_type()
        fill(message, request)
        call: Any = self._channel.unary_unary(
            path,
            request_serializer=lambda out: out.SerializeToString(),
            response_deserializer=response_type.FromString,
        )
        try:
            return to_plain(call(message, timeout=LIMIT, metadata=self._metadata, wait_for_ready=True))
        except grpc.RpcError as error:
            raise _refused(error) from None

    def watch(self, task_id: str) -> Any:
        """The task as it is, and after each of its changes."""
        path, request_type, response_type, _ = self._api.method("TaskService.WatchTask")
        message = request_type()
        fill(message, {"task_id": task_id})
        call: Any = self._channel.unary_stream(
            path,
            request_serializer=lambda out: out.SerializeToString(),
            response_deserializer=response_type.FromString,
        )
        stream = call(message, timeout=LIMIT, metadata=self._metadata, wait_for_ready=True)
        try:
            for response in stream:
                yield to_plain(response)["task"]
        except grpc.RpcError as error:
            raise _refused(error) from None
        finally:
            stream.cancel()


def _refused(error: Any) -> Refused:
    return Refused(error.code().name, error.details())
