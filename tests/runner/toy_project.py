"""A small CMake project with a copy of the test runner, for the runner's own tests."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
HANG_SECONDS = 200


class ToyProject(unittest.TestCase):
    def project(self, checks: str, *fifos: str) -> None:
        """Creates the FIFOs in build/. Commands of the project run in a subdirectory of it."""
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="runner test ")))
        self.cache = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="runner cache ")))
        self.command: list[str | Path] = [sys.executable, self.root / "tests/runner/main.py"]
        for directory in ("cmake", "deploy/lib", "tests/runner"):
            shutil.copytree(ROOT / directory, self.root / directory, ignore=shutil.ignore_patterns(".*", "__*"))
        for file in ("CMakePresets.json", ".gitignore", "deploy/test"):
            shutil.copy(ROOT / file, self.root / file)
        self.write("tests/allowed_skips.txt", "")
        self.write(
            "CMakeLists.txt",
            f"""cmake_minimum_required(VERSION 4.4)
            project(Small NONE)
            enable_testing()
            include(cmake/PenstockTests.cmake)
            penstock_check(linter COMMAND true AREA lint)
            set(PENSTOCK_AREA small)
            {checks}""",
        )
        (self.root / "build").mkdir()
        for name in fifos:
            os.mkfifo(self.root / "build" / name)
        subprocess.run("git init --quiet && git add CMakeLists.txt", shell=True, cwd=self.root, check=True)

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def fake_programs(self, scripts: dict[str, str]) -> str:
        """Returns a PATH that finds them first."""
        for name, script in scripts.items():
            self.write(f"build/fakes/{name}", f"#!/bin/sh\n{script}\n")
            (self.root / "build/fakes" / name).chmod(0o755)
        return f"{self.root}/build/fakes:{os.environ['PATH']}"

    def start(self, arguments: str, **environment: str) -> subprocess.Popen[str]:
        isolated = {"CI": "", "TMPDIR": str(self.root / "build"), "XDG_CACHE_HOME": str(self.cache)}
        runner = subprocess.Popen(
            [*self.command, "--jobs=1", *arguments.split()],
            env={**os.environ, **isolated, **environment},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
            # A shell starts background jobs with SIGINT ignored.
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        )
        self.enterContext(runner)
        self.addCleanup(runner.terminate)
        return runner

    def expect(self, arguments: str, code: int, last_line: str, *words: str, **environment: str) -> str:
        runner = self.start(arguments, **environment)
        output, _ = runner.communicate(timeout=HANG_SECONDS)
        self.assertEqual(runner.returncode, code, output)
        self.assertIn(last_line, output.splitlines()[-1], output)
        for word in words:
            self.assertIn(word, output)
        return output
