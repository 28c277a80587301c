"""What `Client` has for queues, schedules, throttles and bulk jobs."""

from __future__ import annotations

import builtins
import datetime
import time
from collections.abc import Iterable
from typing import Any, Protocol, Unpack

from penstock import _admin_models as models
from penstock._admin import admin
from penstock._admin import upsert as _upsert
from penstock._admin.admin import Part, ScheduleSettings, Times
from penstock._clock import monotonic
from penstock._names import suggest_names
from penstock._new_task import NewTask
from penstock._producer import call_sequence
from penstock._producer.operations import Operation, TaskFilter
from penstock._times import Seconds, to_seconds

# Between two looks at a job that runs.
_LOOK = 0.2


class _Do(Protocol):
    def __call__[T](self, operation: Operation[T], /) -> T: ...


def _all(do: _Do, list_page: Any, *about: str) -> list[Any]:
    """All that a list has, which comes in pages."""
    items: list[Any] = []
    token = ""
    while True:
        page, token = do(list_page(*about, token))
        items += page
        if not token:
            return items


@suggest_names
class Queues:
    """`client.queues`"""

    def __init__(self, do: _Do) -> None:
        self._do = do

    def create(self, name: str, **settings: Unpack[models.QueueSettings]) -> models.Queue:
        """Makes a queue with settings. Without them a queue appears with its first task."""
        return self._do(admin.create_queue(name, settings))

    def upsert(self, name: str, **settings: Unpack[models.QueueChange]) -> models.Queue:
        """Like `update`, but creates a missing queue."""
        return self._do(admin.update_queue(name, settings, allow_missing=True))

    def get(self, name: str) -> models.Queue:
        """The queue with its settings and counts."""
        return self._do(admin.get_queue(name))

    def list(self) -> list[models.Queue]:
        """All queues, by their names."""
        return _all(self._do, admin.list_queues)

    def update(self, name: str, **settings: Unpack[models.QueueChange]) -> models.Queue:
        """Changes only what is named, also within nested settings. None resets a setting or removes a group weight."""
        return self._do(admin.update_queue(name, settings))

    def pause(self, name: str, *, duration: Seconds | None = None, **part: Unpack[Part]) -> None:
        """Hands out no more tasks of the queue, or of one type, group or key of it. By default until `resume`."""
        self._do(admin.pause_queue(name, part, duration))

    def resume(self, name: str, **part: Unpack[Part]) -> None:
        """Ends a pause, a drain, and what handlers asked to leave alone."""
        self._do(admin.resume_queue(name, part))

    def drain(self, name: str) -> None:
        """Takes no more tasks; those that it has are run."""
        self._do(admin.drain_queue(name))

    def purge(self, name: str) -> int:
        """Deletes every task that waits, and says how many there were."""
        return self._do(admin.purge_queue(name))

    def delete(self, name: str, *, force: bool = False) -> None:
        """Deletes the queue; with `force` also if it has tasks that wait or are dead."""
        self._do(admin.delete_queue(name, force))

    def keys(self, queue: str) -> builtins.list[models.HeldKey]:
        """FIFO keys that tasks hold."""
        return _all(self._do, admin.list_keys, queue)

    def release_key(self, queue: str, key: str) -> None:
        """Takes a key from a task that waits for its next attempt or is dead, so that the next one runs."""
        self._do(admin.release_key(queue, key))


@suggest_names
class Schedules:
    """`client.schedules`"""

    def __init__(self, do: _Do) -> None:
        self._do = do

    def create(
        self, name: str, task: NewTask, *, paused: bool = False, **settings: Unpack[ScheduleSettings]
    ) -> models.Schedule:
        """The broker makes the task at each tick: `create("nightly", NewTask("mail", "mail.digest"), cron="0 3 * * *")`."""
        return self._do(admin.create_schedule(name, task, paused, settings))

    def upsert(
        self, name: str, task: NewTask, *, reset: Iterable[str] = (), **settings: Unpack[ScheduleSettings]
    ) -> models.Schedule:
        """Like `update`, but creates a missing schedule. None resets a setting. Unchanged times keep their ticks."""
        return call_sequence.run(_upsert.schedule(name, task, reset, settings), self._do)

    def get(self, name: str) -> models.Schedule:
        """The schedule with its counts and next ticks."""
        return self._do(admin.get_schedule(name))

    def list(self) -> list[models.Schedule]:
        """All schedules, by their names."""
        return _all(self._do, admin.list_schedules)

    def update(
        self, name: str, *, task: NewTask | None = None, reset: Iterable[str] = (), **settings: Unpack[ScheduleSettings]
    ) -> models.Schedule:
        """Changes what is named, also within the task. `reset=["task.priority"]` returns an option to its default."""
        return self._do(admin.update_schedule(name, task, reset, settings))

    def pause(self, name: str) -> models.Schedule:
        """No tick makes a task until `resume`."""
        return self._do(admin.pause_schedule(name))

    def resume(self, name: str) -> models.Schedule:
        """Goes on with the next tick."""
        return self._do(admin.resume_schedule(name))

    def run(self, name: str) -> str:
        """Makes a task now, and gives its id."""
        return self._do(admin.run_schedule(name))

    def delete(self, name: str) -> None:
        """Tasks that it made stay."""
        self._do(admin.delete_schedule(name))

    def preview(self, count: int = 10, **times: Unpack[Times]) -> builtins.list[datetime.datetime]:
        """The ticks that a schedule with such times would have."""
        return self._do(admin.preview_schedule(count, times))


@suggest_names
class Throttles:
    """`client.throttles`"""

    def __init__(self, do: _Do) -> None:
        self._do = do

    def create(self, name: str, **settings: Unpack[models.ThrottleSettings]) -> models.Throttle:
        """`create("api", types=["crm.sync"], rate={"tasks": 10, "period": 1})`"""
        return self._do(admin.create_throttle(name, settings))

    def upsert(self, name: str, **settings: Unpack[models.ThrottleSettings]) -> models.Throttle:
        """Like `update`, but creates a missing throttle. None resets a setting. An unchanged rate keeps its buckets."""
        return call_sequence.run(_upsert.throttle(name, settings), self._do)

    def get(self, name: str) -> models.Throttle:
        """The throttle and its meters."""
        return self._do(admin.get_throttle(name))

    def list(self) -> list[models.Throttle]:
        """All throttles, by their names, without their meters."""
        return _all(self._do, admin.list_throttles)

    def update(self, name: str, **settings: Unpack[models.ThrottleSettings]) -> models.Throttle:
        """Changes what is named. None takes a limit away, or counts all queues, types, groups or keys."""
        return self._do(admin.update_throttle(name, settings))

    def delete(self, name: str) -> None:
        """What it held back may run at once."""
        self._do(admin.delete_throttle(name))


@suggest_names
class Bulk:
    """`client.bulk`"""

    def __init__(self, do: _Do) -> None:
        self._do = do

    def start(
        self,
        action: models.BulkAction,
        queue: str,
        *,
        rate: float | None = None,
        limit: int | None = None,
        reason: str | None = None,
        dry_run: bool = False,
        target_release: str | None = None,
        **filter: Unpack[TaskFilter],
    ) -> models.BulkJob:
        """Applies an action to all tasks of a queue that match a filter, in the background."""
        options = {"rate": rate, "limit": limit, "reason": reason, "dry_run": dry_run, "target_release": target_release}
        return self._do(admin.start_job(action, queue, options, filter))

    def get(self, job: str) -> models.BulkJob:
        """How far a job is."""
        return self._do(admin.get_job(job))

    def list(self) -> list[models.BulkJob]:
        """Jobs that run, and those that ended in the last 24 hours, the newest first."""
        return self._do(admin.list_jobs())

    def stop(self, job: str) -> models.BulkJob:
        """Ends a job where it is."""
        return self._do(admin.stop_job(job))

    def wait(self, job: str, timeout: Seconds = 30.0) -> models.BulkJob:
        """The job when it has ended, or when the time has passed."""
        limit = monotonic() + to_seconds(timeout, "timeout")
        while True:
            found = self.get(job)
            left = limit - monotonic()
            if found.state != "running" or left <= 0:
                return found
            time.sleep(min(_LOOK, left))
