"""`--reload`: runs the worker command in a subprocess, and restarts it when a Python file changes."""

from __future__ import annotations

import contextlib
import importlib.util
import logging
import os
import signal
import subprocess
import sys
import threading
import time

from penstock._worker import signals as _signals

_log = logging.getLogger("penstock.worker")
_SUPERVISOR = "PENSTOCK_RELOAD_SUPERVISOR"
_INTERVAL = 0.3
_SKIPPED = ("__pycache__", "node_modules", "site-packages")


def attach_to_supervisor() -> bool:
    """Returns whether this is the supervised process, which then stops when its supervisor dies."""
    supervisor = os.environ.pop(_SUPERVISOR, None)

    def watch() -> None:
        while str(os.getppid()) == supervisor:
            time.sleep(_INTERVAL)
        os.kill(os.getpid(), signal.SIGTERM)

    if supervisor and sys.platform != "win32":
        threading.Thread(target=watch, name="penstock-reload", daemon=True).start()
    return bool(supervisor)


def supervise() -> int:
    """Returns the exit code. A worker that fails, for example over a syntax error, restarts at the next change."""
    signals: list[int] = []
    files = _scan()

    def forward(number: int) -> None:
        signals.append(number)
        if worker is not None:
            worker.terminate()

    worker: subprocess.Popen[bytes] | None = None
    with _signals.handled(_signals.STOP, forward):
        while not signals:
            # In its own session the worker receives Ctrl-C once, from here.
            worker = subprocess.Popen(
                [sys.executable, *sys.orig_argv[1:]],
                env={**os.environ, _SUPERVISOR: str(os.getpid())},
                start_new_session=True,
            )
            if signals:
                worker.terminate()
            if not (path := _await_change(files, worker, signals)):
                break
            _log.warning("%s changed; restarting the worker", path)
            worker.terminate()
            worker.wait()
            before, files = files, _scan()
            for path, _ in before.items() - files.items():
                # Python's bytecode cache misses an edit that keeps the file's size and second.
                with contextlib.suppress(FileNotFoundError, PermissionError):
                    os.remove(importlib.util.cache_from_source(path))
        code = worker.wait() if worker is not None else 0
    return code if code >= 0 else 128 - code


def _await_change(files: dict[str, int], worker: subprocess.Popen[bytes], signals: list[int]) -> str | None:
    """Returns a changed path, or None after a signal or a normal exit of the worker."""
    reported = False
    while not signals and (code := worker.poll()) != 0:
        if code is not None and not reported:
            reported = True
            _log.error("the worker exited with code %d; waiting for a file to change", code)
        if changed := files.items() ^ _scan().items():
            return min(changed)[0]
        time.sleep(_INTERVAL)
    return None


def _scan() -> dict[str, int]:
    """Modification times below the working directory, the script's directory and PYTHONPATH."""
    times = {}
    roots = ["", sys.path[0], *os.environ.get("PYTHONPATH", "").split(os.pathsep)]
    for root in {os.path.abspath(each) for each in roots}:
        for directory, subdirectories, names in os.walk(root):
            subdirectories[:] = [name for name in subdirectories if not name.startswith(".") and name not in _SKIPPED]
            for path in (os.path.join(directory, name) for name in names if name.endswith(".py")):
                with contextlib.suppress(OSError):  # just deleted, or a dangling link
                    times[path] = os.stat(path).st_mtime_ns
    return times
