"""Sets the import path for the scripts of this directory that are run by hand. Import it first."""

import sys
from pathlib import Path

_ROOT = Path(__file__).resolve().parents[2]
sys.path += [str(_ROOT / directory) for directory in ("tests/support", "deploy/lib/cluster", "tests/bench")]
