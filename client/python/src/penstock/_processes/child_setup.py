"""What a child process repeats of the worker's setup: Django, the application's modules, logging and the hooks."""

from __future__ import annotations

import importlib
import linecache
import logging
import os
import pickle
import sys
from collections.abc import Iterable

from penstock import _warnings
from penstock._current import log_to_stderr
from penstock._handlers.references import refer, resolve
from penstock._hooks import Hooks
from penstock._worker import django_connections


class ChildSetup:
    """Created in the worker, pickled, and applied in each child."""

    def __init__(self, modules: Iterable[str], hooks: Hooks) -> None:
        # A module that starts the worker while it is imported would start another one in the child.
        self._modules = [
            name
            for name in modules
            if name in sys.modules and not getattr(sys.modules[name].__spec__, "_initializing", False)
        ]
        self._start = [refer("on_start", hook) for hook in hooks.start]
        self._stop = [refer("on_stop", hook) for hook in hooks.stop]
        self._ignored_warnings = set(_warnings.ignored)
        self._log_level = logging.root.level if logging.root.handlers else None
        self._django = _Django() if django_connections.is_set_up() else None
        self._applied: Hooks | None = None

    def apply(self) -> Hooks:
        """Has no effect in a child whose template has called it."""
        if self._applied is None:
            self._applied = self._apply()
        return self._applied

    def _apply(self) -> Hooks:
        # multiprocessing gives the main script no loader. Unless its source is cached, formatting a traceback warns
        # about that, which raises an exception under `-W error`.
        linecache.getlines(getattr(sys.modules["__main__"], "__file__", ""))
        _warnings.ignored.update(self._ignored_warnings)
        # Without a settings module, one of the application's modules may call settings.configure(), which works once.
        if self._django is not None and self._django.module:
            self._django.apply()
        for name in self._modules:
            importlib.import_module(name)
        if self._django is not None:
            self._django.apply()
        if self._log_level is not None:
            log_to_stderr(self._log_level)
        return Hooks(start=[resolve(each) for each in self._start], stop=[resolve(each) for each in self._stop])


class _Django:
    def __init__(self) -> None:
        from django.conf import settings

        self.module = settings.SETTINGS_MODULE or os.environ.get("DJANGO_SETTINGS_MODULE")
        # Django's test runner changes these, and a test's tasks must not reach the real database.
        self._database_names = {alias: each["NAME"] for alias, each in settings.DATABASES.items() if "NAME" in each}
        self._discovers = "penstock.django.management.commands.penstock_worker" in sys.modules
        self._settings: dict[str, bytes] = {}
        self._problem = ""
        for name in () if self.module else filter(str.isupper, vars(settings._wrapped)):
            try:
                self._settings[name] = pickle.dumps(getattr(settings, name))
            except Exception as error:
                self._problem = f"cannot pass the setting {name} to child processes: {error}; use a settings module"

    def apply(self) -> None:
        import django
        from django.conf import settings

        if self.module:
            os.environ["DJANGO_SETTINGS_MODULE"] = self.module
        elif not settings.configured:
            if self._problem:
                raise TypeError(self._problem)
            settings.configure(**{name: pickle.loads(value) for name, value in self._settings.items()})
        for alias, name in self._database_names.items():
            if alias in settings.DATABASES:
                settings.DATABASES[alias]["NAME"] = name
        if not django_connections.is_set_up():
            django.setup()
        if self._discovers:
            importlib.import_module("penstock.django._discovery").discover()
