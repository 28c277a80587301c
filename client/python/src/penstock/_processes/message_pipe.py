"""Messages between a worker and a child, for the two pipes that every attempt uses.

`Connection.send` builds a pickler for each message, and `Connection.recv` needs two system calls.
"""

from __future__ import annotations

import io
import os
import pickle
import sys
from collections.abc import Callable
from functools import partial
from multiprocessing.connection import Connection
from typing import Any


def sender(pipe: Connection) -> Callable[[object], None]:
    return pipe.send if sys.platform == "win32" else partial(_send, pipe)


def receiver(pipe: Connection) -> Callable[[], Any]:
    """The function raises EOFError once the sender has died. Do not call it after closing the pipe."""
    if sys.platform == "win32":
        return pipe.recv
    return partial(_receive, io.BufferedReader(io.FileIO(pipe.fileno(), closefd=False)))


def _send(pipe: Connection, message: object) -> None:
    rest = memoryview(pickle.dumps(message))
    while rest:
        rest = rest[os.write(pipe.fileno(), rest) :]


def _receive(reader: io.BufferedReader) -> Any:
    try:
        return pickle.load(reader)
    except pickle.UnpicklingError as error:  # the sender died in the middle of the message
        raise EOFError from error
