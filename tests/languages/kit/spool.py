"""Fixtures of spool_test.py: an independent implementation of the file format, producers, and a scripted proxy."""

import base64
import hashlib
import json
import os
import re
import secrets
import subprocess
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc

from kit.caller import Caller, Refused
from kit.driver import Driver, Json
from kit.messages import Api, fill
from kit.problem import LIMIT, Problem

ENQUEUE_MANY = "TaskService.EnqueueMany"


def seal(body: bytes) -> bytes:
    return b"PSTKSPL1" + hashlib.sha256(body).digest() + body


def encode_request(api: Api, request_id: str, tasks: list[Json]) -> bytes:
    request = api.method(ENQUEUE_MANY)[1]()
    fill(request, {"request_id": request_id, "tasks": tasks})
    return request.SerializeToString()


def write_file(directory: Path, sequence: int, content: Callable[[str], bytes]) -> Path:
    """Adds a pending file. `content` receives the request id."""
    request_id = secrets.token_hex(16)
    data = content(request_id)
    name = f"{sequence:020}-{request_id}-{len(data)}.task"
    (directory / "tmp" / name).write_bytes(data)
    return (directory / "tmp" / name).rename(directory / name)


class DiskBroker:
    """A broker with a data directory. Unlike an in-memory broker, it accepts files that name another endpoint."""

    def __init__(self, program: Path, api: Api, data_dir: Path, *arguments: str) -> None:
        flags = ["--grpc.address", "127.0.0.1:0", "--http.address", "", "--disk.watermark", "0", "--disk.ballast", "0"]
        command = [str(program), "--data-dir", str(data_dir), *flags, *arguments]
        self._process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
        log = self._process.stderr
        assert log is not None
        ready = next(filter(None, (re.search(r"ready grpc=(\d+)", line) for line in log)))
        threading.Thread(target=log.read, daemon=True).start()
        self.endpoint = f"127.0.0.1:{ready[1]}"
        self._caller = Caller(api, self.endpoint)
        self.call, self.use_token = self._caller.call, self._caller.use_token

    def close(self) -> None:
        self._caller.close()
        self._process.terminate()
        self._process.wait(LIMIT)


class LibraryProducer:
    """A driver process with one client. Calls raise Refused for an error, and Problem if the process has died."""

    def __init__(self, command: list[str], options: Json) -> None:
        # Bytecode files would trigger injected faults, and io_uring would bypass them.
        variables = {"PYTHONDONTWRITEBYTECODE": "1", "UV_USE_IO_URING": "0"}
        self._driver = Driver(command, lambda *_: None, variables)
        self._options: Json | None = options

    def call(self, operation: str, **fields: Any) -> Json:
        if self._options is not None:
            options, self._options = self._options, None
            self.call("open", **options)
        response = self._driver.ask({"do": operation, "client": "c", **fields})
        if "error" in response:
            raise Refused(response["error"]["code"], response["error"]["message"])
        return dict(response["ok"])

    def await_log(self, text: str) -> None:
        self._driver.await_log(text)

    def kill(self) -> None:
        self._driver.kill()


_CLI_FLAGS = {"spool_dir": "--spool", "spool_max_bytes": "--spool-max-bytes"}
_CLI_CODES = {
    1: "RESOURCE_EXHAUSTED",
    2: "INVALID_ARGUMENT",
    4: "UNAUTHENTICATED",
    5: "DEADLINE_EXCEEDED",
    6: "FAILED_PRECONDITION",
}
_CLI_PARTIAL_SUCCESS = 7


class CliProducer:
    """The interface of LibraryProducer, with one `penstock` process per call."""

    def __init__(self, command: list[str], options: Json) -> None:
        self._command = [*command, "--endpoint", options["endpoint"], "-o", "json"]
        if "token_file" in options:
            self._command += ["--token-file", options["token_file"]]
        self._options = options
        self._process: subprocess.Popen[bytes] | None = None
        self._log = ""

    def call(self, operation: str, **fields: Any) -> Json:
        if operation != "enqueue_or_spool":
            timeout = f"{fields.get('timeout', LIMIT)}s"
            return self.run(*operation.split("."), self._options["spool_dir"], "--timeout", timeout)
        task = fields["task"]
        flags = [f"{flag}={self._options[name]}" for name, flag in _CLI_FLAGS.items() if name in self._options]
        flags.append(f"--spool-timeout={self._options['spool_timeout']}s")
        if "delay" in task:
            flags.append(f"--delay={task['delay']}s")
        payload = base64.b64decode(task["payload"])
        return self.run("enqueue", task["queue"], task["type"], "--file", "-", *flags, stdin=payload)

    def run(self, *arguments: str, stdin: bytes = b"") -> Json:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("PENSTOCK_")}
        if "token" in self._options:
            environment["PENSTOCK_TOKEN"] = self._options["token"]
        pipe = subprocess.PIPE
        command = [*self._command, *arguments]
        self._process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, env=environment)
        output, log = self._process.communicate(stdin, 2 * LIMIT)
        self._log += log.decode()
        code = self._process.returncode
        assert b"Sanitizer" not in log, log.decode()  # its exit code is also that of a full spool
        if code < 0:
            raise Problem(f"the CLI has ended, with exit code {code}")
        if code in _CLI_CODES:
            raise Refused(_CLI_CODES[code], log.decode())
        result = dict(json.loads(output))
        assert code == (_CLI_PARTIAL_SUCCESS if "flush" in arguments and result["failed"] else 0), log
        return result

    def await_log(self, text: str) -> None:
        assert text in self._log, self._log

    def kill(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process.wait()


class Gate:
    """Forwards EnqueueMany to a broker. A hook that raises Refused fails the call before or after forwarding."""

    def __init__(self, target: str) -> None:
        self.before: Callable[[], None] = lambda: None
        self.after: Callable[[], None] = lambda: None
        self.requests: list[bytes] = []
        self._channel = grpc.insecure_channel(target)
        methods: dict[str, Any] = {"EnqueueMany": grpc.unary_unary_rpc_method_handler(self._forward)}
        handler = grpc.method_handlers_generic_handler("penstock.v1.TaskService", methods)
        protocol: Any = self._channel.unary_unary("/penstock.v1.AdminService/GetProtocol")
        methods = {"GetProtocol": grpc.unary_unary_rpc_method_handler(lambda request, _: protocol(request, LIMIT))}
        admin = grpc.method_handlers_generic_handler("penstock.v1.AdminService", methods)
        self._server = grpc.server(ThreadPoolExecutor(4), [handler, admin])
        self.endpoint = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self._server.start()

    def _forward(self, request: bytes, context: Any) -> Any:
        self.requests.append(request)
        call: Any = self._channel.unary_unary("/penstock.v1.TaskService/EnqueueMany")
        try:
            self.before()
            response = call(request, timeout=LIMIT)
            self.after()
        except Refused as error:
            context.abort(grpc.StatusCode[error.code], error.message)
        except grpc.RpcError as error:
            failure: Any = error
            context.set_trailing_metadata(failure.trailing_metadata())
            context.abort(failure.code(), failure.details())
        return response

    def close(self) -> None:
        self._server.stop(None).wait()
        self._channel.close()
