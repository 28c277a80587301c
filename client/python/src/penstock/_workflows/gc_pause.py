"""Keeps the garbage collector from running while a survey reads the frames of other threads.

Before Python 3.12, any allocation can start a collection, whose finalizers let other threads run. Inside
`sys._current_frames` that can deadlock, and inside `frame.f_back` it corrupts memory if the frame returns meanwhile.
"""

from __future__ import annotations

import gc
import threading

from penstock import _fork


class _Pause:
    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._users = 0
        self._was_enabled = False

    def __enter__(self) -> None:
        with self._lock:
            if not self._users:
                self._was_enabled = gc.isenabled()
            self._users += 1
            gc.disable()

    def __exit__(self, *error: object) -> None:
        with self._lock:
            self._users -= 1
            if not self._users and self._was_enabled:
                gc.enable()

    def after_fork(self) -> None:
        if self._users and self._was_enabled:
            gc.enable()
        self._lock, self._users = threading.RLock(), 0


gc_pause = _Pause()
_fork.reset_in_child(gc_pause.after_fork)
