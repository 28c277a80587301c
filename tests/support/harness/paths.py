"""Locations of the source tree and of the build under test."""

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
BUILD = Path(os.environ.setdefault("PENSTOCK_BUILD", str(ROOT / "build/dev"))).resolve()
BIN = BUILD / "bin"
