"""Functions as tasks, and as handlers of tasks that others enqueue."""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Concatenate, ParamSpec, TypeVar, Unpack, overload

from penstock._client import Client
from penstock._context import Context
from penstock._handlers import Handler, Middleware, Signature, Where
from penstock._options import EnqueueOptions
from penstock._task import Task
from penstock.errors import InvalidArgument

P = ParamSpec("P")
R = TypeVar("R")
F = TypeVar("F", bound=Callable[..., Any])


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
