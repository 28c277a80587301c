"""The handler's context, without a worker."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any

import pytest

from penstock import Client, NewTask
from penstock.testing import FakeContext


def test_a_cancellation_wakes_threads_that_began_to_sleep_together(monkeypatch: pytest.MonkeyPatch) -> None:
    creating, waiting, turn = threading.Barrier(2), threading.Barrier(3), threading.Lock()

    class Event(threading.Event):
        """Both threads create an event, and the second continues only when the first waits."""

        def __init__(self) -> None:
            super().__init__()
            creating.wait()
            turn.acquire()

        def wait(self, timeout: float | None = None) -> bool:
            turn.release()
            waiting.wait()
            return super().wait(timeout)

    context = FakeContext()
    monkeypatch.setattr("penstock._context.threading", SimpleNamespace(Event=Event))
    with ThreadPoolExecutor(2) as pool:
        sleeps = pool.map(context.sleep, [30, 30])
        waiting.wait()
        context.cancel()
        assert list(sleeps) == [True, True]


def test_a_queue_beside_a_task_is_rejected_with_advice() -> None:
    with Client() as client:
        methods: list[Any] = [FakeContext().enqueue, client.enqueue, client.submit]
        for enqueue in methods:
            with pytest.raises(TypeError, match=r"options\(queue="):
                enqueue(NewTask("mail", "send"), queue="urgent")
