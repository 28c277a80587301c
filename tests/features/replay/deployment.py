"""The processes under test: a broker and an interpreter."""

import http.client
import json
import os
import subprocess
from collections.abc import Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from harness.launcher import BrokerProcess
from harness.paths import BIN
from harness.waiting import LIMIT

Json = dict[str, Any]
Command = Sequence[str | Path]


class CallFailed(Exception):
    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code


class Broker:
    """A broker of any release, called over HTTP."""

    def __init__(self, directory: Path, programs: Path = BIN, on_disk: bool = False) -> None:
        self._log = directory / "broker.log"
        self._options = [word for port in ("grpc", "http", "web") for word in (f"--{port}.address", "127.0.0.1:0")]
        self._options += ["--sqs.address", "", "--sessions.grace", "0s", "--log.level", "info"]
        self._options += ["--disk.watermark", "0", "--disk.ballast", "0"]
        self._options += ["--data-dir", str(directory / "data")] if on_disk else ["--dev"]
        self.start(programs)

    def start(self, programs: Path) -> None:
        self._process = BrokerProcess(*self._options, log=self._log, programs=programs, stdout=subprocess.DEVNULL)
        self.endpoint = f"127.0.0.1:{self._process.grpc_port}"

    def close(self) -> None:
        code = self._process.stop()
        assert code == 0, f"the broker exited with code {code}:\n{self._process.log()[-4000:]}"

    def call(self, method: str, /, **request: Any) -> Json:
        with closing(http.client.HTTPConnection("127.0.0.1", self._process.web_port, timeout=LIMIT)) as connection:
            headers = {"Content-Type": "application/json"}
            connection.request("POST", f"/penstock.v1.{method}", json.dumps(request).encode(), headers)
            response = connection.getresponse()
            body: Json = json.load(response)
        if response.status != http.HTTPStatus.OK:
            raise CallFailed(body["code"], body["message"])
        return body


class Interpreter:
    def __init__(
        self, directory: Path, command: Command, endpoint: str, verbose: bool = False, release: str = ""
    ) -> None:
        self.command = command
        self._log = directory / "interpreter.log"
        self._verbose = verbose
        self.start(endpoint, release)

    def start(self, endpoint: str, release: str = "") -> None:
        self.release = release
        self.exited = self._draining = False
        self._partial_line = b""
        with self._log.open("ab") as log:
            self._process = subprocess.Popen(
                self.command,
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=None if self._verbose else log,
                env={**os.environ, "PENSTOCK_ENDPOINT": endpoint, "PENSTOCK_RELEASE": release},
            )

    def close(self) -> None:
        """Ends the process with SIGKILL."""
        with self._process:
            self._process.kill()

    def sibling(self, endpoint: str, release: str) -> Interpreter:
        return Interpreter(self._log.parent, self.command, endpoint, self._verbose, release)

    def drain(self) -> None:
        self._draining = True
        self._process.terminate()

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self._process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def fileno(self) -> int:
        assert self._process.stdout
        return self._process.stdout.fileno()

    def receive(self) -> list[Json]:
        """Blocks until the process writes or exits."""
        if not (data := os.read(self.fileno(), 1 << 16)):
            self.exited, code = True, self._process.wait(LIMIT)
            log = self._log.read_text(errors="replace")[-4000:]
            assert self._draining, f"the interpreter exited with code {code}:\n{log}"
            assert code == 0, f"the drained interpreter exited with code {code}:\n{log}"
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        if self._verbose:
            for line in lines:
                print("<", line.decode(), flush=True)
        return [json.loads(line) for line in lines]

    def send(self, response: Json) -> None:
        assert self._process.stdin
        if self._verbose:
            print(">", json.dumps(response)[:160], flush=True)
        # `receive` reports an unexpected exit.
        with suppress(BrokenPipeError):
            self._process.stdin.write(json.dumps(response).encode() + b"\n")
