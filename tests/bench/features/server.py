"""A broker with all its ports, and the counters of its process."""

import time
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from harness.launcher import BrokerProcess
from harness.ports import reserved_port
from harness.waiting import until

_ACCESS = """
rules: [{who: [anonymous], queues: ["*"], rights: [all]}]
quotas: [{name: team, queues: ["team-*"], stored_bytes: 10GiB, enqueue_rate: 1000000}]
"""


class Usage(NamedTuple):
    """CPU times are in microseconds. `read` and `written` count the broker's files, and `wire` the loopback device."""

    broker_cpu: float
    client_cpu: float | None
    read: float
    written: float
    wire: float

    def since(self, start: Usage, operations: int) -> Usage:
        pairs = zip(self, start, strict=True)
        return Usage._make(None if a is None or b is None else (a - b) / operations for a, b in pairs)


def process_cpu(pid: int) -> float:
    """Reads the clock of clock_getcpuclockid(3), since /proc counts only in steps of 10 ms."""
    return time.clock_gettime(~pid << 3 | 2)


class Server:
    def __init__(self, programs: Path, directory: Path) -> None:
        self.programs, self.directory = programs, directory
        (directory / "access.yaml").write_text(_ACCESS)
        self._stack = ExitStack()
        self.sqs_port = self._stack.enter_context(reserved_port())
        self.process = BrokerProcess(
            *(word for port in ("grpc", "http", "web") for word in (f"--{port}.address", "127.0.0.1:0")),
            *("--sqs.address", f"127.0.0.1:{self.sqs_port}", "--access.file", directory / "access.yaml"),
            *("--data-dir", directory / "data", "--backup.dir", directory / "backups", "--backup.rate", "4GiB"),
            *("--disk.watermark", "0", "--disk.ballast", "0", "--storage.scrub-interval", "0s"),
            log=directory / "broker.log",
            programs=programs,
        )
        self.endpoint = f"127.0.0.1:{self.process.grpc_port}"
        self._background = [each for each in Path(f"/proc/{self.process.pid}/task").iterdir() if _is_rocksdb(each)]

    def usage(self, client_seconds: float | None, with_background: bool) -> Usage:
        """RocksDB flushes and compacts what earlier operations have written, so its threads rarely count."""
        process = Path(f"/proc/{self.process.pid}")
        cpu, (read, written) = process_cpu(self.process.pid), _io(process)
        for thread in () if with_background else self._background:
            thread_read, thread_written = _io(thread)
            cpu -= int((thread / "schedstat").read_text().split()[0]) / 1e9
            read, written = read - thread_read, written - thread_written
        wire = Path("/proc/net/dev").read_text().partition(" lo:")[2].split()[0]
        client = None if client_seconds is None else client_seconds * 1e6
        return Usage(cpu * 1e6, client, read, written, int(wire))

    def settle(self, seconds: float = 0.005) -> None:
        """Waits until the broker has been idle for that long, so that deferred work counts for what caused it."""

        def is_idle() -> bool:
            before = process_cpu(self.process.pid)
            time.sleep(seconds)
            if process_cpu(self.process.pid) - before > seconds * 0.02:
                return False
            threads = Path(f"/proc/{self.process.pid}/task").glob("*/stat")
            return not any(_is_busy(thread) for thread in threads)

        until("the broker is idle", is_idle, interval=0)

    def close(self) -> None:
        with self._stack:
            code = self.process.stop()
        if code != 0:
            raise RuntimeError(f"the broker exited with code {code}:\n{self.process.log()}")


def _io(process: Path) -> tuple[int, int]:
    counters = dict(line.split(": ") for line in (process / "io").read_text().splitlines())
    return int(counters["rchar"]), int(counters["wchar"])


def _is_rocksdb(thread: Path) -> bool:
    try:
        return (thread / "comm").read_text().startswith("rocksdb:")
    except FileNotFoundError, ProcessLookupError:
        return False


def _is_busy(thread: Path) -> bool:
    """A thread that waits for a core or for the disk uses no CPU time."""
    try:
        return thread.read_text().rpartition(") ")[2][0] in "RD"
    except FileNotFoundError, ProcessLookupError:
        return False
