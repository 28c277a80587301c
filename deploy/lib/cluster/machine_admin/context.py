"""What a command needs to reach the running cluster."""

import shlex
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import TypeVar

from local_cluster import ClusterError

from .brokers import Brokers
from .directory import MachineDirectory
from .etcd import Etcd
from .ports import Ports
from .programs import require

T = TypeVar("T")
ROOT = Path(__file__).resolve().parents[4]
REPORT_SECONDS = 5


@dataclass
class Context:
    directory: MachineDirectory
    scratch: Path
    programs: Path | None
    ssh: str
    timeout: int

    @cached_property
    def ports(self) -> Ports:
        return Ports(self.directory, self.scratch)

    @cached_property
    def etcd(self) -> Etcd:
        return Etcd(self.directory, self.ports.identity("cluster"))

    @cached_property
    def brokers(self) -> Brokers:
        for path in [self.programs] if self.programs else [None, ROOT / "build/dev/bin", ROOT / "build/release/bin"]:
            if cli := shutil.which("penstock", path=path):
                return Brokers(self.directory, Path(cli).absolute())
        raise ClusterError("the penstock CLI was not found: install it, or set --bin to its directory")

    def retry(self, attempt: Callable[[], T]) -> T:
        """Repeats the attempt until it raises no ClusterError or the timeout has passed."""
        start = reported_at = time.monotonic()
        reported = ""
        while True:
            try:
                return attempt()
            except ClusterError as error:
                now = time.monotonic()
                if now - start >= self.timeout:
                    raise
                if now - reported_at >= REPORT_SECONDS and str(error) != reported:
                    reported, reported_at = str(error), now
                    print(f"waiting: {error}", flush=True)
            time.sleep(0.5)

    def run_remote(self, name: str, address: str, script: str, tolerate: int = 0) -> int:
        """Runs a shell script on a machine, and returns its exit code: 0 or the tolerated one."""
        command = shlex.split(self.ssh.replace("{name}", name).replace("{address}", address))
        require(command[0])
        # The braces keep a truncated script from running, and its commands from consuming the script as input.
        code = subprocess.run([*command, "sh"], input=f"{{\nset -e\n{script}\n}} </dev/null\n", text=True).returncode
        if code not in (0, tolerate):
            raise ClusterError(
                f"the script for {name} failed with exit code {code} (run through {shlex.join(command)})"
            )
        return code
