"""Resolves the library's lazy imports before a process with several threads forks.

A module that another thread is importing during a fork stays locked in the child, which would hang at its first use.
"""

# These two hold locks during a fork, so they must register their hooks before ours, which then runs first.
import concurrent.futures.thread  # noqa: F401
import importlib
import logging  # noqa: F401
import os
import sys
import threading

_resolved: set[str] = set()


def _before_fork() -> None:
    if threading.active_count() == 1:
        return
    while names := {name for name in list(sys.modules) if name.partition(".")[0] == "penstock"} - _resolved:
        for name in names:
            module = importlib.import_module(name)  # waits for another thread's import
            for attribute in list(vars(module)):
                getattr(module, attribute)
            _resolved.add(name)
    # Hooks that were registered just now have missed their turn.
    importlib.import_module("penstock._rpc.fork").prepare_once()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork)
