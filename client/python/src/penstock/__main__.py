"""`python -m penstock worker MODULE:WORKER` runs a worker."""

from __future__ import annotations

import argparse
import importlib
import os
import sys
import traceback
from typing import Any

from penstock import Handlers, Worker
from penstock._worker import command
from penstock._worker.command import fail


def find_worker(name: str) -> Worker:
    module_name, _, path = name.partition(":")
    try:
        module = importlib.import_module(module_name)
    except ModuleNotFoundError as error:
        if error.name is not None and (module_name == error.name or module_name.startswith(error.name + ".")):
            fail(f"cannot find module {error.name!r} in {os.getcwd()} or in PYTHONPATH")
        fail(_problem(module_name, error))
    except Exception as error:
        fail(_problem(module_name, error))
    if path:
        found: Any = module
        for part in path.split("."):
            if not hasattr(found, part):
                fail(f"{module_name} has no {path!r}")
            found = getattr(found, part)
        if not isinstance(found, Handlers):
            fail(f"{name} must be a penstock.Worker, got {type(found).__qualname__}")
        return found if isinstance(found, Worker) else Worker(found)
    workers = {key: value for key, value in vars(module).items() if isinstance(value, Worker)}
    if len(workers) != 1:
        fail(f"{module_name} has {len(workers) or 'no'} workers; specify one, such as {module_name}:worker")
    return next(iter(workers.values()))


def _load(name: str) -> Worker:
    worker = find_worker(name)
    module = worker._settings.program = name.partition(":")[0]
    worker._settings.modules.insert(0, module)
    return worker


def _problem(module: str, error: BaseException) -> str:
    """With the place in the user's code that raised it."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if "importlib" not in frame.filename]
    place = f" ({frames[-1].filename}, line {frames[-1].lineno})" if len(frames) > 1 else ""
    return f"cannot import {module}: {type(error).__name__}: {error}{place}"


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m penstock", description="Penstock for Python")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    worker = commands.add_parser("worker", help="run a worker until SIGTERM or Ctrl-C")
    worker.add_argument(
        "worker", metavar="MODULE:WORKER", help="run this penstock.Worker or Handlers, such as shop.mail:worker"
    )
    command.add_arguments(worker)
    arguments = parser.parse_args()
    if "" not in sys.path and os.getcwd() not in sys.path:
        sys.path.insert(0, os.getcwd())
    command.run(lambda: _load(arguments.worker), vars(arguments))


if __name__ == "__main__":
    main()
