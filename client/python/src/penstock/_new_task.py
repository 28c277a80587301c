"""A task that is described but not enqueued yet."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Unpack, cast

from penstock._costs import normalize_costs
from penstock._names import check_names, wrap_like
from penstock._options import GRAPH, OPTION_NAMES, CallOptions, EnqueueOptions, override, without_timeout, write_task

if TYPE_CHECKING:
    from penstock._handlers.signature import Signature
    from penstock._producer.client import Client


class NewTask[R = Any]:
    """A task for `enqueue`, `enqueue_many`, `Context.enqueue` or a schedule. `Task.with_args` returns a typed one."""

    __slots__ = ("_client", "_result", "_signature", "options", "payload", "queue", "type")

    def __init__(self, queue: str, type: str, payload: Any = None, **options: Unpack[EnqueueOptions]) -> None:
        if options:
            check_names(options.keys() - {GRAPH} if GRAPH in options else options, OPTION_NAMES, "a task")
            if "cost" in options:
                options = cast(EnqueueOptions, normalize_costs(options))
        self.queue = queue
        self.type = type
        self.payload = payload
        self.options = options
        self._result: Any = Any
        self._client: Client | None = None
        self._signature: Signature | None = None

    def __repr__(self) -> str:
        options = "".join(f", {name}={value!r}" for name, value in self.options.items())
        return f"NewTask({self.queue!r}, {self.type!r}, {self.payload!r}{options})"

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, NewTask):
            return NotImplemented
        return (self.queue, self.type, self.payload, self.options) == (
            other.queue,
            other.type,
            other.payload,
            other.options,
        )

    def __hash__(self) -> int:
        return hash((self.queue, self.type))

    def __reduce__(self) -> tuple[Any, ...]:
        return new_task, (self.queue, self.type, self.payload, self.options)

    def write(self) -> bytes:
        """The serialized TaskSpec."""
        return write_task(self.queue, self.type, self.payload, self.options)


def require_new_task(task: object) -> NewTask:
    if not isinstance(task, NewTask):
        raise TypeError(f"expected task.with_args(...), workflow.build(...) or a penstock.NewTask, got {task!r:.80}")
    return task


def new_task(queue: str | NewTask, type: str | None, payload: Any, options: EnqueueOptions) -> NewTask:
    """Accepts both forms of an enqueue: (queue, type, payload), or a NewTask whose options may be overridden."""
    if type is not None and not isinstance(queue, NewTask):
        return NewTask(queue, type, payload, **options)
    if isinstance(queue, str):
        raise TypeError("the task's type is missing: enqueue(queue, type, payload)")
    task = require_new_task(queue)
    if type is not None or payload is not None:
        raise TypeError("a NewTask already has a type and a payload; only options may follow it")
    merged = override(task.options, options)
    copy = NewTask(task.queue, task.type, task.payload, **merged)
    copy._result, copy._client, copy._signature = task._result, task._client, task._signature
    if options.get("cache") and task._signature is not None:
        copy.payload = task._signature.with_defaults(task.payload)
    return copy


def task_of_call(queue: str | NewTask, type: str | None, payload: Any, options: CallOptions) -> NewTask:
    """`new_task` for a call of a client. The result keeps the call's `timeout` for `Core.part`, and goes nowhere else."""
    if "timeout" not in options:
        return new_task(queue, type, payload, options)
    task = new_task(queue, type, payload, without_timeout(options))
    cast(CallOptions, task.options)["timeout"] = options["timeout"]
    return task


def explain_queue_option[F: Callable[..., Any]](method: F) -> F:
    """Replaces Python's "multiple values for argument" for `enqueue(task, queue=...)` with advice."""

    def call(*args: Any, **kwargs: Any) -> Any:
        if "queue" in kwargs and len(args) > 1 and isinstance(args[1], NewTask):
            raise TypeError("this task already has a queue; to change it, use task.options(queue=...).with_args(...)")
        return method(*args, **kwargs)

    return cast(F, wrap_like(method, call))
