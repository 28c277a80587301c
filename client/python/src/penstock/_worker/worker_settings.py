"""A worker's settings, from its constructor and the command line, and the options that follow from them."""

from __future__ import annotations

import logging
import socket
import sys
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from penstock._handlers.binding import BoundHandler
from penstock._options import check_name
from penstock._worker.session import SessionOptions
from penstock._worker.worker_core import CoreOptions
from penstock.errors import InvalidArgument

_TASKS_MAX = 1_000


@dataclass
class Settings:
    concurrency: int
    prefetch: int | None
    name: str
    labels: dict[str, str]
    lease: float
    drain_grace: float
    max_stuck: int | None
    processes: bool
    max_tasks_per_child: int | None
    max_memory_per_child: int | None
    health_address: str | None
    modules: list[str]
    """The modules that set the worker up, which child processes import too."""
    program: str = ""
    """The first part of the default name."""
    preload: bool | Literal["force"] = False
    release: str = ""
    retiring: bool = False
    owns_process: bool = False
    task_log_level: int = logging.DEBUG

    def core_options(self, handlers: Collection[BoundHandler]) -> CoreOptions:
        if not handlers:
            raise InvalidArgument("the worker has no handlers: decorate functions with task or handler", field="types")
        for name, least in (("concurrency", 1), ("prefetch", 0), ("max_stuck", 0)):
            if (value := getattr(self, name)) is not None and not least <= value <= _TASKS_MAX:
                raise InvalidArgument(f"{name}: must be {least} to {_TASKS_MAX:,}, got {value}", field=name)
        if self.preload not in (True, False, "force"):
            raise InvalidArgument(f"preload: must be True, False or 'force', got {self.preload!r}", field="preload")
        for name, unset in (("max_tasks_per_child", None), ("max_memory_per_child", None), ("preload", False)):
            if getattr(self, name) != unset and not any(each.where == "process" for each in handlers):
                raise InvalidArgument(
                    f"{name}: no handler runs in a child process; add processes=True or --processes", field=name
                )
        batches = [each for each in handlers if each.is_batch]
        room = _TASKS_MAX - self.concurrency
        usual = min(max([self.concurrency, *[each.batch_size for each in batches]]), room, room if batches else 64)
        return CoreOptions(
            concurrency=self.concurrency,
            prefetch=usual if self.prefetch is None else self.prefetch,
            prefetch_most=room if self.prefetch is None else self.prefetch,
            hand_back=self.prefetch is None,
            max_stuck=self.concurrency if self.max_stuck is None else self.max_stuck,
            collect_failures=any(each.hooks.failed or each.hooks.dead for each in handlers),
            lease=self.lease,
            type_limits={each.type: each.max_concurrency for each in handlers if each.max_concurrency},
            batch_waits={each.type: each.batch_wait for each in batches},
            # The process is gone by the time its attempt counts as failed.
            end_graces={each.type: each.kill_grace + 1 for each in handlers if each.where == "process"},
        )

    def session_options(
        self, handlers: Collection[BoundHandler], queues: list[str], schedules: list[str]
    ) -> SessionOptions:
        if not queues:
            raise InvalidArgument(
                "queues: the worker has no queues; use Worker(queues=[...]) or --queues", field="queues"
            )
        for queue in queues:
            check_name(queue, "queues")
        if self.retiring and not self.release:
            raise InvalidArgument("retiring: needs a release; pass release= or set PENSTOCK_RELEASE", field="retiring")
        script = Path(sys.argv[0])
        program = self.program or (script.parent.name if script.name == "__main__.py" else script.name) or "python"
        return SessionOptions(
            name=self.name or f"{program}@{socket.gethostname()}",
            queues=queues,
            types={each.type: each.max_concurrency for each in handlers},
            concurrency=self.concurrency,
            lease=self.lease,
            drain_grace=self.drain_grace,
            labels=self.labels,
            release=self.release,
            retiring=self.retiring,
            schedules=schedules,
            types_with_dead_hook=frozenset(each.type for each in handlers if each.hooks.dead),
        )
