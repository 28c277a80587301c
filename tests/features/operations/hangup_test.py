#!/usr/bin/python3
"""SIGHUP reopens the log of each server program, and stops only a program whose terminal is gone."""

import json
import os
import pty
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness.paths import BIN
from harness.ports import reserved_port
from harness.waiting import LIMIT, until


class Hangup(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        client = {"broker": f"127.0.0.1:{self.enterContext(reserved_port())}", "health_address": "127.0.0.1:0"}
        self.configs = {
            "broker": {"grpc": {"address": "127.0.0.1:0"}, "http": {"address": ""}, "disk": {"ballast": 0}},
            "worker": client | {"queues": ["q"], "handlers": [{"type": "t", "command": ["/bin/true"]}]},
            "relay": client | {"sources": [{"name": "shop", "sqlite": {"path": "shop.db"}}]},
        }

    def start(self, program, *options, stderr=None):
        config = self.directory / f"{program}.yaml"
        config.write_text(json.dumps(self.configs[program]))
        command = ["env", "--default-signal=HUP", BIN / f"penstock-{program}", "--config", config, *options]
        process = self.enterContext(subprocess.Popen(command, cwd=self.directory, stderr=stderr))
        self.addCleanup(process.kill)
        return process

    def await_log(self, process, log, text):
        until(lambda: process.poll() is not None or (log.is_file() and text in log.read_text()))
        self.assertIsNone(process.poll())

    def test_each_program_continues_in_a_new_file(self):
        for program in self.configs:
            with self.subTest(program):
                log = self.directory / f"{program}.log"
                process = self.start(program, "--log.file", log, "--log.format", "json")
                self.await_log(process, log, "\n")
                for generation in (".1", ".2"):
                    rotated = log.rename(log.with_suffix(generation))
                    process.send_signal(signal.SIGHUP)
                    self.await_log(process, log, '"message":"SIGHUP: reopened')
                    open_files = {os.path.realpath(fd) for fd in Path(f"/proc/{process.pid}/fd").iterdir()}
                    self.assertNotIn(str(rotated), open_files)

    def test_a_file_that_cannot_be_opened_is_reported_in_the_previous_one(self):
        log = self.directory / "broker.log"
        process = self.start("broker", "--log.file", log)
        self.await_log(process, log, "ready grpc=")
        rotated = log.rename(log.with_suffix(".1"))
        log.mkdir()
        process.send_signal(signal.SIGHUP)
        self.await_log(process, rotated, "Is a directory")

    def test_a_broker_stops_only_when_its_terminal_is_closed(self):
        master, slave = pty.openpty()
        process = self.start("broker", stderr=slave)
        os.close(slave)
        with os.fdopen(master) as terminal:
            next(line for line in terminal if "ready grpc=" in line)
            process.send_signal(signal.SIGHUP)
            next(line for line in terminal if "SIGHUP: reopened" in line)
        process.send_signal(signal.SIGHUP)
        self.assertEqual(process.wait(LIMIT), 0)


if __name__ == "__main__":
    unittest.main()
