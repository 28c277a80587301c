#!/usr/bin/python3
"""The metrics port of penstock-worker, the profiling routes, and the errors of `penstock debug profile`."""

import gzip
import json
import os
import select
import socket
import subprocess

from harness.broker import Broker
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until
from profiled import ProfilingCase, get, handles_sigprof, request


class Routes(ProfilingCase):
    def test_worker_reports_attempts_and_stays_live_while_it_drains(self) -> None:
        worker = self.start_worker()
        self.cli("task", "wait", self.enqueue("sh", "exit 0"))
        self.cli("task", "wait", self.enqueue("sh", "exit 65"), code=1)
        gate = self.b.folder / "gate"
        os.mkfifo(gate)
        self.enqueue("sh", f"cat {gate}")
        with gate.open("w"):
            worker.process.terminate()
            until(lambda: get(worker.port, "/readyz")[0] == 503)
            status, body = get(worker.port, "/healthz")
            self.assertEqual((status, json.loads(body)["running"]), (200, 1))
            metrics = get(worker.port, "/metrics")[1].decode()
        for series in (
            "busy_slots 1",
            "draining 1",
            'attempts_total{type="sh",outcome="completed"} 1',
            'attempts_total{type="sh",outcome="failed"} 1',
            'handler_seconds_count{type="sh"} 2',
        ):
            self.assertIn(f"\npenstock_worker_{series}\n", metrics)
        self.assertEqual(worker.process.wait(LIMIT), 0)

    def test_invalid_configuration_is_rejected(self) -> None:
        worker, broker = self.worker_command(), [str(BIN / "penstock-broker"), "--http.profiling"]
        for command, message in (
            ([*worker, "--check-config", "--health-address", "7424"], "expected host:port"),
            ([*worker, "--check-config", "--health-address="], "set health_address"),
            ([*worker, "--health-address", f"127.0.0.1:{self.b.http_port}"], "health_address: cannot listen"),
            ([*broker, "--check-config", "--http.address="], "set http.address"),
            ([*broker, "--dev"], "set http.address"),
        ):
            run = subprocess.run(command, env=self.environment(), capture_output=True, text=True, timeout=LIMIT)
            self.assertEqual(run.returncode, 78, command)
            self.assertIn(message, run.stderr)

    def test_profiling_is_off_by_default(self) -> None:
        broker = self.broker(dev=True)
        worker = self.start_worker(self.worker_command(profiling=None))
        for process, port, option in (
            (broker.process, broker.http_port, "http.profiling"),
            (worker.process, worker.port, "profiling"),
        ):
            for name in ("profile", "heap", "allocs"):
                self.assertEqual(get(port, f"/debug/pprof/{name}")[0], 404)
            error = self.cli("debug", "profile", "--address", f"127.0.0.1:{port}", code=6)[1]
            self.assertIn(f"set {option} to true", error)
            self.assertFalse(handles_sigprof(process.pid))

    def test_invalid_parameters_are_rejected(self) -> None:
        for query in ("seconds=0", "seconds=601", "seconds=1.5", "seconds", "seconds=1&seconds=2", "hz=1"):
            self.assertEqual(get(self.b.http_port, f"/debug/pprof/profile?{query}")[0], 400, query)
        self.assertEqual(get(self.b.http_port, "/debug/pprof/heap?seconds=1")[0], 400)

    def test_a_profile_blocks_neither_probes_nor_shutdown(self) -> None:
        broker = Broker("--http.profiling")
        self.addCleanup(broker.close)
        worker = self.start_worker()
        for process, port in ((worker.process, worker.port), (broker.process, broker.http_port)):
            self.start_long_profile(process.pid, port)
            for path in ("/healthz", "/readyz", "/metrics", "/debug/pprof/heap"):
                self.assertEqual(get(port, path)[0], 200, path)
            process.terminate()
            self.assertEqual(process.wait(LIMIT), 0)

    def test_concurrent_profiles_are_limited_and_end_with_their_clients(self) -> None:
        port = self.start_worker().port
        connections = [request(port, "/debug/pprof/profile?seconds=600") for _ in range(9)]
        (rejected,) = select.select([connection.sock for connection in connections], [], [], LIMIT)[0]
        self.assertIn(b" 503 ", rejected.recv(100))
        self.assertEqual(get(port, "/healthz")[0], 200)
        for connection in connections:
            connection.close()
        until(lambda: get(port, "/debug/pprof/heap")[0] == 200)

    def test_heap_profile_reports_an_allocator_without_profiling(self) -> None:
        worker = self.start_worker(["env", "MALLOC_CONF=prof:false", *self.worker_command()])
        error = self.cli("debug", "profile", "heap", "--address", f"127.0.0.1:{worker.port}", code=6)[1]
        self.assertIn("heap profiles require jemalloc", error)

    def test_cli_saves_a_profile_and_keeps_it_after_errors(self) -> None:
        address = f"--address=127.0.0.1:{self.b.http_port}"
        file = self.b.folder / self.cli_json("debug", "profile", "heap", address)["file"]
        saved = file.read_bytes()
        self.assertIn(b"inuse_space", gzip.decompress(saved))
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        for arguments, code, message in (
            (["heap"], 2, "set --address"),
            (["heap", "--address=nonsense"], 2, "expected host:port"),
            (["heap", address, "--duration=5s"], 2, "snapshot"),
            (["cpu", address, "--duration=1500ms"], 2, "whole seconds"),
            (["cpu", address, "--duration=10m", "--file=missing/cpu"], 1, "cannot write missing/cpu"),
            (["heap", address, "--file=/dev/full"], 1, "No space left"),
            (["heap", f"--address=127.0.0.1:{self.b.web_port}"], 3, "serves no profiles"),
            (["heap", f"--address=127.0.0.1:{silent}", "--timeout=10ms"], 5, "cannot profile"),
        ):
            self.assertIn(message, self.cli("debug", "profile", *arguments, code=code)[1])
        self.assertEqual(file.read_bytes(), saved)


main()
