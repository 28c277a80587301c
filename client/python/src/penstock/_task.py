"""The typed definition of a task: a function with its type, queue and options."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, SupportsIndex, Unpack

from penstock import _payload
from penstock._handlers.signature import Signature
from penstock._names import check_names
from penstock._new_task import NewTask
from penstock._options import OPTION_NAMES, POSITIONAL_HEADER, EnqueueOptions, check_name, fill_spec, override
from penstock._producer.client import Client
from penstock._producer.defaults import default_client
from penstock._producer.waits import awaited_result
from penstock._proto import task_pb2 as task_pb
from penstock._task_id import AsyncTaskId, TaskId
from penstock._times import Seconds
from penstock._workflows.graph import STEP_OPTIONS, StepOptions
from penstock.errors import InvalidArgument
lazy from penstock._admin.admin import ScheduleSettings
lazy from penstock._handlers.periodic import Declaration
lazy from penstock._models import TaskInfo
lazy from penstock._transactional.enqueue import aenqueue_in, enqueue_in

_OPTIONS = OPTION_NAMES | STEP_OPTIONS | {"queue", "step_name"}
_DECORATOR_OPTIONS = OPTION_NAMES | {"queue", "type", "max_concurrency", "processes", "kill_grace", "unknown_fields"}
_CELERY_METHODS = {"delay": "enqueue(...)", "apply_async": "options(...).enqueue(...)", "s": "with_args(...)"}


class _Options(EnqueueOptions, StepOptions, total=False):
    step_name: str
    """The name of the step in a `Workflow`. Default: the name of the function."""


class Task[**P, R]:
    """A function that a worker runs, and that a producer enqueues with the function's own arguments."""

    def __init__(
        self,
        type: str,
        function: Callable[..., Any],
        signature: Signature,
        queue: Callable[[], str],
        client: Client | None,
        options: EnqueueOptions,
    ) -> None:
        check_names(options, _DECORATOR_OPTIONS, f"task {type}")
        if options.get("files") is not None:
            problem = f"are not allowed in the definition of {type}; set them per call with options(files=...)"
            raise InvalidArgument(f"files: {problem}", field="files")
        functools.update_wrapper(self, function)
        self.type = type
        self._definition = self  # copies keep the original
        self._function = function
        self._signature = signature
        self._queue = queue
        self._client = client
        self._set_options(options)
        fill_spec(task_pb.TaskSpec(), self._options)
        if signature.parameters and (cache := options.get("cache")) and cache.get("key"):
            raise InvalidArgument(
                f"cache.key: in the definition of {type}, a key would give all arguments the same result; remove it, "
                'or set it per call with options(cache={"key": ...})',
                field="cache.key",
            )

    def __repr__(self) -> str:
        return f"<penstock.Task {self.type}>"

    def __reduce_ex__(self, protocol: SupportsIndex) -> str | tuple[Any, ...]:
        """Pickles a definition by its name, like a function, so that a process pool can call it."""
        name: str | None = vars(self).get("__qualname__")
        return name if name and self._definition is self else super().__reduce_ex__(protocol)

    if not TYPE_CHECKING:  # type checkers would accept every attribute

        def __getattr__(self, name: str) -> Any:
            advice = f"; use {_CELERY_METHODS[name]}" if name in _CELERY_METHODS else ""
            raise AttributeError(f"a task has no attribute {name!r}{advice}")

    @property
    def function(self) -> Callable[..., Any]:
        """The undecorated function, for tests. Pass it a `Context` first if it takes one."""
        return self._function

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> Any:
        """Calls the function directly."""
        if self._signature.wants_context:
            name = self._function.__name__
            raise TypeError(f"{name} requires a penstock.Context; call {name}.function(context, ...)")
        return self._function(*args, **kwargs)

    def _set_options(self, options: EnqueueOptions) -> None:
        self._options = _reusable(options)
        self._write = self._signature.write_cached if options.get("cache") else self._signature.write

    def _copy(self) -> Task[P, R]:
        copy: Task[P, R] = object.__new__(Task)
        vars(copy).update(vars(self))
        return copy

    def _options_for(self, args: tuple[Any, ...]) -> EnqueueOptions:
        """A decorator can tell positional from keyword arguments, so the worker needs to know which they were."""
        if not (args and self._signature.decorated):
            return self._options
        return {**self._options, "headers": {**(self._options.get("headers") or {}), POSITIONAL_HEADER: str(len(args))}}

    def options(self, *, queue: str | None = None, **options: Unpack[_Options]) -> Task[P, R]:
        """Returns a copy with another queue or options: `welcome.options(delay=60).enqueue("ada@example.org")`."""
        check_names(options, _OPTIONS, "a task")
        copy = self._copy()
        if isinstance(options.get("depends_on"), Iterator):
            options["depends_on"] = list(options["depends_on"])
        if isinstance(options.get("files_from"), Iterator):
            options["files_from"] = list(options["files_from"])
        copy._set_options(override(self._options, options))
        if queue is not None:
            name = check_name(queue, "queue")
            copy._queue = lambda: name
        return copy

    def using(self, client: Client) -> Task[P, R]:
        """Returns a copy that this client enqueues."""
        copy = self._copy()
        copy._client = client
        return copy

    def with_args(self, /, *args: P.args, **kwargs: P.kwargs) -> NewTask[R]:
        """Describes a call, for `Client.enqueue`, `enqueue_many`, `Context.enqueue` or a schedule.

        The arguments are checked and copied now.
        """
        payload = _payload.copy_json(self._write(args, kwargs), cached=bool(self._options.get("cache")))
        task: NewTask[R] = NewTask(self._queue(), self.type, payload, **self._options_for(args))
        task._result, task._client, task._signature = self._signature.result, self._client, self._signature
        return task

    def enqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> TaskId[R]:
        """Enqueues a call of the function. When this returns, the task is on the broker's disk."""
        payload = self._write(args, kwargs)
        client = self._client or default_client()
        return client._enqueue(self._queue(), self.type, payload, self._options_for(args), self._signature.result)

    def submit(self, /, *args: P.args, **kwargs: P.kwargs) -> Future[TaskId[R]]:
        """Like `enqueue`, without waiting for the broker."""
        payload = self._write(args, kwargs)
        client = self._client or default_client()
        return client._submit(self._queue(), self.type, payload, self._options_for(args), self._signature.result)

    async def aenqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> AsyncTaskId[R]:
        """Like `enqueue`, for asyncio."""
        payload = self._write(args, kwargs)
        client = (self._client or default_client()).as_async()
        return await client._enqueue(self._queue(), self.type, payload, self._options_for(args), self._signature.result)

    def enqueue_or_spool(self, /, *args: P.args, **kwargs: P.kwargs) -> TaskId[R] | None:
        """Like `enqueue`, but writes the task to the client's spool and returns None if no broker responds."""
        return (self._client or default_client()).enqueue_or_spool(self.with_args(*args, **kwargs))

    async def aenqueue_or_spool(self, /, *args: P.args, **kwargs: P.kwargs) -> AsyncTaskId[R] | None:
        """Like `enqueue_or_spool`, for asyncio."""
        return await (self._client or default_client()).as_async().enqueue_or_spool(self.with_args(*args, **kwargs))

    def enqueue_in(self, tx: object, /, *args: P.args, **kwargs: P.kwargs) -> TaskId[R]:
        """Enqueues a call if the database transaction of `tx` commits; see `penstock.enqueue_in`."""
        return enqueue_in(tx, self.with_args(*args, **kwargs))

    async def aenqueue_in(self, tx: object, /, *args: P.args, **kwargs: P.kwargs) -> AsyncTaskId[R]:
        """Like `enqueue_in`, for asyncio."""
        return await aenqueue_in(tx, self.with_args(*args, **kwargs))

    def wait_by_key(self, unique_key: str, timeout: Seconds = 30.0, *, group: str | None = None) -> R:
        """Returns the typed result of the task of this type with this unique key; see `Client.wait_by_key`."""
        client = self._client or default_client()
        task = client.wait_task_by_key(self._queue(), unique_key, timeout, task_type=self.type, group=group)
        return self._result_of(task, timeout)

    async def await_by_key(self, unique_key: str, timeout: Seconds = 30.0, *, group: str | None = None) -> R:
        """Like `wait_by_key`, for asyncio."""
        client = (self._client or default_client()).as_async()
        task = await client.wait_task_by_key(self._queue(), unique_key, timeout, task_type=self.type, group=group)
        return self._result_of(task, timeout)

    def _result_of(self, task: TaskInfo, timeout: Seconds) -> R:
        result: R = awaited_result(task, timeout, self._signature.result)
        return result

    def invalidate(self, /, *args: P.args, **kwargs: P.kwargs) -> bool:
        """Removes the cached result of this call. Returns whether there was a result or an unfinished task."""
        return (self._client or default_client()).invalidate_cache(self.with_args(*args, **kwargs))

    async def ainvalidate(self, /, *args: P.args, **kwargs: P.kwargs) -> bool:
        """Like `invalidate`, for asyncio."""
        return await (self._client or default_client()).as_async().invalidate_cache(self.with_args(*args, **kwargs))

    def periodic(
        self,
        *,
        name: str | None = None,
        args: Sequence[Any] = (),
        kwargs: Mapping[str, Any] | None = None,
        **settings: Unpack[ScheduleSettings],
    ) -> None:
        """Declares a schedule, which every worker with this task upserts when it starts. Default name: QUEUE/TYPE."""
        check_names(settings, {*ScheduleSettings.__annotations__, "name", "args", "kwargs"}, "a periodic task")
        if (settings.get("cron") is None) == (settings.get("interval") is None):
            raise InvalidArgument(f"periodic task {self.type}: pass either cron or interval", field="times")
        if isinstance(args, str | bytes | Mapping):
            raise TypeError(f"periodic task {self.type}: args must be a list or a tuple, got {args!r:.60}")
        task = functools.partial(self.with_args, *args, **(kwargs or {}))
        self._signature.periodic.append(Declaration(name, task, settings))


def _reusable(options: EnqueueOptions) -> EnqueueOptions:
    """An iterator of tags would be empty from the second enqueue on."""
    tags = options.get("tags")
    return {**options, "tags": list(tags)} if isinstance(tags, Iterator) else options
