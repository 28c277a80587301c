"""Runs deploy/demo --installed on copies of the installation that install_test.py creates."""

import os
import shutil
import subprocess
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory

SOURCE = Path(__file__).resolve().parents[3]
INSTALLED = Path(os.environ["PENSTOCK_BUILD"], "tests/installed/pre fix")
PROGRAMS = ("penstock", "penstock-broker", "penstock-worker")
# All that the demo finds in PATH besides Penstock: no compiler, CMake, apt or Python.
TOOLS = "awk bash cat dirname grep mkdir mktemp nproc readlink realpath rm sed setsid sleep tail uname wc"


def write_script(path, text):
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


class InstalledDemo(unittest.TestCase):
    def setUp(self):
        self.work = Path(self.enterContext(TemporaryDirectory(prefix="penstock demo."))).resolve()
        self.prefix = self.work / "prefix"
        shutil.copytree(INSTALLED, self.prefix, ignore=shutil.ignore_patterns("*.a", "share", "penstock-relay"))
        for name in ("deploy", "tests/testdata/junit"):
            shutil.copytree(SOURCE / name, self.work / "source" / name)
        (self.work / "tools").mkdir()
        for tool in TOOLS.split():
            (self.work / "tools" / tool).symlink_to(shutil.which(tool))

    def demo(self, code, path="prefix/bin"):
        port = subprocess.check_output(["bash", "-c", ". deploy/lib/ports.sh; free_port_pair"], cwd=SOURCE, text=True)
        done = subprocess.run(
            [self.work / "source/deploy/demo", "--installed", "--port", port.strip()],
            cwd=self.work,
            env={"PATH": f"{self.work / path}:{self.work}/tools", "TMPDIR": self.work},
            input="",
            capture_output=True,
            text=True,
        )
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def check_reports(self, path):
        done = self.demo(0, path)
        self.assertEqual(done.stderr, "")
        self.assertIn("served from the cache", done.stdout)
        self.assertIn("[5/5]", done.stdout)
        self.assertIn("</html>", (self.work / "reports/The-whole-run.html").read_text())
        self.assertFalse((self.work / "source/build").exists())

    def test_prefix(self):
        self.check_reports("prefix/bin")

    def test_symbolic_links(self):
        (self.work / "bin").mkdir()
        for name in PROGRAMS:
            (self.work / "bin" / name).symlink_to(self.prefix / "bin" / name)
        self.check_reports("bin")

    def test_layout_of_the_wheel(self):
        package = self.work / "venv/lib/python3.15/site-packages/penstock_bin"
        os.renames(self.prefix, package)
        for name in PROGRAMS:
            write_script(self.work / "venv/bin" / name, f'exec "{package}/bin/{name}" "$@"')
        self.check_reports("venv/bin")

    def test_missing_files_are_named(self):
        errors = {f"bin/{name}": f" {name} is not in PATH" for name in PROGRAMS}
        for name in ("lib/penstock/report_demo", "lib/penstock/plugins/penstock-report.so"):
            errors[name] = f"{name} is missing from {self.prefix}"
        for name, error in errors.items():
            hidden = (self.prefix / name).rename(self.work / "hidden")
            with self.subTest(name):
                done = self.demo(1)
                self.assertIn(error, done.stderr)
                self.assertNotIn("Starting a broker", done.stdout)
            hidden.rename(self.prefix / name)

    def test_program_that_does_not_start(self):
        write_script(self.prefix / "bin/penstock", "echo 'libgrpc.so: cannot open' >&2; exit 127")
        self.assertRegex(self.demo(1).stderr, "libgrpc.so: cannot open\n.*bin/penstock does not start")


if __name__ == "__main__":
    unittest.main()
