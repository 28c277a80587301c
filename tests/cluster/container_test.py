#!/usr/bin/python3
"""The programs under a container's conditions: cgroup limits, and a volume that belongs to root."""

import os
import re
import shutil
import subprocess
import unittest
from pathlib import Path

from harness.paths import BIN
from program_case import ECHO, TIMEOUT, ProgramCase

MIB = 1 << 20
NOBODY = 65534
V2 = ("0::/pod/app\n", "1 0 0:1 / @ rw shared:9 - cgroup2 cgroup2 rw\n")
# As under Docker: only the container's own group is mounted.
V1 = (
    "3:cpuset:/\n2:cpu,cpuacct:/docker/a:b\n1:memory:/docker/a:b\n0::/\n",
    "1 0 0:1 /docker/a:b @/memory ro - cgroup cgroup rw,memory\n"
    "2 0 0:2 /docker/a:b @/cpu ro - cgroup cgroup rw,cpu,cpuacct\n",
)
DEFAULTS = {"memory": "1 GiB", "mailbox": "64 MiB", "block_cache": "128 MiB", "memtables": "96 MiB"}
IN_768_MIB = {"memory": "384 MiB", "mailbox": "24 MiB", "block_cache": "48 MiB", "memtables": "36 MiB"}


class Cgroups(ProgramCase):
    """The cgroup files are simulated, because a machine has each controller in only one version."""

    def limit(self, version: tuple[str, str], files: dict[str, object]) -> None:
        root = self.folder / "control groups"
        for name, value in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(f"{value}\n")
        (self.folder / "cgroup").write_text(version[0])
        (self.folder / "mountinfo").write_text(version[1].replace("@", str(root).replace(" ", r"\040")))
        script = 'for file in cgroup mountinfo; do mount --bind $file /proc/$$/$file; done; exec "$@"'
        self.prefix = ("unshare", "--mount", "sh", "-ec", script, "sh")

    def sizes(self, *options: str) -> dict[str, str]:
        command = [*self.prefix, BIN / "penstock-broker", "--print-config", *options]
        config = subprocess.check_output(command, cwd=self.folder, env=self.environment, text=True)
        return dict(re.findall(rf"\b({'|'.join(DEFAULTS)}): \"?(\d+ \w+)", config))

    def startup_log(self, *options: str) -> str:
        broker, _ = self.start_broker(*options, prefix=self.prefix)
        return broker.log()

    def test_version_2_applies_the_lowest_limit_of_all_ancestors(self) -> None:
        self.limit(V2, {"pod/app/memory.max": "max", "pod/app/cpu.max": "max 100000"})
        self.assertEqual(self.sizes(), DEFAULTS)
        self.limit(V2, {"pod/app/memory.max": 8192 * MIB})
        self.assertEqual(self.sizes(), DEFAULTS)
        self.limit(V2, {"pod/memory.max": 768 * MIB, "pod/cpu.max": "50000 100000"})
        self.assertEqual(self.sizes(), IN_768_MIB)
        self.assertIn(f"cpus=1 memory_budget={384 * MIB}", self.startup_log())

    def test_version_1(self) -> None:
        self.limit(V1, {"memory/memory.limit_in_bytes": 9223372036854771712, "cpu/cpu.cfs_period_us": 100000})
        self.assertEqual(self.sizes(), DEFAULTS)
        self.limit(V1, {"memory/memory.limit_in_bytes": 768 * MIB, "cpu/cpu.cfs_quota_us": 100000})
        self.assertEqual(self.sizes(), IN_768_MIB)
        self.assertIn("cpus=1 ", self.startup_log())

    def test_configured_values_stay_and_remain_valid(self) -> None:
        self.limit(("0::/\n", V2[1]), {"memory.max": 64 * MIB, "cpu.max": "150000 100000"})
        self.assertEqual(self.sizes()["memory"], "128 MiB")
        self.assertEqual(self.sizes("--limits.memory=1GiB"), DEFAULTS)
        self.assertEqual(self.sizes("--storage.block-cache=400MiB")["memory"], "816 MiB")
        self.assertEqual(self.sizes("--storage.memtables=100MiB")["block_cache"], "100 MiB")
        self.assertEqual(self.sizes("--limits.message=32MiB")["mailbox"], "32 MiB")
        log = self.startup_log("--limits.memory=1GiB")
        self.assertIn("limits.memory exceeds the cgroup's memory limit", log)
        self.assertIn(f"cpus={min(2, len(os.sched_getaffinity(0)))} ", log)

    def test_the_worker_warns_if_its_programs_may_not_fit(self) -> None:
        self.limit(V2, {"pod/app/memory.max": 512 * MIB, "pod/app/cpu.max": "10000 100000"})
        _, address = self.start_broker()
        for slots, warns in ((2, False), (3, True)):
            handler = {**ECHO, "type": f"t{slots}", "memory_max": "256MiB", "max_concurrency": slots}
            worker = self.start_worker(handler, f"--broker={address}", "--log.level=debug", prefix=self.prefix)
            self.run_task(f"t{slots}")
            worker.terminate()
            worker.wait(TIMEOUT)
            self.assertIn("resources cpus=1", self.log("worker"))
            self.assertEqual("may exceed the cgroup's memory limit" in self.log("worker"), warns)


class FreshVolume(ProgramCase):
    def volume(self, name: str) -> Path:
        """An ext4 volume as Kubernetes mounts it with fsGroup."""
        path = self.folder / name
        (path / "lost+found").mkdir(0o700, parents=True)
        os.chown(path, 0, NOBODY)
        path.chmod(0o2775)
        return path

    def unprivileged(self, *arguments: str, code: int = 0) -> str:
        user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        command = [*user, "./penstock-broker", *arguments]
        ran = subprocess.run(command, cwd=self.folder, env=self.environment, capture_output=True, text=True)
        self.assertEqual(ran.returncode, code, ran.stdout + ran.stderr)
        return ran.stderr

    def test_restore_and_repair_accept_it(self) -> None:
        broker, _ = self.start_broker("--backup.dir", "backups")
        task = self.run_program("penstock", "enqueue", "q", "t", "x", "-o", "name", "--timeout=2m")
        self.run_program("penstock", "backup", "create")
        broker.terminate()
        broker.wait(TIMEOUT)
        shutil.copy(BIN / "penstock-broker", self.folder)  # The checkout may be private.
        subprocess.run(["chown", "-R", str(NOBODY), self.folder], check=True)

        restored = self.volume("restored")
        restore = ("--restore", "backups/default", "--data-dir", "restored")
        self.assertIn("backup 9 not found", self.run_program("penstock-broker", *restore, "--backup=9", code=78))
        self.assertEqual(os.listdir(restored), ["lost+found"], "a failed restore removes only its own files")
        restored.chmod(0o2775)
        subprocess.run(["chown", "-R", str(NOBODY), self.folder / "backups"], check=True)
        self.unprivileged(*restore)
        self.assertIn("is not empty", self.unprivileged(*restore, code=78))
        self.volume("repaired")
        self.unprivileged("--data-dir", "restored", "--repair", "--to", "repaired")
        _, address = self.start_broker(name="repaired")
        self.run_program("penstock", "task", "get", task, "--timeout=2m", PENSTOCK_ENDPOINT=address)


if __name__ == "__main__":
    unittest.main()
