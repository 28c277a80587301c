"""A broker for tests, and the API that asks it directly."""

import subprocess
from pathlib import Path
from typing import Any

import grpc

from kit.messages import Api, fill, to_plain
from kit.problem import LIMIT, Problem


class Refused(Exception):
    """The broker answered with an error."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.message = message


class Broker:
    """`penstock-broker --dev`, which ends with this program, however that ends."""

    def __init__(self, program: Path, api: Api, arguments: list[str]) -> None:
        self._api = api
        self._metadata: tuple[tuple[str, str], ...] = ()
        flags = ["--dev", "--until-input-ends", "--log.level", "error"]
        self._process = subprocess.Popen(
            [str(program), *flags, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self._process.stdout is not None
        said = {}
        for _ in range(2):
            name, _, value = self._process.stdout.readline().strip().partition("=")
            said[name] = value
        if "PENSTOCK_DEV_ENDPOINT" not in said:
            raise Problem(f"{program} did not start: exit code {self._process.wait(LIMIT)}")
        self.endpoint = said["PENSTOCK_ENDPOINT"]
        # A channel that was refused waits before it tries again, longer and longer: not here.
        options = [("grpc.initial_reconnect_backoff_ms", 20), ("grpc.max_reconnect_backoff_ms", 20)]
        limits = [("grpc.max_receive_message_length", 64 << 20), ("grpc.max_send_message_length", 64 << 20)]
        self._channel = grpc.insecure_channel(self.endpoint, options=options + limits)
        self._control = grpc.insecure_channel(said["PENSTOCK_DEV_ENDPOINT"])

    def use_token(self, token: str) -> None:
        """For all calls from now on."""
        self._metadata = (("authorization", f"Bearer {token}"),)

    def close(self) -> None:
        self._channel.close()
        self._control.close()
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(LIMIT)
        except subprocess.TimeoutExpired:
            self._process.kill()
            raise Problem("the broker did not end with its input") from None

    def call(self, name: str, request: dict[str, Any]) -> Any:
        """Calls for instance "TaskService.GetTask". Refused: the broker answered with an error."""
        path, request_type, response_type, _ = self._api.method(name)
        message = request_type()
        fill(message, request)
        channel = self._control if name.startswith("DevService.") else self._channel
        call: Any = channel.unary_unary(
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
