#!/usr/bin/python3
"""Secrets in the output of --print-config."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness.paths import BIN
from harness.tiers import main


class PrintConfig(unittest.TestCase):
    def print_config(self, text: str) -> subprocess.CompletedProcess[str]:
        config = Path(self.enterContext(tempfile.TemporaryDirectory())) / "worker.yaml"
        config.write_text(text)
        command = [str(BIN / "penstock-worker"), "--config", str(config), "--print-config"]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def test_secrets_are_redacted_and_the_output_is_not_a_configuration(self) -> None:
        http = {
            "url": "https://hooks.example:8443/hunter2?code=hunter2",
            "proxy": "http://user:hunter2@proxy.example",
            "headers": {"X-Team": "hunter2"},
            "token_command": ["echo", "hunter2"],
        }
        environment = {"API_TOKEN": "hunter2", "DATABASE": "postgres://app:hunter2@db/shop", "MODE": "visible"}
        handlers = [{"type": "a", "http": http}, {"type": "b", "command": ["cat"], "environment": environment}]
        printed = self.print_config(json.dumps({"queues": ["q"], "handlers": handlers}))
        self.assertNotIn("hunter2", printed.stdout)
        for text in ("https://hooks.example:8443/", "@proxy.example", "X-Team", "echo", "@db/shop", "visible"):
            self.assertIn(text, printed.stdout, printed.stderr)
        again = self.print_config(printed.stdout)
        self.assertEqual(again.returncode, 78)
        self.assertIn("copy it from the original file", again.stderr)


if __name__ == "__main__":
    main()
