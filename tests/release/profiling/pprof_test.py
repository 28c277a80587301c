#!/usr/bin/python3
"""The real pprof reads the profiles without the binaries, and profiling does not disturb handlers."""

import os
import shutil
import signal
import subprocess
from pathlib import Path

from harness.paths import BIN, BUILD
from harness.tiers import main
from harness.waiting import LIMIT, until
from profiled import ProfilingCase, Worker, get

HANDLERS = [
    {"plugin": str(BUILD / "tests/release/profiling/workload_plugin.so")},
    {"type": "sh", "command": ["/bin/sh"]},
]
BURNER = "workload::Burner::operator()"


class Pprof(ProfilingCase):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        # Go builds the tool on first use, which must not compete with a test's load.
        subprocess.run(["go", "tool", "-n", "pprof"], stdout=subprocess.DEVNULL, check=True)

    def pprof(self, source: str, *options: str) -> str:
        run = subprocess.run(
            ["go", "tool", "pprof", "-symbolize=none", "-nodefraction=0", f"-timeout={LIMIT}", *options, source],
            env=os.environ | {"PPROF_TMPDIR": str(self.b.folder)},
            cwd=self.b.folder,
            capture_output=True,
            text=True,
        )
        self.assertEqual(run.returncode, 0, run.stderr)
        return run.stdout

    def top(self, source: str, unit: str) -> dict[str, float]:
        """Maps all functions on the sampled stacks to their own (flat) values."""
        rows = self.pprof(source, "-top", f"-unit={unit}").partition("cum%\n")[2].splitlines()
        return {row.split(maxsplit=5)[5]: float(row.split()[0].removesuffix(unit)) for row in rows}

    def cpu(self, port: int) -> dict[str, float]:
        return self.top(f"http://127.0.0.1:{port}/debug/pprof/profile?seconds=1", "ms")

    def heap(self, port: int, route: str = "heap") -> dict[str, float]:
        return self.top(f"http://127.0.0.1:{port}/debug/pprof/{route}", "MB")

    def plugin_worker(self, program: Path = BIN / "penstock-worker") -> Worker:
        return self.start_worker(self.worker_command(program, handlers=HANDLERS))

    def test_broker_profiles_name_functions_of_the_broker_and_its_libraries(self) -> None:
        broker = self.broker("--http.profiling")
        self.start_long_profile(broker.process.pid, broker.http_port)
        command = [BIN / "penstock", "-e", f"127.0.0.1:{broker.grpc_port}", "bench", "both"]
        load = subprocess.Popen([*command, "--tasks=10000000", "--in-flight=16"], stdout=subprocess.DEVNULL)
        self.enterContext(load)
        self.addCleanup(load.kill)

        def has_names(profile: dict[str, float]) -> bool:
            self.assertIsNone(load.poll())
            return all(any(name.startswith(part) for name in profile) for part in ("penstock::broker::", "rocksdb::"))

        until(lambda: has_names(self.cpu(broker.http_port)))
        until(lambda: has_names(self.heap(broker.http_port)))

    def test_cli_profile_names_plugin_functions_and_a_deleted_program(self) -> None:
        program = Path(shutil.copy(BIN / "penstock-worker", self.b.folder / "old worker"))
        worker = self.plugin_worker(program)
        program.unlink()
        self.enqueue("burn")

        def record() -> dict[str, float]:
            self.cli("debug", "profile", "--duration=1s", f"--address=127.0.0.1:{worker.port}")
            return self.top("cpu.pb.gz", "ms")

        until(lambda: record().get(BURNER))
        self.assertIn("penstock::Executor::Shared::Work", self.top("cpu.pb.gz", "ms"))
        self.assertIn("samples/count cpu/nanoseconds", self.pprof("cpu.pb.gz", "-raw"))

    def test_heap_profile_estimates_the_memory_in_use(self) -> None:
        port = self.plugin_worker().port
        self.cli("task", "wait", self.enqueue("allocate"))
        for route in ("heap", "allocs"):
            # About 500 samples: the tolerance is eight standard deviations.
            self.assertAlmostEqual(self.heap(port, route)["workload::Allocate"], 256, delta=90)
        self.cli("task", "wait", self.enqueue("free"))
        self.assertLess(self.heap(port).get("workload::Allocate", 0), 2)

    def test_system_calls_exceptions_and_child_processes_are_undisturbed(self) -> None:
        worker = self.plugin_worker()
        self.start_long_profile(worker.process.pid, worker.port)
        stop = self.b.folder / "stop"
        tasks = [self.enqueue(name, str(stop)) for name in ("sleep", "sleep", "throw", "fork", "wrong-unwind")]
        tasks.append(self.enqueue("sh", f"until [ -e {stop} ]; do :; done"))
        unseen = {BURNER, "workload::Throw", "workload::BurnWithWrongUnwindTable"}

        def all_sampled() -> bool:
            unseen.difference_update(self.cpu(worker.port))
            return not unseen

        for _ in range(3):
            until(all_sampled)
        stop.touch()
        for task in tasks:
            self.cli("task", "wait", task)
        self.assertEqual(get(worker.port, "/readyz")[0], 200)

    def test_a_real_crash_still_ends_the_process(self) -> None:
        worker = self.plugin_worker()
        self.start_long_profile(worker.process.pid, worker.port)
        self.enqueue("crash")
        self.assertEqual(worker.process.wait(LIMIT), -signal.SIGSEGV)


main()
