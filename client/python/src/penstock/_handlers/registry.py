"""Functions as tasks, and as handlers of tasks that others enqueue."""

from __future__ import annotations

import inspect
import itertools
import logging
import sys
import weakref
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Concatenate, Unpack, overload

from penstock._context import Context
from penstock._handlers import definitions
from penstock._handlers.binding import BoundHandler, Middleware
from penstock._handlers.decorators import signature_of
from penstock._handlers.handlers import Handler, Signature, UnknownFields, Where
from penstock._handlers.references import remember
from penstock._hooks import Failure, Hooks
from penstock._names import suggest_names
from penstock._options import EnqueueOptions, check_name
from penstock._producer.client import Client
from penstock._task import Task
from penstock.errors import InvalidArgument
lazy from penstock._dead_events import DEAD_EVENT, DeadEvent, handler_for

_log = logging.getLogger("penstock.worker")
_live: weakref.WeakValueDictionary[int, Handlers] = weakref.WeakValueDictionary()
_serial = itertools.count()


def find_handler(type: str) -> BoundHandler | None:
    """For test helpers: the newest handler of a type, as the outermost `Handlers` that includes it would run it."""
    live = list(_live.values())[::-1]
    owner = next((each for each in live if type in each._handlers), None)
    if owner is None:
        return None
    including = [each for each in live if owner in each._tree()]
    return max(including, key=lambda each: len(each._tree()))._resolve()[type]


def _name_of(function: Callable[..., Any]) -> str:
    """The type of its tasks: the same in the program that is run and in those that import it."""
    module = function.__module__
    if module in ("__main__", "__mp_main__"):  # the second is the main program in a child process
        main = sys.modules[module]
        spec = getattr(main, "__spec__", None)
        module = (
            spec.name.removesuffix(".__main__") if spec is not None else Path(getattr(main, "__file__", "main")).stem
        )
    return f"{module}.{function.__qualname__}".replace(".<locals>", "")


@suggest_names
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
        self._event_queues: set[str] = set()
        self._hooks = Hooks()
        _live[next(_serial)] = self

    def _queue_of_tasks(self) -> str:
        if self._queue is None:
            raise InvalidArgument(
                "queue: the task has no queue; set it in task(..., queue=...) or in Handlers(queue)", field="queue"
            )
        return self._queue

    # A first parameter of the type Context is the worker's to fill.
    @overload
    def task(
        self, type: str = ..., *, queue: str | None = ..., max_concurrency: int = ..., processes: bool = ...,
        kill_grace: float = ..., unknown_fields: UnknownFields = ..., **options: Unpack[EnqueueOptions],
    ) -> _TaskDecorator: ...  # fmt: skip

    @overload
    def task[**P, R](self, type: Callable[Concatenate[Context, P], Awaitable[R]], /) -> Task[P, R]: ...
    @overload
    def task[**P, R](self, type: Callable[Concatenate[Context, P], R], /) -> Task[P, R]: ...
    @overload
    def task[**P, R](self, type: Callable[P, Awaitable[R]], /) -> Task[P, R]: ...
    @overload
    def task[**P, R](self, type: Callable[P, R], /) -> Task[P, R]: ...

    def task(
        self,
        type: Any = None,
        *,
        queue: str | None = None,
        max_concurrency: int = 0,
        processes: bool = False,
        kill_grace: float = 5.0,
        unknown_fields: UnknownFields = "fail",
        **options: Unpack[EnqueueOptions],
    ) -> Any:
        """Makes a function a task: the worker runs it, and `function.enqueue(...)` enqueues it with its own arguments.

        The payload is a JSON object with the arguments by their names. Without a type its name is that of module and
        function. `processes`: it runs in a process of its own. `unknown_fields`: whether a payload field that the
        function does not declare fails the attempt, is ignored, or rejects the task. The other options are those of its enqueues.
        """

        def decorate(function: Callable[..., Any]) -> Task[Any, Any]:
            signature = Signature(function, fields=True)
            name = _name_of(function) if type is None or callable(type) else type
            task: Task[Any, Any] = Task(
                name, function, signature, lambda: queue or self._queue_of_tasks(), self._client, options
            )
            self._add(name, function, signature, max_concurrency, processes, kill_grace, unknown_fields)
            if queue:
                self._named_queues.add(check_name(queue, "queue"))
            return task

        return decorate(type) if callable(type) else decorate

    def handler[F: Callable[..., Any]](
        self,
        type: str,
        *,
        max_concurrency: int = 0,
        processes: bool = False,
        kill_grace: float = 5.0,
        unknown_fields: UnknownFields = "fail",
    ) -> Callable[[F], F]:
        """Makes a function handle tasks that others enqueue. Its parameter gets the payload, as its annotation says:
        a dataclass, a Protobuf message, bytes, or any type of JSON."""

        def decorate(function: F) -> F:
            self._add(
                type,
                function,
                Signature(function, fields=False),
                max_concurrency,
                processes,
                kill_grace,
                unknown_fields,
            )
            return function

        return decorate

    def batch[F: Callable[..., Any]](
        self,
        type: str,
        *,
        max_size: int = 100,
        max_wait: float = 0.01,
        max_concurrency: int = 0,
        unknown_fields: UnknownFields = "fail",
    ) -> Callable[[F], F]:
        """Makes a function handle several tasks at once: it gets a list of payloads, and returns None or a list with a
        result or an exception for each. With a first parameter `contexts: list[Context]` it gets those too.

        `max_wait`: how long, in seconds, the first task waits for company.
        """
        if not 1 <= max_size <= 1_000:
            raise InvalidArgument(f"max_size: must be 1 to 1,000, got {max_size}", field="max_size")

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
                    unknown_fields=unknown_fields,
                )
            )
            return function

        return decorate

    def use[M: Middleware](self, middleware: M) -> M:
        """Wraps these handlers, and the included ones, in a sync or async context manager. The first is the outermost.

        It is called with the task's `Context`. An exception that it raises counts as the handler's.
        """
        bare = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
        if any(is_bare(middleware) for is_bare in bare):
            raise TypeError(
                "a middleware must return a context manager: yield once, and decorate it with "
                "contextlib.contextmanager or asynccontextmanager"
            )
        return self._register("middleware", self._middleware, middleware, "context")

    def on_start[LifecycleHook: Callable[[], object]](self, hook: LifecycleHook) -> LifecycleHook:
        """Calls the hook before the first task, in the worker and in each child process. An exception fails the start."""
        return self._register("on_start", self._hooks.start, hook)

    def on_stop[LifecycleHook: Callable[[], object]](self, hook: LifecycleHook) -> LifecycleHook:
        """Calls the hook after the last task, in the worker and in each child process that exits normally."""
        return self._register("on_stop", self._hooks.stop, hook)

    def on_failed[FailureHook: Callable[[Context, Failure], object]](self, hook: FailureHook) -> FailureHook:
        """Calls `hook(context, failure)` after the broker has recorded a failed attempt of one of these handlers."""
        return self._register("on_failed", self._hooks.failed, hook, "context", "failure")

    def on_dead[FailureHook: Callable[[Context, Failure], object]](self, hook: FailureHook) -> FailureHook:
        """Calls `hook(context, failure)` in one worker when a task of these handlers becomes dead, whatever the cause."""
        return self._register("on_dead", self._hooks.dead, hook, "context", "failure")

    def on_dead_event[EventHook: Callable[[DeadEvent], object]](
        self, queue: str, *queues: str
    ) -> Callable[[EventHook], EventHook]:
        """Calls `hook(event)` for every dead task that is reported to these event queues, which the worker then serves.

        The hook runs as a task, so an exception retries it. A worker can have one such hook.
        """
        names = [check_name(each, "queue") for each in (queue, *queues)]

        def decorate(hook: EventHook) -> EventHook:
            self.handler(DEAD_EVENT)(handler_for(hook))
            self._event_queues.update(names)
            return hook

        return decorate

    def _register[F: Callable[..., Any]](self, role: str, functions: list[Any], function: F, *parameters: str) -> F:
        self._check_open(role)
        try:
            signature_of(function, follow_wrapped=False).bind(*parameters)
        except TypeError:
            raise TypeError(f"{role}: {function!r} must be callable as f({', '.join(parameters)})") from None
        except ValueError:  # a built-in function without a signature
            pass
        remember(role, function)
        functions.append(function)
        return function

    def _check_open(self, what: str) -> None:
        """Raises if it is too late to register something."""

    def include(self, handlers: Handlers) -> None:
        """Adds the tasks and handlers of another module, also later ones. Its middleware wraps only those."""
        self._check_open("include")
        _merge([*self._tree(), *handlers._tree()])
        self._included.append(handlers)

    def _tree(self) -> list[Handlers]:
        """This object, and all that it includes directly or indirectly."""
        tree = [self]
        for node in tree:
            tree += [each for each in dict.fromkeys(node._included) if each not in tree]
        return tree

    def _resolve(self) -> dict[str, BoundHandler]:
        """All handlers, each with the middleware and hooks of its owner and of those that include the owner."""
        outermost_first = sorted(self._tree(), key=lambda node: -len(node._tree()))
        scopes = [(node, _merge(node._tree())) for node in outermost_first]
        bound = {}
        for type_, handler in _merge(self._tree()).items():
            nodes = [node for node, types in scopes if type_ in types]
            middleware: list[Middleware] = []
            for node in nodes:
                middleware += [each for each in node._middleware if each not in middleware]
            bound[type_] = BoundHandler(handler, middleware, Hooks.merge(node._hooks for node in nodes))
        return bound

    def _all_hooks(self) -> Hooks:
        return Hooks.merge(node._hooks for node in self._tree())

    def _all_queues(self) -> list[str]:
        return sorted({queue for node in self._tree() for queue in node._named_queues})

    def _warn_of_unused(self) -> None:
        for node in self._tree():
            for each in () if _merge(node._tree()) else (*node._middleware, *node._hooks.failed, *node._hooks.dead):
                _log.warning("%r has no effect, because its Handlers has no handler; register it on the Worker", each)

    def _add(
        self,
        type: str,
        function: Callable[..., Any],
        signature: Signature,
        max_concurrency: int,
        processes: bool,
        kill_grace: float,
        unknown_fields: UnknownFields,
    ) -> None:
        if processes and signature.is_async:
            raise TypeError(f"{type}: processes=True requires a regular function, not a coroutine function")
        where: Where = "process" if processes else "loop" if signature.is_async else "thread"
        self._put(
            Handler(
                type,
                function,
                signature,
                where=where,
                max_concurrency=max_concurrency,
                kill_grace=kill_grace,
                unknown_fields=unknown_fields,
            )
        )

    def _put(self, handler: Handler) -> None:
        self._check_open(handler.type)
        for node in self._tree():
            _check_same(node._handlers.get(handler.type, handler), handler)
        remember(handler.type, handler.function)
        self._handlers[handler.type] = handler
        definitions.define(handler.type, handler.signature)


def _merge(nodes: list[Handlers]) -> dict[str, Handler]:
    merged: dict[str, Handler] = {}
    for node in nodes:
        for type_, handler in node._handlers.items():
            _check_same(merged.setdefault(type_, handler), handler)
    return merged


def _check_same(known: Handler, handler: Handler) -> None:
    if known.function is not handler.function:
        raise ValueError(f"{handler.type} has two handlers: {known.function!r} and {handler.function!r}")


class _TaskDecorator:
    """What `task(type)` gives, as type checkers see it."""

    @overload
    def __call__[**P, R](self, function: Callable[Concatenate[Context, P], Awaitable[R]], /) -> Task[P, R]: ...
    @overload
    def __call__[**P, R](self, function: Callable[Concatenate[Context, P], R], /) -> Task[P, R]: ...
    @overload
    def __call__[**P, R](self, function: Callable[P, Awaitable[R]], /) -> Task[P, R]: ...
    @overload
    def __call__[**P, R](self, function: Callable[P, R], /) -> Task[P, R]: ...
    def __call__(self, function: Any, /) -> Any:
        raise NotImplementedError
