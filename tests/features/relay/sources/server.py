"""A private message server on loopback, with a plain port and a port for mutual TLS."""

import os
import signal
import subprocess
import tempfile
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness.paths import BIN
from harness.ports import reserved_port
from harness.waiting import until

# Of the user `relay`.
PASSWORD = "hunter2@/:"


class Server(ABC):
    def __init__(self, stack: ExitStack) -> None:
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="penstock_source_")))
        self.port, self.tls_port = stack.enter_context(reserved_port()), stack.enter_context(reserved_port())
        self.tls = self.directory / "tls"
        subprocess.run(
            [BIN / "penstock", "tls", "init", self.tls, "--client", "relay"], check=True, capture_output=True
        )
        self.client_tls = {"ca": f"{self.tls}/ca.pem", "cert": f"{self.tls}/relay.pem", "key": f"{self.tls}/relay.key"}
        self.environment = dict(os.environ)
        self.process: subprocess.Popen[bytes] | None = None
        self.command = self.prepare(stack)
        stack.callback(self.kill)
        self.start()

    @abstractmethod
    def prepare(self, stack: ExitStack) -> list[str]:
        """Writes the configuration, and returns the command."""

    @abstractmethod
    def is_up(self) -> bool: ...

    def write(self, name: str, text: str) -> str:
        (self.directory / name).write_text(text)
        return str(self.directory / name)

    def start(self) -> None:
        if self.process:
            return
        path = self.directory / "output"
        with path.open("w") as log:
            process = subprocess.Popen(
                self.command,
                cwd=self.directory,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,
            )
        self.process = process
        until(lambda: process.poll() is not None or self.is_up())
        assert process.returncode is None, path.read_text()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """The server keeps its connections open, but does not respond."""
        assert self.process
        os.killpg(self.process.pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.killpg(self.process.pid, signal.SIGCONT)

    def kill(self) -> None:
        if self.process and self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        self.process = None
