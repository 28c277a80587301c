#!/usr/bin/python3
"""The programs' connection settings, flags and signals, and the exit of a worker with stuck handlers."""

import os
import subprocess
import unittest

from harness.paths import BIN
from kit.relay import Relay
from program_case import ECHO, TIMEOUT, ProgramCase


class Settings(ProgramCase):
    def start_tls_broker(self):
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert"
        names = ["-subj", "/CN=test", "-addext", "subjectAltName=DNS:broker.test"]
        subprocess.run([*command.split(), *names], cwd=self.folder, check=True, capture_output=True)
        self.start_broker("--tls.cert=cert", "--tls.key=key", "--tls.client-ca=cert")

    def test_all_programs_accept_the_connection_variables(self):
        tls = {"": "true", "_CA": "cert", "_CERT": "cert", "_KEY": "key", "_SERVER_NAME": "broker.test"}
        self.environment |= {f"PENSTOCK_TLS{name}": value for name, value in tls.items()}
        self.start_tls_broker()
        self.run_program("penstock", "queue", "list")
        self.start_worker(ECHO)
        self.assertEqual(self.run_task("echo", "hello"), "hello")
        self.assertNotIn("PENSTOCK_", self.log("broker") + self.log("worker"))

    def test_system_roots_and_server_name_as_flags(self):
        self.start_tls_broker()
        flags = ["--tls-cert=cert", "--tls-key=key", "--tls-server-name=broker.test"]
        self.assertIn("system's root certificates", self.run_program("penstock", "queue", "list", *flags, code=5))
        self.environment["SSL_CERT_FILE"] = "cert"
        self.start_worker(ECHO, *(flag.replace("tls-", "tls.") for flag in flags))
        self.assertEqual(self.run_program("penstock", "enqueue", "q", "echo", "hello", "--wait", *flags), "hello")

    def test_the_cli_obeys_the_tls_switch(self):
        self.start_broker()
        command = ["penstock", "queue", "list"]
        self.run_program(*command, PENSTOCK_TLS="0", PENSTOCK_TLS_CA="missing")
        self.run_program(*command, "--tls-ca=", PENSTOCK_TLS_CA="missing")
        self.assertIn("TLS", self.run_program(*command, code=5, PENSTOCK_TLS="1"))
        self.assertIn("TLS", self.run_program(*command, "--tls", code=5))
        self.assertIn("PENSTOCK_TLS", self.run_program(*command, code=2, PENSTOCK_TLS="maybe"))

    def test_a_flag_with_an_empty_value_leaves_the_next_argument_alone(self):
        self.assertIn("valid", self.run_program("penstock-broker", "--http.address=", "--check-config"))
        self.assertEqual(self.start_worker(ECHO, "--name=", "--check-config").wait(TIMEOUT), 0)
        self.start_broker()
        task = self.run_program("penstock", "enqueue", "--group=", "q", "t", "x", "--tag", "--key=")
        self.assertIn('"--key="', self.run_program("penstock", "task", "get", task, "-o", "json"))

    def test_the_cli_reaches_a_list_of_brokers_that_connect_slowly(self):
        _, address = self.start_broker()
        relays = [Relay(address), Relay(address)]
        for relay, behavior in zip(relays, ["refuse", "delay connects 1.3"], strict=True):
            self.addCleanup(relay.close)
            relay.do(behavior)
        endpoints = ",".join(relay.endpoint for relay in relays)
        self.run_program("penstock", "--endpoint", endpoints, "--timeout=100s", "enqueue", "q", "t", "x")


class Handlers(ProgramCase):
    def test_programs_inherit_no_ignored_or_blocked_signals(self):
        _, address = self.start_broker()
        handler = {"type": "signals", "command": ["grep", "-E", "Sig(Blk|Ign)", "/proc/self/status"]}
        prefix = ["env", "--ignore-signal=HUP,INT,TERM,CHLD", "--block-signal=TERM"]
        worker = self.start_worker(handler, "--broker", address, prefix=prefix)
        masks = self.run_task("signals").split()[1::2]
        self.assertEqual([int(mask, 16) & 0x7FFFFFFF for mask in masks], [0, 0])
        worker.terminate()
        self.assertEqual(worker.wait(TIMEOUT), 0)

    def test_too_many_stuck_plugin_handlers_exit_with_70(self):
        _, address = self.start_broker()
        os.mkfifo(self.folder / "never")
        plugin = next(BIN.parent.rglob("crashing_plugin.so"))
        worker = self.start_worker({"plugin": str(plugin)}, "--broker", address, "--concurrency=1")
        for _ in range(2):
            self.run_program("penstock", "enqueue", "q", "hold", "never", "--run-timeout=50ms")
        self.assertEqual(worker.wait(TIMEOUT), 70)
        self.assertIn("max_stuck", self.log("worker"))


if __name__ == "__main__":
    unittest.main()
