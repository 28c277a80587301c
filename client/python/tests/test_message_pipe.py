"""The pipes between a worker and its children."""

from __future__ import annotations

import os
import pickle
from concurrent.futures import ThreadPoolExecutor
from multiprocessing import Pipe

import pytest

from penstock._processes.message_pipe import receiver, sender


def test_small_and_large_messages_arrive_in_order() -> None:
    messages = [None, ("log", "a"), os.urandom(3 << 20), ("log", "b"), None]
    reader, writer = Pipe(duplex=False)
    with writer, ThreadPoolExecutor(1) as pool, reader:
        pool.map(sender(writer), messages)
        receive = receiver(reader)
        assert [receive() for _ in messages] == messages


def test_a_truncated_message_ends_the_pipe() -> None:
    message = pickle.dumps(("ended", [b"result", None]))
    for size in range(len(message)):
        reader, writer = Pipe(duplex=False)
        with writer:
            os.write(writer.fileno(), message[:size])
        with reader, pytest.raises(EOFError):
            receiver(reader)()
