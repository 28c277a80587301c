"""Plays the cases of tests/languages/cases with the driver of a library."""

import sys
from pathlib import Path

# CTest provides these directories, but the libraries' check scripts do not.
sys.path += [str(Path(__file__).resolve().parents[3] / each) for each in ("tests/support", "deploy/lib/cluster")]
