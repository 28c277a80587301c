"""Builds a graph of tasks, sleeps and signals, which the broker runs."""

from __future__ import annotations

import copy
import itertools
from collections.abc import Iterable, Mapping
from typing import Any, Concatenate, Unpack, overload

from penstock import _payload
from penstock._codecs.base import Codec, parts_of
from penstock._codecs.containers import Array
from penstock._codecs.plain import ANY, MissingType
from penstock._codecs.resolve import codec_for, needs_type
from penstock._codecs.unions import Nullable
from penstock._convert import assign
from penstock._names import check_names, suggest_names
from penstock._new_task import NewTask, require_new_task
from penstock._options import GRAPH, CallOptions, EnqueueOptions, check_name, without_timeout
from penstock._producer.client import Client
from penstock._producer.defaults import default_client
from penstock._proto import task_pb2 as pb
from penstock._task import Task
from penstock._task_id import AsyncTaskId, TaskId
from penstock._times import Seconds
from penstock._workflows.children import queue_of
from penstock._workflows.graph import STEP_OPTIONS, Graph, Step, StepOptions
from penstock.errors import InvalidArgument, PayloadError


@suggest_names
class Workflow:
    """A directed acyclic graph of steps. It can be enqueued any number of times.

    `name` serves as the type of its root task. `queue` and `client` default to those of the first task that has one.
    With `fail_fast`, the first failure cancels the other branches.
    """

    input: Step[Any] = Step("$input")
    """Stands for the value that the workflow is enqueued with."""
    error: Step[dict[str, str] | None] = Step("$error")
    """Stands for the first failure, with the keys step, task_id, type and message."""
    item: Step[Any] = Step("$item")
    """Stands for the element in a step with `for_each`."""

    def __init__(
        self, name: str, *, queue: str | None = None, fail_fast: bool = False, client: Client | None = None
    ) -> None:
        self.name = check_name(name, "name")
        self._queue = "" if queue is None else check_name(queue, "queue")
        self._fail_fast = fail_fast
        self._client = client
        self._steps: dict[str, tuple[bytes, NewTask | None]] = {}
        self._default_result: Any = Any
        self._untyped_inputs: dict[str, str] = {}  # parts of the input, and the unannotated parameters that get them

    def __repr__(self) -> str:
        return f"<penstock.Workflow {self.name}>"

    # Adding steps.

    @overload
    def add[**P, R](self, task: Task[P, R], /, *args: P.args, **kwargs: P.kwargs) -> Step[R]: ...
    @overload
    def add[R](self, task: Task[..., R], /, *args: Step[Any], **kwargs: Step[Any]) -> Step[R]: ...
    def add[R](self, task: Task[..., R], /, *args: Any, **kwargs: Any) -> Step[R]:
        """Adds a call of a task function. Set `step_name` and `StepOptions` with `task.options(...)`."""
        return self._add_function(task, args, kwargs, None)

    def map[T, R](
        self, task: Task[Concatenate[T, ...], R], items: Step[Iterable[T]], /, **kwargs: Any
    ) -> Step[list[R]]:
        """Adds a fan-out: one task per element of `items`, which it receives as its first argument."""
        return self._add_function(task, (self.item,), kwargs, items)

    @overload
    def call[R](self, name: str, task: NewTask[R], **options: Unpack[StepOptions]) -> Step[R]: ...
    @overload
    def call[R](
        self, name: str, task: NewTask[R], *, for_each: Step[Any], **options: Unpack[StepOptions]
    ) -> Step[list[R]]: ...
    def call(
        self, name: str, task: NewTask[Any], *, for_each: Step[Any] | None = None, **options: Unpack[StepOptions]
    ) -> Step[Any]:
        """Adds any task, or a nested workflow. The payload may be a `Step`, or a dict with steps among its values."""
        return self._add_task(name, require_new_task(task), for_each, options)

    def sleep(self, name: str, duration: Seconds, **options: Unpack[StepOptions]) -> Step[None]:
        """Adds a wait, which starts when its dependencies have ended."""
        step = pb.WorkflowStep(name=name)
        assign(step, "sleep", duration, "duration")
        return self._add(step, None, Any, options)

    def wait_for_signal(
        self, name: str, *, signal: str | None = None, timeout: Seconds | None = None, **options: Unpack[StepOptions]
    ) -> Step[Any]:
        """Adds a wait for a signal, by default of the same name. Its value is the result, and a timeout fails the step."""
        step = pb.WorkflowStep(name=name, signal=name if signal is None else signal)
        if timeout is not None:
            assign(step, "timeout", timeout)
        return self._add(step, None, Any, options)

    def _add_function(
        self, task: Task[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any], for_each: Step[Any] | None
    ) -> Step[Any]:
        if not isinstance(task, Task):
            raise TypeError(f"expected a task function, got {task!r:.80}; add other tasks with call(name, task)")
        options: dict[str, Any] = dict(task._options_for(args))
        step_options = {name: options.pop(name) for name in STEP_OPTIONS if name in options}
        base = getattr(task.function, "__name__", task.type)
        names = itertools.chain([base], (f"{base}-{number}" for number in itertools.count(2)))
        name = options.pop("step_name", next(each for each in names if each not in self._steps))
        values, sources = _split(task._signature.bind(args, kwargs))
        new: NewTask = NewTask(queue_of(task), task.type, task._signature.encode(values) | sources, **options)
        new._result, new._client = task._signature.result, task._client
        for field, source in sources.items():
            if task._signature.is_untyped(field):
                self._pass_untyped(for_each if source is self.item else source, f"the parameter {field} of {task.type}")
        return self._add_task(name, new, for_each, step_options)

    def _pass_untyped(self, source: Step[Any] | None, parameter: str) -> None:
        if not isinstance(source, Step) or _is_binary(source._result):  # `_add_task` rejects these
            return
        if source.name.partition(".")[0] == self.input.name:
            self._untyped_inputs[source.name] = parameter
        elif needs_type(source._result):
            problem = f"without a type, the result of step {source.name!r} would become plain JSON"
            raise PayloadError(f"{problem}; annotate {parameter}", field="payload")

    def _check_input(self, input: Any) -> None:
        for path, parameter in self._untyped_inputs.items():
            value = input
            for field in path.split(".")[1:]:
                value = (parts_of(value) or {}).get(field)
            try:
                ANY.encode(value, path.removeprefix("$"))
            except MissingType as error:
                raise error.with_remedy(f"annotate {parameter}") from None

    def _add_task(self, name: str, task: NewTask, for_each: Step[Any] | None, options: Mapping[str, Any]) -> Step[Any]:
        step, payload, result = pb.WorkflowStep(name=name), task.payload, task._result
        if for_each is not None:
            step.for_each = self._name_of(for_each, "the items of a fan-out")
            payload = self.item if payload is None else payload
            if not _is_binary(result):
                result = Array(list, list, Nullable(result if isinstance(result, Codec) else codec_for(result)))
        if isinstance(payload, Step):
            step.input, payload = self._name_of(payload, "payload"), b""
        elif isinstance(payload, dict):
            payload, sources = _split(payload)
            for field, source in sources.items():
                if _is_binary(source._result):
                    raise TypeError(
                        f"{field}: step {source.name!r} returns binary data, which cannot be a field of a JSON payload; "
                        "return it inside a dataclass, or pass it as the whole payload with call()"
                    )
                step.inputs[field] = self._name_of(source, field)
        data, content_type = _payload.encode(payload)
        payload = _payload.decode_json(data) if content_type == _payload.JSON else copy.copy(payload)
        frozen: NewTask = NewTask(task.queue, task.type, payload, **task.options)
        if step.input:
            frozen.options.setdefault("content_type", "")  # the source's applies
        added = self._add(step, frozen, result, options)
        self._queue, self._client = self._queue or task.queue, self._client or task._client
        return added

    def _add(self, step: pb.WorkflowStep, task: NewTask | None, result: Any, options: Mapping[str, Any]) -> Step[Any]:
        check_names(options, STEP_OPTIONS, "a step")
        if step.name in self._steps:
            raise InvalidArgument(f"name: the workflow already has a step {step.name!r}; choose another", field="name")
        for option, value in options.items():
            if option in ("depends_on", "files_from"):
                if isinstance(value, str | Step):
                    raise TypeError(f"{option}: must be a list, as in [{value!r}]")
                value = [each if isinstance(each, str) else self._name_of(each, option) for each in value]
            assign(step, option, value)
        if (step.allow_failure or options.get("when") == "failure") and result is not Any and not _is_binary(result):
            result = Nullable(result if isinstance(result, Codec) else codec_for(result))
        if options.get("when") != "failure":
            self._default_result = Any if step.for_each else result
        self._steps[step.name] = (step.SerializeToString(), task)
        added: Step[Any] = Step(step.name)
        added._owner, added._result = self, result
        return added

    def _name_of(self, step: object, place: str) -> str:
        if not isinstance(step, Step):
            raise TypeError(f"{place}: must be a step or the workflow's input, got {step!r:.60}")
        if step._owner not in (None, self):
            raise InvalidArgument(f"{place}: step {step.name!r} belongs to another workflow; add it here", field=place)
        return step.name

    # Starting it.

    @overload
    def build[R](self, input: Any = ..., *, output: Step[R], **options: Unpack[EnqueueOptions]) -> NewTask[R]: ...
    @overload
    def build(self, input: Any = ..., *, output: None = ..., **options: Unpack[EnqueueOptions]) -> NewTask[Any]: ...
    def build(
        self, input: Any = None, *, output: Step[Any] | None = None, **options: Unpack[EnqueueOptions]
    ) -> NewTask[Any]:
        """Describes one run, for a client, a schedule, `enqueue_on_commit` or a step of another workflow.

        The result is that of `output`, by default of the last step that runs on success unless it is a fan-out.
        """
        self._check_input(input)
        name = "" if output is None else self._name_of(output, "output")
        merged: dict[str, Any] = {**options, GRAPH: Graph(tuple(self._steps.values()), name, self._fail_fast)}
        task: NewTask = NewTask(self._queue, self.name, input, **merged)
        task._result, task._client = self._default_result if output is None else output._result, self._client
        return task

    @overload
    def enqueue[R](self, input: Any = ..., *, output: Step[R], **options: Unpack[CallOptions]) -> TaskId[R]: ...
    @overload
    def enqueue(self, input: Any = ..., **options: Unpack[CallOptions]) -> TaskId[Any]: ...
    def enqueue(
        self, input: Any = None, *, output: Step[Any] | None = None, **options: Unpack[CallOptions]
    ) -> TaskId[Any]:
        """Starts a run, with the arguments of `build`."""
        task = self.build(input, output=output, **without_timeout(options))
        return self._producer().enqueue(task, timeout=options.get("timeout"))

    @overload
    async def aenqueue[R](
        self, input: Any = ..., *, output: Step[R], **options: Unpack[CallOptions]
    ) -> AsyncTaskId[R]: ...
    @overload
    async def aenqueue(self, input: Any = ..., **options: Unpack[CallOptions]) -> AsyncTaskId[Any]: ...
    async def aenqueue(
        self, input: Any = None, *, output: Step[Any] | None = None, **options: Unpack[CallOptions]
    ) -> AsyncTaskId[Any]:
        """Like `enqueue`, for asyncio."""
        task = self.build(input, output=output, **without_timeout(options))
        return await self._producer().as_async().enqueue(task, timeout=options.get("timeout"))

    def _producer(self) -> Client:
        if not self._queue:
            raise InvalidArgument("queue: the workflow has no queue; use Workflow(name, queue=...)", field="queue")
        return self._client or default_client()


def _split(fields: Mapping[str, Any]) -> tuple[dict[str, Any], dict[str, Step[Any]]]:
    """Separates plain values from the results of steps."""
    for name, value in fields.items():
        members = value.values() if isinstance(value, dict) else value if isinstance(value, list | tuple | set) else ()
        if any(isinstance(member, Step) for member in members):
            raise TypeError(
                f"{name}: a step cannot be inside a collection; pass each as its own argument, or use map()"
            )
    sources = {name: value for name, value in fields.items() if isinstance(value, Step)}
    return {name: value for name, value in fields.items() if name not in sources}, sources


def _is_binary(result: Any) -> bool:
    return isinstance(result, type) and issubclass(result, _payload.BINARY)
