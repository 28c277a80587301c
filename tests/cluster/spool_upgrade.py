#!/usr/bin/env python3
"""This build's producer spool with the last release's broker."""

import os
import subprocess
import sys
from pathlib import Path

from harness.old_build import RELEASE, build
from harness.paths import BIN, ROOT

if __name__ == "__main__":
    old = Path(os.environ.get("PENSTOCK_OLD_BIN") or build(RELEASE))
    suite = [ROOT / "tests/languages/spool_test.py", "--bin", BIN, "--broker", old / "penstock-broker"]
    sys.exit(subprocess.run([*suite, "--slow", "-k", "Smoke", "-k", "Protocol"]).returncode)
