"""What `AsyncClient` has for queues, schedules, throttles and bulk jobs."""

from __future__ import annotations

import asyncio
import builtins
import datetime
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
    async def __call__[T](self, operation: Operation[T], /) -> T: ...


async def _all(do: _Do, list_page: Any, *about: str) -> list[Any]:
    """All that a list has, which comes in pages."""
    items: list[Any] = []
    token = ""
    while True:
        page, token = await do(list_page(*about, token))
        items += page
        if not token:
            return items


@suggest_names
class AsyncQueues:
    """`client.queues`"""

    def __init__(self, do: _Do) -> None:
        self._do = do

    async def create(self, name: str, **settings: Unpack[models.QueueSettings]) -> models.Queue:
        """Makes a queue with settings. Without them a queue appears with its first task."""
        return await self._do(admin.create_queue(name, settings))

    async def upsert(self, name: str, **settings: Unpack[models.QueueChange]) -> models.Queue:
        """Like `update`, but creates a missing queue."""
        return await self._do(admin.update_queue(name, settings, allow_missing=True))

    async def get(self, name: str) -> models.Queue:
        """The queue with its settings and counts."""
        return await self._do(admin.get_queue(name))

    async def list(self) -> list[models.Queue]:
        """All queues, by their names."""
        return await _all(self._do, admin.list_queues)

    async def update(self, name: str, **settings: Unpack[models.QueueChange]) -> models.Queue:
        """Changes only what is named, also within nested settings. None resets a setting or removes a group weight."""
        return await self._do(admin.update_queue(name, settings))

    async def pause(self, name: str, *, duration: Seconds | None = None, **part: Unpack[Part]) -> None:
        """Hands out no more tasks of the queue, or of one type, group or key of it. By default until `resume`."""
        await self._do(admin.pause_queue(name, part, duration))

    async def resume(self, name: str, **part: Unpack[Part]) -> None:
        """Ends a pause, a drain, and what handlers asked to leave alone."""
        await self._do(admin.resume_queue(name, part))

    async def drain(self, name: str) -> None:
        """Takes no more tasks; those that it has are run."""
        await self._do(admin.drain_queue(name))

    async def purge(self, name: str) -> int:
        """Deletes every task that waits, and says how many there were."""
        return await self._do(admin.purge_queue(name))

    async def delete(self, name: str, *, force: bool = False) -> None:
        """Deletes the queue; with `force` also if it has tasks that wait or are dead."""
        await self._do(admin.delete_queue(name, force))

    async def keys(self, queue: str) -> builtins.list[models.HeldKey]:
        """FIFO keys that tasks hold."""
        return await _all(self._do, admin.list_keys, queue)

    async def release_key(self, queue: str, key: str) -> None:
        """Takes a key from a task that waits for its next attempt or is dead, so that the next one runs."""
        await self._do(admin.release_key(queue, key))


@suggest_names
class AsyncSchedules:
    """`client.schedules`"""

    def __init__(self, do: _Do) -> None:
        self._do = do

    async def create(
        self, name: str, task: NewTask, *, paused: bool = False, **settings: Unpack[ScheduleSettings]
    ) -> models.Schedule:
        """The broker makes the task at each tick: `create("nightly", NewTask("mail", "mail.digest"), cron="0 3 * * *")`."""
        return await self._do(admin.create_schedule(name, task, paused, settings))

    async def upsert(
        self, name: str, task: NewTask, *, reset: Iterable[str] = (), **settings: Unpack[ScheduleSettings]
    ) -> models.Schedule:
        """Like `update`, but creates a missing schedule. None resets a setting. Unchanged times keep their ticks."""
        return await call_sequence.run_async(_upsert.schedule(name, task, reset, settings), self._do)

    async def get(self, name: str) -> models.Schedule:
        """The schedule with its counts and next ticks."""
        return await self._do(admin.get_schedule(name))

    async def list(self) -> list[models.Schedule]:
        """All schedules, by their names."""
        return await _all(self._do, admin.list_schedules)

    async def update(
        self, name: str, *, task: NewTask | None = None, reset: Iterable[str] = (), **settings: Unpack[ScheduleSettings]
    ) -> models.Schedule:
        """Changes what is named, also within the task. `reset=["task.priority"]` returns an option to its default."""
        return await self._do(admin.update_schedule(name, task, reset, settings))

    async def pause(self, name: str) -> models.Schedule:
        """No tick makes a task until `resume`."""
        return await self._do(admin.pause_schedule(name))

    async def resume(self, name: str) -> models.Schedule:
        """Goes on with the next tick."""
        return await self._do(admin.resume_schedule(name))

    async def run(self, name: str) -> str:
        """Makes a task now, and gives its id."""
        return await self._do(admin.run_schedule(name))

    async def delete(self, name: str) -> None:
        """Tasks that it made stay."""
        await self._do(admin.delete_schedule(name))

    async def preview(self, count: int = 10, **times: Unpack[Times]) -> builtins.list[datetime.datetime]:
        """The ticks that a schedule with such times would have."""
        return await self._do(admin.preview_schedule(count, times))


@suggest_names
class AsyncThrottles:
    """`client.throttles`"""

    def __init__(self, do: _Do) -> None:
        self._do = do

    async def create(self, name: str, **settings: Unpack[models.ThrottleSettings]) -> models.Throttle:
        """`create("api", types=["crm.sync"], rate={"tasks": 10, "period": 1})`"""
        return await self._do(admin.create_throttle(name, settings))

    async def upsert(self, name: str, **settings: Unpack[models.ThrottleSettings]) -> models.Throttle:
        """Like `update`, but creates a missing throttle. None resets a setting. An unchanged rate keeps its buckets."""
        return await call_sequence.run_async(_upsert.throttle(name, settings), self._do)

    async def get(self, name: str) -> models.Throttle:
        """The throttle and its meters."""
        return await self._do(admin.get_throttle(name))

    async def list(self) -> list[models.Throttle]:
        """All throttles, by their names, without their meters."""
        return await _all(self._do, admin.list_throttles)

    async def update(self, name: str, **settings: Unpack[models.ThrottleSettings]) -> models.Throttle:
        """Changes what is named. None takes a limit away, or counts all queues, types, groups or keys."""
        return await self._do(admin.update_throttle(name, settings))

    async def delete(self, name: str) -> None:
        """What it held back may run at once."""
        await self._do(admin.delete_throttle(name))


@suggest_names
class AsyncBulk:
    """`client.bulk`"""

    def __init__(self, do: _Do) -> None:
        self._do = do

    async def start(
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
        return await self._do(admin.start_job(action, queue, options, filter))

    async def get(self, job: str) -> models.BulkJob:
        """How far a job is."""
        return await self._do(admin.get_job(job))

    async def list(self) -> list[models.BulkJob]:
        """Jobs that run, and those that ended in the last 24 hours, the newest first."""
        return await self._do(admin.list_jobs())

    async def stop(self, job: str) -> models.BulkJob:
        """Ends a job where it is."""
        return await self._do(admin.stop_job(job))

    async def wait(self, job: str, timeout: Seconds = 30.0) -> models.BulkJob:
        """The job when it has ended, or when the time has passed."""
        limit = monotonic() + to_seconds(timeout, "timeout")
        while True:
            found = await self.get(job)
            left = limit - monotonic()
            if found.state != "running" or left <= 0:
                return found
            await asyncio.sleep(min(_LOOK, left))
