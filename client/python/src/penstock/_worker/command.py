"""The worker command, shared by `python -m penstock worker` and Django's management command."""

from __future__ import annotations

import argparse
import logging
import os
import sys
import threading
from collections.abc import Callable, Mapping
from typing import Any, NoReturn

from penstock._current import enable_loggers, log_to_stderr
from penstock._times import to_seconds
from penstock._worker import reload
from penstock._worker.flag_values import parse_duration, parse_size
from penstock._worker.worker import Worker
from penstock.errors import Error, WorkerStuck

_EXIT_USAGE = 2
_EXIT_STUCK = 70
# How long the interpreter's normal exit may take while handlers still run.
_EXIT_WAIT = 5.0
# Flags that override the `Worker` argument of the same name.
_OVERRIDES = (
    "concurrency", "prefetch", "name", "drain_grace", "max_stuck", "max_tasks_per_child", "max_memory_per_child",
    "preload", "health_address",
)  # fmt: skip


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("-Q", "--queues", metavar="A,B", type=_names, action="extend", help="take tasks from these queues")
    add("-c", "--concurrency", metavar="N", type=int, help="run N tasks at once")
    add(
        "--processes",
        metavar="N",
        type=int,
        nargs="?",
        const=True,
        help="run handlers in child processes, except coroutines and batches; N sets the concurrency",
    )
    add("--preload", action="store_const", const=True, help="import the application once, and fork child processes")
    add(
        "--force-preload",
        dest="preload",
        action="store_const",
        const="force",
        help="preload even if the import leaves threads or connections",
    )
    add("--max-tasks-per-child", metavar="N", type=int, help="replace a child process after N tasks")
    add(
        "--max-memory-per-child",
        metavar="SIZE",
        type=parse_size,
        help="replace a child process above SIZE, such as 512MiB",
    )
    add("--prefetch", metavar="N", type=int, help="hold N tasks in addition to the running ones")
    add("--max-stuck", metavar="N", type=int, help="exit with code 70 when more than N handlers are stuck")
    add("--drain-grace", metavar="DURATION", type=parse_duration, help="wait this long for running tasks at shutdown")
    add("--name", help="show this worker name to operators")
    add("--health-address", metavar="HOST:PORT", help="serve /healthz, /readyz and /metrics at this address")
    add("--reload", action="store_true", help="restart when a Python file changes (for development)")
    levels = ["debug", "info", "warning", "error"]
    add("--log-level", type=str.lower, choices=levels, help="log at this level and above (default: info)")


def _names(text: str) -> list[str]:
    return [name.strip() for name in text.split(",")]


def fail(message: str, code: int = _EXIT_USAGE) -> NoReturn:
    print(f"penstock: {message}", file=sys.stderr)
    sys.exit(code)


def run(load: Callable[[], Worker], options: Mapping[str, Any]) -> None:
    """Runs the worker that `load` returns with the parsed flags. Exits the process if the worker fails."""
    level = options.get("log_level")
    if options.get("reload") and not reload.attach_to_supervisor():
        log_to_stderr((level or "info").upper())
        sys.exit(reload.supervise())
    worker = load()
    enable_loggers()
    log_to_stderr((level or "info").upper())  # any earlier, it would disable the application's logging.basicConfig
    if level or not logging.getLogger("penstock").level:
        logging.getLogger("penstock").setLevel((level or "info").upper())
    code = 0
    try:
        _apply(worker, options)
        worker.run()
    except Error as error:
        code = _EXIT_STUCK if isinstance(error, WorkerStuck) else _EXIT_USAGE
        fail(str(error), code)
    finally:
        health = worker.health()
        if health.running or health.stuck or code == _EXIT_STUCK:
            # Python would wait forever for a thread pool in which a handler hangs.
            watchdog = threading.Timer(_EXIT_WAIT, os._exit, [code])
            watchdog.daemon = True
            watchdog.start()
            sys.stdout.flush()


def _apply(worker: Worker, options: Mapping[str, Any]) -> None:
    settings = worker._settings
    settings.owns_process = True
    settings.task_log_level = logging.INFO
    for name in _OVERRIDES:
        if options.get(name) is not None:
            setattr(settings, name, options[name])
    settings.drain_grace = to_seconds(settings.drain_grace, "drain_grace")
    if queues := options.get("queues"):  # Django's call_command passes values unparsed
        worker.queues = list(dict.fromkeys(_names(queues) if isinstance(queues, str) else queues))
    if isinstance(processes := options.get("processes"), bool):
        settings.processes = processes
    elif processes is not None:
        if options.get("concurrency") not in (None, processes):
            fail("--processes N sets the concurrency, because each child process runs one task; omit --concurrency")
        settings.processes, settings.concurrency = True, processes
