"""Finds the handlers of a Django project."""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Iterator
from types import ModuleType

from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.utils.module_loading import module_has_submodule

from penstock._handlers.registry import Handlers, _live
from penstock._task import Task
from penstock._worker.worker import Worker
from penstock.django._settings import read_settings

project = Handlers()
"""Includes all discovered handlers, so its middleware and hooks apply to every task of the project."""


def discover() -> Handlers:
    """Imports the task modules, and returns `project` with their top-level `Handlers` included."""
    names = read_settings().task_modules
    if names is None:
        names = [f"{app.name}.tasks" for app in apps.get_app_configs() if module_has_submodule(app.module, "tasks")]
    for name in names:
        for module in _import_tree(name):
            for handlers in _handlers_of(module):
                if isinstance(handlers, Worker):
                    raise ImproperlyConfigured(
                        f"{module.__name__} uses a penstock.Worker; use penstock.Handlers(QUEUE) in task modules, and "
                        "move the worker's options to settings.PENSTOCK['WORKER']"
                    )
                if handlers not in project._tree():
                    project.include(handlers)
    return project


def _import_tree(name: str) -> Iterator[ModuleType]:
    module = importlib.import_module(name)
    yield module
    for child in pkgutil.iter_modules(getattr(module, "__path__", [])):
        if child.name not in ("__main__", "conftest", "tests") and not child.name.startswith("test_"):
            yield from _import_tree(f"{name}.{child.name}")


def _handlers_of(module: ModuleType) -> Iterator[Handlers]:
    for value in vars(module).values():
        # isinstance() would evaluate Django's lazy objects.
        if issubclass(type(value), Handlers):
            yield value
        elif issubclass(type(value), Task):
            for handlers in list(_live.values()):
                if value.type in handlers._handlers and handlers._handlers[value.type].function is value.function:
                    yield handlers
