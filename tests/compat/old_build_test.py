"""Caching and locking of old releases' builds, in a repository whose programs are text files."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from harness.paths import ROOT
from harness.tiers import main
from harness.waiting import LIMIT, until

PROJECT = """
cmake_minimum_required(VERSION 4.4)
project(Toy NONE)
add_custom_target(penstock-broker COMMAND sh ${PROJECT_SOURCE_DIR}/compile)
add_custom_target(penstock)
add_custom_target(unneeded ALL COMMAND false)
"""
COMPILE = """
mkdir -p bin
cp ../version bin/penstock-broker
cat ../version >>"$TOY/builds"
while [ -e "$TOY/hold" ]; do sleep 0.02; done
[ ! -e "$TOY/fail" ] && cp ../version bin/penstock
"""


class OldBuild(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="old build ")))
        shutil.copytree(ROOT / "tests/support/harness", self.root / "tests/support/harness")
        (self.root / "CMakeLists.txt").write_text(PROJECT)
        (self.root / "compile").write_text(COMPILE)
        (self.root / "builds").touch()
        self.environment = {"PATH": os.environ["PATH"], "HOME": self.root, "TOY": self.root}
        self.git("init")
        for version in "12":
            (self.root / "version").write_text(version)
            self.git("add", "CMakeLists.txt", "compile", "version")
            self.git("-c", "user.name=Test", "-c", "user.email=test@example.com", "commit", "-m", version)
            self.git("tag", f"v{version}")

    def git(self, *arguments):
        subprocess.run(["git", *arguments], cwd=self.root, env=self.environment, check=True, capture_output=True)

    def start(self, commit):
        process = subprocess.Popen(
            [sys.executable, "-m", "harness.old_build", commit],
            cwd=self.root / "tests/support",
            env=self.environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.enterContext(process)
        self.addCleanup((self.root / "hold").unlink, missing_ok=True)
        return process

    def last_line(self, process, code=0):
        output, _ = process.communicate(timeout=LIMIT)
        self.assertEqual(process.returncode, code, output)
        return output.splitlines()[-1]

    def version(self, process):
        return Path(self.last_line(process), "penstock").read_text()

    def builds(self):
        return (self.root / "builds").read_text()

    def start_held_build(self):
        (self.root / "hold").touch()
        process = self.start("v1")
        until("the build starts", self.builds)
        return process

    def assert_next_caller_waits(self):
        process = self.start("v1")
        self.assertIn("waiting for another build", process.stdout.readline())
        (self.root / "hold").unlink()
        self.assertEqual(self.version(process), "1")

    def test_each_commit_is_built_once(self):
        versions = [self.version(self.start(commit)) for commit in ("v1", "v2", "v1", "HEAD")]
        self.assertEqual(versions, ["1", "2", "1", "2"])
        self.assertEqual(self.builds(), "12")

    def test_concurrent_callers_share_one_build(self):
        first = self.start_held_build()
        self.assert_next_caller_waits()
        self.assertEqual(self.version(first), "1")
        self.assertEqual(self.builds(), "1")

    def test_the_build_of_a_killed_caller_keeps_the_lock(self):
        first = self.start_held_build()
        first.kill()
        first.wait()
        self.assert_next_caller_waits()

    def test_a_failed_build_is_not_cached(self):
        (self.root / "fail").touch()
        self.last_line(self.start("v1"), code=1)
        (self.root / "fail").unlink()
        self.assertEqual(self.version(self.start("v1")), "1")
        self.assertEqual(self.builds(), "11")

    def test_an_unknown_commit_is_skipped(self):
        self.assertEqual(self.last_line(self.start("v0"), code=77), "skipped: needs a clone with the commit v0")

    def test_prebuilt_programs_must_exist_and_apply_to_one_release(self):
        self.environment["PENSTOCK_OLD_BIN_v0"] = self.root
        (self.root / "penstock").write_text("prebuilt")
        self.assertIn("has no penstock-broker", self.last_line(self.start("v0"), code=1))
        (self.root / "penstock-broker").touch()
        self.assertEqual(self.version(self.start("v0")), "prebuilt")
        self.assertEqual(self.version(self.start("v1")), "1")


if __name__ == "__main__":
    main()
