#!/usr/bin/env python3
"""This build's producer spool with the broker of ded253e."""

import subprocess
import sys

from harness.old_build import FORMAT_4_RELEASE, old_programs_or_exit
from harness.paths import BIN, ROOT

if __name__ == "__main__":
    old = old_programs_or_exit(FORMAT_4_RELEASE)
    suite = [ROOT / "tests/languages/spool_test.py", "--bin", BIN, "--broker", old / "penstock-broker"]
    sys.exit(subprocess.run([*suite, "--slow", "-k", "Smoke", "-k", "Protocol"]).returncode)
