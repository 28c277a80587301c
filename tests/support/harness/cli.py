"""Runs the CLI against a test class's broker."""

import json
import os
import subprocess
from typing import Any

from harness.broker import SharedBroker
from harness.paths import BIN
from harness.waiting import LIMIT


class CliCase(SharedBroker):
    def environment(self, token: str = "") -> dict[str, str]:
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("PENSTOCK_")}
        return inherited | {"PENSTOCK_ENDPOINT": f"127.0.0.1:{self.b.grpc_port}", "PENSTOCK_TOKEN": token}

    def cli(self, *args: str, code: int = 0, stdin: bytes = b"", token: str = "") -> tuple[str, str]:
        """Checks the exit code, and returns standard output and standard error."""
        run = subprocess.run(
            [BIN / "penstock", *args],
            input=stdin,
            env=self.environment(token),
            cwd=self.b.folder,
            capture_output=True,
            timeout=LIMIT,
            check=False,
        )
        self.assertEqual(run.returncode, code, (args, run.stdout, run.stderr))
        return run.stdout.decode(), run.stderr.decode()

    def cli_json(self, *args: str) -> Any:
        return json.loads(self.cli(*args, "-o", "json")[0])
