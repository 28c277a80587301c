"""Where the tests of a cluster find the programs, and the code of deploy/cluster."""

import os
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BIN = Path(os.environ.setdefault("PENSTOCK_BUILD", str(ROOT / "build/dev"))).resolve() / "bin"

sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "deploy/lib/cluster"))
sys.path += [str(ROOT / "tests/features/web"), str(ROOT / "tests/bench")]
