"""Locates and starts the Penstock programs in this package. The wheel installs this file as `penstock_bin`."""

import os
import signal
import sys
from pathlib import Path
from typing import NoReturn

BIN = Path(__file__).resolve().parent / "bin"


def _exec(program: str) -> NoReturn:
    # Python ignores these signals, and the program would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.execv(BIN / program, [program, *sys.argv[1:]])


def penstock() -> NoReturn:
    _exec("penstock")


def penstock_broker() -> NoReturn:
    _exec("penstock-broker")


def penstock_worker() -> NoReturn:
    _exec("penstock-worker")
