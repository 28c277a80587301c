"""Checks the warnings of deploy/package about outdated packages, with the real apt on a small system of its own."""

import os
import shutil
import sys
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "deploy/packaging"))

from artifacts.tools import write
from artifacts.updates import update_warnings


class Updates(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(TemporaryDirectory()))
        sources = (f"deb [trusted=yes] file:/repository {suite} main\n" for suite in ("stable", "stable-security"))
        write(self.root / "etc/apt/sources.list", "".join(sources))
        installed = dict.fromkeys(("current", "insecure++", "outdated", "superseded"), 2)
        self.write_packages(self.root / "var/lib/dpkg/status", installed, "Status: install ok installed\n")
        self.write_packages(self.list_of("stable"), {"current": 1, "outdated": 3, "superseded": 4})
        security = {"current": 2, "insecure++": 3, "outdated": 1, "superseded": 3}
        self.write_packages(self.list_of("stable-security"), security)

    def list_of(self, suite: str) -> Path:
        return self.root / f"var/lib/apt/lists/_repository_dists_{suite}_main_binary-arm64_Packages"

    def write_packages(self, file: Path, versions: dict[str, int], extra: str = "") -> None:
        entries = (f"Package: {name}\nVersion: {versions[name]}\nArchitecture: arm64\n{extra}\n" for name in versions)
        write(file, "".join(entries))

    def warnings(self, *names: str) -> list[str]:
        return update_warnings(self.root, [f"{name}:arm64" for name in names])

    def test_only_bundled_packages_count(self) -> None:
        self.assertEqual(self.warnings("current"), [])

    def test_pending_updates_are_listed(self) -> None:
        [warning] = self.warnings("current", "insecure++", "outdated", "superseded")
        expected = ["insecure++ 2 (security update)", "outdated 2", "superseded 2 (security update)"]
        self.assertEqual(warning.split("\n  ")[1:], expected)

    def test_an_old_list_is_reported(self) -> None:
        os.utime(self.list_of("stable-security"), (0, 0))
        self.assertIn("apt-get update", self.warnings("current")[0])

    def test_a_system_without_apt_is_reported(self) -> None:
        for name in ("etc/apt", "var/lib/apt"):
            shutil.rmtree(self.root / name)
        self.assertIn("apt-get update", self.warnings("current")[0])


if __name__ == "__main__":
    unittest.main()
