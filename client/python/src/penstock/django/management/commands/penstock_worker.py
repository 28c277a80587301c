"""`manage.py penstock_worker` runs the tasks of all installed apps."""

from __future__ import annotations

from argparse import ArgumentParser
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.db import connections

from penstock._worker import command
from penstock._worker.worker import Worker
from penstock.django._discovery import discover
from penstock.django._settings import read_settings


class Command(BaseCommand):
    help = "Run a Penstock worker for the tasks of all installed apps, until SIGTERM or Ctrl-C."
    # Checks import the project's code, so they run in the worker: --reload has to survive errors in it.
    requires_system_checks = ()

    def add_arguments(self, parser: ArgumentParser) -> None:
        command.add_arguments(parser)
        parser.add_argument("--skip-checks", action="store_true", help="skip Django's system checks")

    def handle(self, *args: Any, **options: Any) -> None:
        command.run(lambda: self._load(skip_checks=options["skip_checks"]), options)

    def _load(self, *, skip_checks: bool) -> Worker:
        if not skip_checks:
            self.check()
        handlers = discover()
        if not handlers._resolve():
            raise CommandError(
                "no tasks found; define them in the tasks.py of an installed app, or list their modules in "
                "settings.PENSTOCK['TASK_MODULES']"
            )
        connections.close_all()  # handlers run on other threads
        return Worker(handlers, **read_settings().worker)
