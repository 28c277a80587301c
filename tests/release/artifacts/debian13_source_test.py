"""Runs deploy/demo on a minimal Debian 13: it installs packages, builds without warnings and generates reports."""

import os
import re
import shutil
import subprocess
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory

from containers import run
from release import DEMO_FILES, SOURCE, debian_archive

CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
COMPILER_CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "penstock/ccache-debian13")
BUILD_LOGS = ("logs/configure-dev.log", "logs/build-dev.log", "dev/broker/dashboard/npm.log")
# As CMake, GCC, the linker, npm, Node.js and esbuild write it. ccache repeats the warnings of a cached compilation.
WARNING = re.compile(r"^.*(?:warn(?:ing)?\b|without its dashboard).*", re.IGNORECASE | re.MULTILINE)
ENTER = """
mount --rbind /dev "$1/dev"
mount -t proc proc "$1/proc"
mount --bind --mkdir "$2" "$1/root/.cache/ccache"
chroot "$1" /source/deploy/install-toolchain /toolchain
exec chroot "$1" /source/deploy/demo --port 17430 --out /reports
"""


class Debian13(unittest.TestCase):
    def test_demo(self) -> None:
        root = Path(self.enterContext(TemporaryDirectory(prefix="penstock-debian-")))
        run("tar", "-xf", debian_archive("trixie"), "-C", root)
        self.assertIn('VERSION_ID="13"', (root / "usr/lib/os-release").read_text())
        for name in filter(None, run("git", "ls-files", "-z", cwd=SOURCE).split("\0")):
            (root / "source" / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(SOURCE / name, root / "source" / name, follow_symlinks=False)

        shutil.copy(run("sh", "-c", "command -v micromamba").strip(), root / "usr/bin")

        # apt, micromamba and npm use this machine's network, so they need its resolver and certificate authorities.
        shutil.copy("/etc/resolv.conf", root / "etc/resolv.conf")
        shutil.copy(CERTIFICATES, root / "host.crt")
        (root / "etc/apt/apt.conf.d/host").write_text('Acquire::https::CaInfo "/host.crt";\n')
        environment = {"PATH": "/toolchain/bin:/usr/sbin:/usr/bin", "HOME": "/root"}
        environment |= dict.fromkeys(("MAMBA_SSL_VERIFY", "NODE_EXTRA_CA_CERTS"), "/host.crt")

        COMPILER_CACHE.mkdir(parents=True, exist_ok=True)
        command = ["unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", ENTER, "sh"]
        subprocess.run([*command, root, COMPILER_CACHE], env=environment, stdin=subprocess.DEVNULL, check=True)
        self.assertEqual(len(list((root / "reports").glob("*.html"))), len(DEMO_FILES) + 1)
        for log in BUILD_LOGS:
            warnings = WARNING.findall((root / "source/build" / log).read_text())
            self.assertFalse(warnings, f"warnings in build/{log}")


if __name__ == "__main__":
    unittest.main()
