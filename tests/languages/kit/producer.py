"""Keeps enqueues under way while a case breaks something, and sees to it that each was stored once."""

import itertools
import threading
import time
from collections.abc import Callable
from typing import Any

from kit.driver import Driver, Json
from kit.problem import Problem

_AT_ONCE = 3
_PROOF = 20
"""So many answers show that enqueues get through."""


class Producer:
    """It has enqueued some tasks when it is made, and goes on until stop(), or until the driver ends."""

    def __init__(self, driver: Driver, request: Json) -> None:
        self._driver = driver
        self._request = request
        self._changed = threading.Condition()
        self._task_ids: list[str] = []
        self._times: list[float] = []
        self._problem: Problem | None = None
        self._stopping = False
        self._threads = [threading.Thread(target=self._enqueue, daemon=True) for _ in range(_AT_ONCE)]
        for thread in self._threads:
            thread.start()
        self._await_answers()

    def stop(self) -> None:
        """Once more enqueues have got through. Problem: one has failed."""
        self._await_answers()
        self._stopping = True
        for thread in self._threads:
            thread.join()
        if self._problem is not None:
            raise self._problem
        gap = max(later - earlier for earlier, later in itertools.pairwise(self._times))
        self._driver.note("!", f"{len(self._times)} enqueues; the longest gap between two answers was {gap:.2f} s")

    def check_stored(self, call: Callable[[str, Json], Any]) -> None:
        """Problem: the broker has other tasks than those that the enqueues were answered with."""
        request = {"filter": {"queue": self._request["task"]["queue"]}, "page_size": 1000}
        stored: list[str] = []
        while True:
            page = call("TaskService.ListTasks", request)
            stored += [task["task_id"] for task in page.get("tasks", [])]
            if not page.get("next_page_token"):
                break
            request["page_token"] = page["next_page_token"]
        if sorted(stored) != sorted(self._task_ids):
            lost, more = set(self._task_ids) - set(stored), set(stored) - set(self._task_ids)
            raise Problem(f"{len(self._task_ids)} enqueues made {len(stored)} tasks; lost: {lost}, unasked for: {more}")

    def _await_answers(self) -> None:
        with self._changed:
            wanted = len(self._task_ids) + _PROOF
            # An enqueue that hangs becomes a problem by the driver's limit.
            self._changed.wait_for(lambda: len(self._task_ids) >= wanted or self._problem is not None)
            if self._problem is not None:
                raise self._problem

    def _enqueue(self) -> None:
        try:
            while not self._stopping and self._problem is None:
                said = self._driver.ask(self._request)
                if "error" in said:
                    raise Problem(f"an enqueue of the producer: came the error {said['error']}")
                with self._changed:
                    self._task_ids.append(said["ok"]["task_id"])
                    self._times.append(time.monotonic())
                    self._changed.notify_all()
        except Problem as problem:
            with self._changed:
                self._problem = self._problem or problem
                self._changed.notify_all()
