"""Starts a standalone broker and finds its ports. Needs only the standard library."""

import re
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from harness.paths import BIN
from harness.waiting import LIMIT, until

# Releases without a web port log none.
READY = re.compile(r"ready grpc=(\d+) http=(\d+)(?: web=(\d+))? version=")


class BrokerProcess(subprocess.Popen[str]):
    """A broker that is listening. A disabled port is 0."""

    def __init__(
        self, *options: str | Path, log: Path, programs: Path = BIN, prefix: Sequence[str] = (), **popen: Any
    ) -> None:
        """Appends the broker's log to `log`. `prefix` is a command that executes the broker, such as unshare."""
        with log.open("ab") as file:
            self._log, self._log_offset = log, file.tell()
            super().__init__([*prefix, programs / "penstock-broker", *options], stderr=file, text=True, **popen)
        try:
            # The interval is short because benchmarks measure the startup time.
            ready = until("the broker listens", self._ready_line, interval=0.002)
        except BaseException as error:
            self.stop(signal.SIGKILL)
            error.add_note(self.log())
            raise
        self.grpc_port, self.http_port, self.web_port = map(int, ready.groups("0"))

    def log(self) -> str:
        """Returns the complete lines that this process has logged."""
        with self._log.open("rb") as file:
            file.seek(self._log_offset)
            lines, newline, _ = file.read().rpartition(b"\n")
        return (lines + newline).decode(errors="replace")

    def stop(self, how: int = signal.SIGTERM) -> int:
        """Returns the exit code. Kills the broker and fails if it does not exit in time."""
        with self:
            try:
                self.send_signal(how)
                return self.wait(LIMIT)
            finally:
                self.kill()

    def _ready_line(self) -> re.Match[str] | None:
        assert self.poll() is None, f"the broker exited with code {self.returncode} during startup"
        return READY.search(self.log())
