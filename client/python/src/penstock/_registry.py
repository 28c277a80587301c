"""Functions as tasks, and as handlers of tasks that others enqueue."""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from pathlib import Path
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar, Unpack, overload

from penstock._client import Client
from penstock._context import Context
from penstock._defaults import default_client
from penstock._handlers import Handler, Middleware, Signature, Where
from penstock._options import EnqueueOptions
from penstock._task_id import AsyncTaskId, TaskId
from penstock.errors import InvalidArgument

P = ParamSpec("P")
R = TypeVar("R")
F = TypeVar("F", bound=Callable[..., Any])


class Task(Generic[P, R]):
    """A function that a worker runs, and that a service enqueues with the function's own arguments."""

    def __init__(
        self,
        type: str,
        function: Callable[..., Any],
        signature: Signature,
        queue: Callable[[], str],
        client: Client | None,
        options: EnqueueOptions,
    ) -> None:
        self.type = type
        self._function = function
        self._signature = signature
        self._queue = queue
        self._client = client
        self._options = options
        # Those that are given come by their names.
        self._names = [each.name for each in signature.parameters if each.kind is not each.VAR_KEYWORD]
        self._call = inspect.Signature(signature.parameters)
        functools.update_wrapper(self, function)

    def __repr__(self) -> str:
        return f"<penstock.Task {self.type}>"

    @property
    def function(self) -> Callable[..., Any]:
        """The function itself, for tests: a worker calls it with a `Context` first, if it wants one."""
        return self._function

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> Any:
        """Calls the function here and now."""
        if self._signature.wants_context:
            raise TypeError(f"{self.__name__} wants a penstock.Context: call {self.__name__}.function(context, ...)")  # type: ignore[attr-defined]
        return self._function(*args, **kwargs)

    def options(self, **options: Unpack[EnqueueOptions]) -> Task[P, R]:
        """The same task with options for its enqueues: `welcome.options(delay=60).enqueue("ada@example.org")`."""
        merged: EnqueueOptions = {**self._options, **options}
        return Task(self.type, self._function, self._signature, self._queue, self._client, merged)

    def using(self, client: Client) -> Task[P, R]:
        """The same task, enqueued by this client."""
        return Task(self.type, self._function, self._signature, self._queue, client, self._options)

    def enqueue(self, *args: P.args, **kwargs: P.kwargs) -> TaskId[R]:
        """Enqueues a call of the function. When it returns, the task is on the broker's disk."""
        payload = self._payload(args, kwargs)
        client = self._client or default_client()
        return client._enqueue(self._queue(), self.type, payload, self._options, self._signature.result)

    def submit(self, *args: P.args, **kwargs: P.kwargs) -> Future[TaskId[R]]:
        """The same, without waiting for the broker."""
        payload = self._payload(args, kwargs)
        client = self._client or default_client()
        return client._submit(self._queue(), self.type, payload, self._options, self._signature.result)

    async def aenqueue(self, *args: P.args, **kwargs: P.kwargs) -> AsyncTaskId[R]:
        """The same, for code on an event loop."""
        payload = self._payload(args, kwargs)
        client = (self._client or default_client()).as_async()
        return await client._enqueue(self._queue(), self.type, payload, self._options, self._signature.result)

    def _payload(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        if not kwargs and len(args) == len(self._names):
            return dict(zip(self._names, args, strict=True))
        bound = self._call.bind(*args, **kwargs).arguments
        for each in self._signature.parameters:
            if each.kind is each.VAR_KEYWORD:
                bound.update(bound.pop(each.name, {}))
        return bound


def _name_of(function: Callable[..., Any]) -> str:
    """The type of its tasks: the same in the program that is run and in those that import it."""
    module = function.__module__
    if module == "__main__":
        main = sys.modules["__main__"]
        spec = getattr(main, "__spec__", None)
        module = (
            spec.name.removesuffix(".__main__") if spec is not None else Path(getattr(main, "__file__", "main")).stem
        )
    return f"{module}.{function.__qualname__}".replace(".<locals>", "")


class Handlers:
    """Tasks and handlers of a module or an application. A `Worker` runs them.

    `queue`: where its tasks are enqueued. `client`: what enqueues them; by default one for PENSTOCK_ENDPOINT.
    """

    def __init__(self, queue: str | None = None, *, client: Client | None = None) -> None:
        self._queue = queue
        self._client = client
        self._handlers: dict[str, Handler] = {}
        self._middleware: list[Middleware] = []
        self._included: list[Handlers] = []
        self._named_queues = {queue} if queue else set()

    def _queue_of_tasks(self) -> str:
        if self._queue is None:
            raise InvalidArgument(
                "queue: the task has none: name it in task(..., queue=...) or in Handlers(queue)", field="queue"
            )
        return self._queue

    # A first parameter of the type Context is the worker's to fill.
    @overload
    def task(
        self, type: str = ..., *, queue: str | None = ..., max_concurrency: int = ..., processes: bool = ...,
        kill_grace: float = ..., **options: Unpack[EnqueueOptions],
    ) -> _TaskDecorator: ...  # fmt: skip

    @overload
    def task(self, type: Callable[Concatenate[Context, P], Awaitable[R]], /) -> Task[P, R]: ...
    @overload
    def task(self, type: Callable[Concatenate[Context, P], R], /) -> Task[P, R]: ...
    @overload
    def task(self, type: Callable[P, Awaitable[R]], /) -> Task[P, R]: ...
    @overload
    def task(self, type: Callable[P, R], /) -> Task[P, R]: ...

    def task(
        self,
        type: Any = None,
        *,
        queue: str | None = None,
        max_concurrency: int = 0,
        processes: bool = False,
        kill_grace: float = 5.0,
        **options: Unpack[EnqueueOptions],
    ) -> Any:
        """Makes a function a task: the worker runs it, and `function.enqueue(...)` enqueues it with its own arguments.

        The payload is a JSON object with the arguments by their names. Without a type its name is that of module and
        function. `processes`: it runs in a process of its own. The other options are those of its enqueues.
        """

        def decorate(function: Callable[..., Any]) -> Task[Any, Any]:
            signature = Signature(function, fields=True)
            name = _name_of(function) if type is None or callable(type) else type
            self._add(name, function, signature, max_concurrency, processes, kill_grace)
            if queue:
                self._named_queues.add(queue)
            return Task(name, function, signature, lambda: queue or self._queue_of_tasks(), self._client, options)

        return decorate(type) if callable(type) else decorate

    def handler(
        self, type: str, *, max_concurrency: int = 0, processes: bool = False, kill_grace: float = 5.0
    ) -> Callable[[F], F]:
        """Makes a function handle tasks that others enqueue. Its parameter gets the payload, as its annotation says:
        a dataclass, a Protobuf message, bytes, or any type of JSON."""

        def decorate(function: F) -> F:
            self._add(type, function, Signature(function, fields=False), max_concurrency, processes, kill_grace)
            return function

        return decorate

    def batch(
        self, type: str, *, max_size: int = 100, max_wait: float = 0.01, max_concurrency: int = 0
    ) -> Callable[[F], F]:
        """Makes a function handle several tasks at once: it gets a list of payloads, and returns None or a list with a
        result or an exception for each. With a first parameter `contexts: list[Context]` it gets those too.

        `max_wait`: how long, in seconds, the first task waits for company.
        """
        if not 1 <= max_size <= 1_000:
            raise InvalidArgument(f"max_size: must be 1 to 1,000, is {max_size}", field="max_size")

        def decorate(function: F) -> F:
            signature = Signature(function, fields=False, batch=True)
            where: Where = "loop" if signature.is_async else "thread"
            self._put(
                Handler(
                    type,
                    function,
                    signature,
                    where=where,
                    max_concurrency=max_concurrency,
                    batch_size=max_size,
                    batch_wait=max_wait,
                )
            )
            return function

        return decorate

    def use(self, middleware: Middleware) -> Middleware:
        """Wraps every handler in a context manager that is called with the task's `Context`. The first is the outermost.

        An exception that it raises is the handler's: `Reject`, `Snooze`.
        """
        self._middleware.append(middleware)
        return middleware

    def include(self, handlers: Handlers) -> None:
        """Takes over the tasks and handlers of another module, with its middleware."""
        self._take_over(handlers, {self})
        self._included.append(handlers)

    def _take_over(self, handlers: Handlers, seen: set[Handlers]) -> None:
        """What they have by now, and those that they include. Doing it again adds only what is new."""
        if handlers in seen:
            return
        seen.add(handlers)
        for each in handlers._handlers.values():
            self._put(each)
        self._middleware += [each for each in handlers._middleware if each not in self._middleware]
        self._named_queues |= handlers._named_queues
        for included in handlers._included:
            self._take_over(included, seen)

    def _add(
        self,
        type: str,
        function: Callable[..., Any],
        signature: Signature,
        max_concurrency: int,
        processes: bool,
        kill_grace: float,
    ) -> None:
        if processes and signature.is_async:
            raise TypeError(f"{type}: a handler in a process is an ordinary function, no coroutine function")
        where: Where = "process" if processes else "loop" if signature.is_async else "thread"
        self._put(
            Handler(type, function, signature, where=where, max_concurrency=max_concurrency, kill_grace=kill_grace)
        )

    def _put(self, handler: Handler) -> None:
        known = self._handlers.get(handler.type)
        if known is not None and known.function is not handler.function:
            raise ValueError(f"{handler.type} has two handlers: {known.function!r} and {handler.function!r}")
        self._handlers[handler.type] = handler


class _TaskDecorator:
    """What `task(type)` gives, as type checkers see it."""

    @overload
    def __call__(self, function: Callable[Concatenate[Context, P], Awaitable[R]], /) -> Task[P, R]: ...
    @overload
    def __call__(self, function: Callable[Concatenate[Context, P], R], /) -> Task[P, R]: ...
    @overload
    def __call__(self, function: Callable[P, Awaitable[R]], /) -> Task[P, R]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Task[P, R]: ...
    def __call__(self, function: Any, /) -> Any:
        raise NotImplementedError
