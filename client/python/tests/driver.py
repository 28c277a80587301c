"""The driver of the Python library for tests/languages: does what the kit says, with the public API alone.

With the argument `async` it uses AsyncClient, and handlers that are coroutines.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import dataclasses
import datetime
import inspect
import io
import itertools
import json
import queue
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar
from pathlib import Path
from typing import Any

import penstock
from driver_files import source_of
from driver_workflows import Script, build_graph
from penstock import Context, NewTask, errors
from penstock._proto.task_pb2 import TaskFilter

ASYNC = "async" in sys.argv[1:]
Json = dict[str, Any]
_SPOOL = ("spool_dir", "spool_max_bytes", "spool_timeout")
_TOKENS = ("token", "token_file")
_FILE_ORDERS = ("attach", "read_file")

_output = threading.Lock()
_loop = asyncio.new_event_loop()


def write(line: Json) -> None:
    text = json.dumps(line, ensure_ascii=False)
    with _output:
        sys.stdout.write(text + "\n")
        sys.stdout.flush()


# Values.


def show(value: Any) -> Any:  # a value of JSON
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return {field.name: show(getattr(value, field.name)) for field in dataclasses.fields(value)}
    if isinstance(value, dict):
        return {name: show(item) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return [show(item) for item in value]
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, datetime.datetime):
        return value.isoformat().replace("+00:00", "Z")
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    return value


def show_task(task: Any) -> Json:
    shown: Json = show(task)
    shown["task_id"] = shown.pop("id")
    names = ("queue", "type", "payload", "content_type", "headers", "tags", "key", "group", "parent")
    shown["spec"] = {name: shown.pop(name) for name in names if name in shown}
    if isinstance(task, penstock.TaskInfo):
        shown["error"] = show(task.error)
        shown["spec"] |= {"cost": task.cost, "named_costs": task.named_costs, "files": shown.pop("input_files")}
        shown["spec"]["unique_key"] = {"key": task.unique_key} if task.unique_key else None
    return shown


def show_error(error: BaseException) -> Json:
    if not isinstance(error, penstock.Error):
        return {"code": "INTERNAL", "message": f"the driver cannot do this: {type(error).__name__}: {error}"}
    return {
        "code": error.code,
        "message": str(error),
        "field": error.field,
        "limit": error.limit,
        "retry_after": error.retry_after,
    }


def moment(text: str) -> datetime.datetime:
    return datetime.datetime.fromisoformat(text)


_TIMES = ("run_time", "expire_time", "start_time", "end_time", "start_create_time", "end_create_time")


def take(fields: Json) -> Json:
    """Fields as the library takes them: only times have another form."""
    return {name: moment(value) if name in _TIMES and value else value for name, value in fields.items()}


def payload_of(fields: Json, name: str = "payload") -> Any:
    if "json" in fields:
        return fields.pop("json")
    return base64.b64decode(fields.pop(name, ""))


def options_of(spec: Json) -> Json:
    """Of a TaskSpec without its queue, type and payload."""
    options = take(spec)
    policy = options.pop("retry_policy", {})
    names = {"multiplier": "backoff_multiplier", "jitter": "backoff_jitter"}
    options.update({names.get(name, name): value for name, value in policy.items()})
    if signal := options.get("signal"):
        options["signal"] = (signal["name"], signal.get("json"))
    if "files" in options:
        options["files"] = {source["name"]: source_of(source) for source in options["files"]}
    unique = options.pop("unique_key", None)
    if unique is not None:
        if unique.pop("scope", "") == "waiting":
            options["unique_while_waiting"] = True
        names = {"key": "unique_key", "window": "unique_window", "conflict": "unique_conflict"}
        options.update({names[name]: value for name, value in unique.items()})
    return options


def new_task(spec: Json) -> NewTask:
    spec = dict(spec)
    payload = payload_of(spec)
    graph = spec.pop("workflow", None)
    task: NewTask = NewTask(spec.pop("queue", ""), spec.pop("type", ""), payload, **options_of(spec))
    return task if graph is None else build_graph(graph, task, new_task)


def show_id(task: Any) -> Json:
    cache = show(task.cache)
    if cache is not None and cache["age"] is not None:
        cache["cached"] = {"task_id": str(task), "age": cache["age"]}
    return {"task_id": str(task), "duplicate": task.duplicate, "replaced": task.replaced, "cache": cache}


# Handlers.

_runs: dict[int, Orders] = {}
_numbers = itertools.count(1)
_tenant: ContextVar[str | None] = ContextVar("tenant", default=None)


@contextlib.contextmanager
def tenant_middleware(context: Context) -> Iterator[None]:
    token = _tenant.set(context.headers.get("tenant"))
    try:
        yield
    finally:
        _tenant.reset(token)


class Orders:
    """What the kit says to a handler, or to one with a batch; done on its thread, or on its loop."""

    def __init__(self) -> None:
        self._orders: queue.SimpleQueue[Json | None] = queue.SimpleQueue()
        self._loop = asyncio.get_running_loop() if ASYNC else None
        self._came = asyncio.Event() if ASYNC else None

    def put(self, order: Json | None) -> None:
        self._orders.put(order)
        if self._loop is not None and self._came is not None:
            with contextlib.suppress(RuntimeError):  # the worker has ended, and its loop with it
                self._loop.call_soon_threadsafe(self._came.set)

    def get(self) -> Json | None:
        return self._orders.get()

    async def aget(self) -> Json | None:
        assert self._came is not None
        while self._orders.empty():
            self._came.clear()
            try:
                await self._came.wait()
            except asyncio.CancelledError:
                pass  # the kit is told by on_cancel, and says when to end
        return self._orders.get()


class Ended(Exception):
    """The input has ended, and nobody waits for the task."""


class Conversation:
    """What a handler tells the kit, and what it is told to do."""

    def __init__(self, worker: str, contexts: list[Context], batch: bool) -> None:
        self.orders = Orders()
        self.contexts = {next(_numbers): context for context in contexts}
        runs = []
        for number, context in self.contexts.items():
            _runs[number] = self.orders
            runs.append(self._show(worker, number, context))
        if batch:
            write({"event": "batch", "worker": worker, "tenant": _tenant.get(), "runs": runs})
        else:
            write({"event": "run", **runs[0]})
        for number, context in self.contexts.items():
            context.on_cancel(lambda number=number, context=context: self._cancelled(number, context))  # type: ignore[misc]
        self.ended: dict[int, Any] = {}
        self.attached: dict[tuple[int, str], penstock.File] = {}

    def _show(self, worker: str, number: int, context: Context) -> Json:
        names = ("queue", "type", "payload", "content_type", "headers", "tags", "key", "group", "parent")
        spec = {name: show(getattr(context, name)) for name in names}
        spec["files"] = show(list(context.files.values()))
        left = context.time_left
        return {
            "worker": worker,
            "run": number,
            "task_id": context.id,
            "attempt": context.attempt,
            "max_attempts": context.max_attempts,
            "fencing_token": context.fencing_token,
            "spec": spec,
            "checkpoint": show(context.checkpoint),
            "time_left": left if left < 1e9 else None,
            "tenant": context.variables.get(_tenant),
        }

    def _cancelled(self, number: int, context: Context) -> None:
        write({"event": "cancelled", "run": number, "reason": context.cancel_reason})

    def obey(self, order: Json | None) -> bool:
        """Whether all have ended."""
        if order is None:
            raise Ended
        number = order["run"]
        try:
            answer = self._use_file(number, order) if order["do"] in _FILE_ORDERS else self._obey(number, order)
        except (penstock.Error, penstock.Cancelled) as error:
            write({"id": order["id"], "error": show_error(error)})
        else:
            write({"id": order["id"], "ok": answer or {}})
        return len(self.ended) == len(self.contexts)

    async def aobey(self, order: Json | None) -> bool:
        if order is None or order["do"] not in ("emit", *_FILE_ORDERS):
            return self.obey(order)
        try:
            answer = await self._aobey(order["run"], order)
        except (penstock.Error, penstock.Cancelled, asyncio.CancelledError) as error:
            write({"id": order["id"], "error": show_error(error)})
        else:
            write({"id": order["id"], "ok": answer})
        return False

    async def _aobey(self, number: int, order: Json) -> Any:
        context = self.contexts[number]
        if order["do"] == "attach":
            return self._keep(number, await context.aattach(order["source"]["name"], source_of(order["source"])))
        if order["do"] == "read_file":
            async with await context.aopen(order["name"]) as reader:
                return {"data": show(await reader.read())}
        for value in emitted_values(order):
            await context.emit(value)
        return {}

    def _use_file(self, number: int, order: Json) -> Any:
        context = self.contexts[number]
        if order["do"] == "attach":
            return self._keep(number, context.attach(order["source"]["name"], source_of(order["source"])))
        with context.open(order["name"]) as reader:
            return {"data": show(reader.read())}

    def _keep(self, number: int, file: penstock.File) -> Any:
        self.attached[number, file.name] = file
        return show(file)

    def _obey(self, number: int, order: Json) -> Any:
        context = self.contexts[number]
        what = order["do"]
        if what == "progress":
            context.progress(order.get("percent", 0), order.get("text", ""))
        elif what == "log":
            context.log(order.get("text", ""))
        elif what == "checkpoint":
            context.save_checkpoint(base64.b64decode(order.get("checkpoint", "")))
        elif what == "follow_up":
            context.enqueue(new_task(order["task"]))
        elif what == "emit":
            for value in emitted_values(order):
                context.emit(value)
        elif what == "report_cost":
            context.report_cost(**order["costs"])
        elif what == "block":
            time.sleep(order["seconds"])
        elif order["outcome"] == "steps":
            origin = {"run": number, "task_id": context.id}
            self.ended[number] = Script(context, order["steps"], lambda event: write(event | origin), new_task)
        else:
            for spec in order.get("enqueue", []):
                context.enqueue(new_task(spec))
            self.ended[number] = (
                self.attached[number, order["returns_file"]] if "returns_file" in order else outcome_of(order)
            )

    def answers(self) -> list[Any]:
        return [self.ended[number] for number in self.contexts]


def emitted_values(order: Json) -> Iterable[Any]:
    if "invalid" in order:
        return [{"nan": float("nan"), "bytes": b"raw"}[order["invalid"]]]
    return (order.get("json", index) for index in range(order.get("count", 1)))


def outcome_of(order: Json) -> Any:
    """A value to return, or an exception to raise."""
    outcome = order["outcome"]
    said = order.get("error", {})
    error: Exception
    if outcome == "done":
        value = payload_of(order, "result")
        if "content_type" in order and isinstance(value, bytes):
            return penstock.Result(value, order["content_type"])
        return value
    if outcome == "snooze":
        return penstock.Snooze(order["delay"], cool=order.get("cool"))
    if outcome == "raise":
        return RuntimeError(said.get("message", ""))
    if outcome == "reject":
        error = penstock.Reject(said.get("message", ""))
    else:
        error = penstock.Retry(said.get("message", ""), delay=order.get("delay"), cool=order.get("cool"))
    if said.get("type"):
        error.__cause__ = type(said["type"], (Exception,), {})()
    return error


def handler_of(worker: str, options: Json) -> Callable[..., Any]:
    def begin(context: Context) -> Conversation:
        if "first_follow_up" in options:
            context.enqueue(new_task(options["first_follow_up"]))
        return Conversation(worker, [context], False)

    def handle(context: Context, payload: bytes) -> Any:
        talk = begin(context)
        while not talk.obey(talk.orders.get()):
            pass
        answer = unwrap(talk)
        return answer.run(answer.steps) if isinstance(answer, Script) else answer

    async def ahandle(context: Context, payload: bytes) -> Any:
        talk = begin(context)
        while not await talk.aobey(await talk.orders.aget()):
            pass
        answer = unwrap(talk)
        return await answer.arun(answer.steps) if isinstance(answer, Script) else answer

    handler = ahandle if ASYNC else handle
    if "takes" in options:
        handler.__annotations__["payload"] = {"TaskFilter": TaskFilter}[options["takes"]]
    return handler


def unwrap(talk: Conversation) -> Any:
    answer = talk.answers()[0]
    if isinstance(answer, Exception):
        raise answer
    return answer


def batch_handler_of(worker: str) -> Callable[..., Any]:
    def handle(contexts: list[Context], payloads: list[bytes]) -> Any:
        talk = Conversation(worker, contexts, True)
        while not talk.obey(talk.orders.get()):
            pass
        return talk.answers()

    async def ahandle(contexts: list[Context], payloads: list[bytes]) -> Any:
        talk = Conversation(worker, contexts, True)
        while not await talk.aobey(await talk.orders.aget()):
            pass
        return talk.answers()

    return ahandle if ASYNC else handle


# Workers.

_workers: dict[str, penstock.Worker] = {}


def tls_of(request: Json) -> penstock.Tls | None:
    return penstock.Tls(request["tls_ca"]) if "tls_ca" in request else None


def token_function_of(request: Json) -> Json:
    def read() -> str:
        path = Path(request["token_function"])
        if not path.exists() or not (token := path.read_text()):
            raise RuntimeError("no token")
        return token

    return {"token": read} if "token_function" in request else {}


def define(request: Json) -> Json:
    def function(customer: str) -> None: ...

    options = new_task(request["task"]).options
    penstock.Handlers("defined").task("defined", **options)(function)
    return {}


def work(request: Json) -> Json:
    names = (
        "endpoint",
        "queues",
        "concurrency",
        "lease",
        "drain_grace",
        "labels",
        "release",
        "retiring",
        "name",
        "prefetch",
        "max_stuck",
        "health_address",
        *_TOKENS,
    )
    name = request["worker"]
    options = {option: request[option] for option in names if option in request}
    worker = penstock.Worker(tls=tls_of(request), **options, **token_function_of(request))
    if request.get("tenant_middleware"):
        worker.use(tenant_middleware)
    for each in request["types"]:
        most = each.get("max_concurrency", 0)
        if "batch" in each:
            wait = each.get("batch_wait", 0.01)
            worker.batch(each["type"], max_size=each["batch"], max_wait=wait, max_concurrency=most)(
                batch_handler_of(name)
            )
        else:
            worker.handler(each["type"], max_concurrency=most)(handler_of(name, each))
    if request.get("stop_first"):
        _workers[name] = worker
        worker.stop()
        worker.run()
        return {}
    worker.start()
    _workers[name] = worker

    def watch() -> None:
        event: Json = {"event": "stopped", "worker": name}
        try:
            ended = worker.wait()
        except penstock.Error as error:
            ended = True
            event["error"] = show_error(error)
        if ended:
            write(event)

    threading.Thread(target=watch, daemon=True).start()
    return {}


# Clients.

_clients: dict[str, Any] = {}
_has_spool: dict[str, bool] = {}
_watches: dict[int, tuple[Any, threading.Thread]] = {}


def now(value: Any) -> Any:
    """What a call gives, of either client."""
    if inspect.isawaitable(value):

        async def wait() -> Any:
            return await value

        return asyncio.run_coroutine_threadsafe(wait(), _loop).result()
    return value


def open_client(request: Json) -> Json:
    made = penstock.AsyncClient if ASYNC else penstock.Client
    options = {
        name: request[name] for name in ("endpoint", "timeout", "fail_fast", *_SPOOL, *_TOKENS) if name in request
    }
    _clients[request["client"]] = made(tls=tls_of(request), **options, **token_function_of(request))
    _has_spool[request["client"]] = "spool_dir" in request
    return {}


def close(request: Json) -> Json:
    # Waiting flushes the spool. Without one, the cases expect pending calls to fail at once.
    now(_clients.pop(request["client"]).close(wait=_has_spool.pop(request["client"])))
    return {}


def on_task(client: Any, method: str, request: Json, *args: Any, **options: Any) -> Any:
    if "unique_key" in request:
        return getattr(client, f"{method}_by_key")(request["queue"], request["unique_key"], *args, **options)
    return getattr(client, method)(request["task_id"], *args, **options)


def wait(client: Any, request: Json) -> Json:
    task = now(on_task(client, "wait_task", request, request.get("timeout", 30)))
    if not task.finished:
        raise errors.DeadlineExceeded("the task is not finished")
    return show_task(task)


def update(client: Any, request: Json) -> Json:
    if "release" in request:
        return {"revision": now(client.update(request["task_id"], release=request["release"])).revision}
    change = dict(request["change"])
    if "payload" in change or "json" in change:
        change["payload"] = payload_of(change)
    content_type = change.pop("content_type", None)
    options = options_of(change)
    if content_type is not None:
        options["content_type"] = content_type
    return {"revision": now(client.update(request["task_id"], revision=request.get("revision"), **options)).revision}


def list_tasks(client: Any, request: Json) -> Json:
    filter = take(request["filter"])
    page = now(
        client.list_page(
            filter.pop("queue", None),
            page_size=request.get("page_size", 100),
            page_token=request.get("page_token", ""),
            **filter,
        )
    )
    return {"tasks": [show_task(task) for task in page.items], "next_page_token": page.next_token}


def follow(request: Json, stream: Any, kind: str, shown: Callable[[Any], Json]) -> Json:
    def run() -> None:
        event = {"event": kind, "of": request["id"]}
        try:
            if ASYNC:
                asyncio.run_coroutine_threadsafe(arun(event), _loop).result()
            else:
                for value in stream:
                    write({**event, **shown(value)})
        except penstock.Error as error:
            write({**event, "error": show_error(error)})

    async def arun(event: Json) -> None:
        async for value in stream:
            write({**event, **shown(value)})

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    _watches[request["id"]] = (stream, thread)
    return {}


def stream_output(client: Any, request: Json) -> Json:
    items: list[penstock.OutputItem] = []

    def shown(event: penstock.OutputEvent) -> Json:
        if event.kind == "end":
            return {"kind": "end", "task": show_task(event.task)}
        if event.kind == "restart":
            return {**show(event), "discards": [item.position for item in items if event.discards(item)]}
        items.append(event)
        return dataclasses.asdict(event)

    stream = client.stream(request["task_id"], after=request.get("after", 0), timeout=request.get("timeout"))
    return follow(request, stream, "output", shown)


def unwatch(request: Json) -> Json:
    stream, thread = _watches.pop(request["of"])
    now(stream.close())
    thread.join()
    return {}


def show_update(update: Any) -> Json:
    return {"tasks": [show_task(task) for task in update.tasks], "gap": update.gap}


def schedule_of(schedule: Json) -> tuple[NewTask | None, Json]:
    schedule = dict(schedule)
    schedule.pop("name", None)
    schedule.update(take(schedule.pop("times", {})))
    task = schedule.pop("task", None)
    return (None if task is None else new_task(task)), schedule


def preview(client: Any, request: Json) -> Json:
    ticks = now(client.schedules.preview(request.get("count", 10), **take(request["times"])))
    return {"tick_times": show(ticks)}


def store_schedule(store: Callable[..., Any], request: Json) -> Any:
    task, schedule = schedule_of(request["schedule"])
    return show(now(store(request["schedule"]["name"], task, **schedule)))


def update_schedule(client: Any, request: Json) -> Any:
    task, schedule = schedule_of(request["schedule"])
    return show(now(client.schedules.update(request["name"], task=task, **schedule)))


def throttle_of(request: Json) -> Json:
    return {name: value for name, value in request["throttle"].items() if name != "name"}


def start_job(client: Any, request: Json) -> Any:
    spec = dict(request["spec"])
    filter = take(spec.pop("filter"))
    return show(now(client.bulk.start(spec.pop("action"), filter.pop("queue"), **spec, **filter)))


def signal(client: Any, request: Json) -> Json:
    if "task_id" in request:
        now(client.signal(request["task_id"], request["name"], request.get("json")))
    else:
        now(client.signal_by_key(request["queue"], request["unique_key"], request["name"], request.get("json")))
    return {}


def fetch(client: Any, request: Json) -> Json:
    try:
        fetched = now(client.fetch(new_task(request["task"]), request.get("timeout", 30)))
    except (errors.TaskDead, errors.TaskCancelled) as error:
        raise errors.FailedPrecondition(str(error)) from None
    # The library returns a decoded value, whose type shows the content type.
    result, content_type = fetched.value or b"", ""
    if isinstance(fetched.value, str):
        result, content_type = fetched.value.encode(), "text/plain"
    elif not isinstance(fetched.value, bytes | None):
        result, content_type = json.dumps(fetched.value).encode(), "application/json"
    return {
        "task_id": fetched.task_id,
        "stale": fetched.stale,
        "result": show(result),
        "result_content_type": content_type,
    }


def invalidate(client: Any, request: Json) -> Json:
    target = new_task(request["task"]) if "task" in request else request["queue"]
    return {"found": now(client.invalidate_cache(target, key=request.get("key"), all=request.get("all", False)))}


def enqueue_or_spool(client: Any, request: Json) -> Json:
    task = now(client.enqueue_or_spool(new_task(request["task"])))
    return {"spooled": True} if task is None else show_id(task)


def download(client: Any, request: Json) -> Json:
    data = io.BytesIO()
    now(client.download(request["task_id"], request["name"], data, input=request.get("input", False)))
    return {"data": show(data.getvalue())}


def enqueue_all(client: Any, request: Json) -> Json:
    specs = request["tasks"] if "tasks" in request else itertools.repeat(request["task"], request["count"])
    try:
        return {"task_ids": now(client.enqueue_all(map(new_task, specs)))}
    except errors.PartialEnqueue as error:
        return {"task_ids": error.stored, "error": show_error(error)}


def wait_all(client: Any, request: Json) -> list[Json]:
    def shown(result: bytes | penstock.Error) -> Json:
        if isinstance(result, errors.TaskDead | errors.TaskCancelled):
            result = errors.FailedPrecondition(str(result))
        return {"error": show_error(result)} if isinstance(result, penstock.Error) else {"result": show(result)}

    results = now(client.wait_all(request["task_ids"], request.get("timeout", 30), type=bytes, return_exceptions=True))
    return [shown(result) for result in results]


CALLS: dict[str, Callable[[Any, Json], Any]] = {
    "enqueue": lambda c, r: show_id(now(enqueue(c, r))),
    "enqueue_many": lambda c, r: [
        show_id(task) for task in now(c.enqueue_many(map(new_task, r["tasks"]), timeout=r.get("timeout")))
    ],
    "enqueue_all": enqueue_all,
    "wait_all": wait_all,
    "download": download,
    "file_link": lambda c, r: show(now(c.file_link(r["task_id"], r["name"]))),
    "call": lambda c, r: now(c.call(r["method"], r["request"])),
    "fetch": fetch,
    "cache.invalidate": invalidate,
    "enqueue_or_spool": enqueue_or_spool,
    "spool.status": lambda c, r: show(now(c.spool_status())),
    "spool.flush": lambda c, r: show(now(c.flush_spool(r.get("timeout")))),
    "wait": wait,
    "get": lambda c, r: show_task(now(on_task(c, "get", r, include_payload=r.get("include_payload", False)))),
    "cancel": lambda c, r: {"cancelled": now(on_task(c, "cancel", r, r.get("reason", "")))},
    "retry": lambda c, r: now(c.retry(r["task_id"])) or {},
    "delete": lambda c, r: show(now(on_task(c, "delete", r, dry_run=r.get("dry_run", False)))),
    "rerun": lambda c, r: {"task_id": now(c.rerun(r["task_id"]))},
    "update": update,
    "explain": lambda c, r: show(now(on_task(c, "explain", r))),
    "list": list_tasks,
    "log": lambda c, r: show(now(c.log(r["task_id"], after=r.get("after_position", 0)))),
    "watch": lambda c, r: follow(r, on_task(c, "watch", r), "watched", lambda task: {"task": show_task(task)}),
    "subscribe": lambda c, r: follow(
        r,
        c.subscribe(r["queue"], type=r.get("type", ""), states=r.get("states", ())),
        "told",
        show_update,
    ),
    "stream": stream_output,
    "stream_link": lambda c, r: show(now(c.stream_link(r["task_id"], lifetime=r.get("lifetime")))),
    "signal": signal,
    "workflow.get": lambda c, r: show(
        now(c.get_workflow(r["task_id"], include_values=r.get("include_values", False), step=r.get("step")))
    ),
    "workflow.retry": lambda c, r: now(c.retry_workflow(r["task_id"], from_step=r.get("from_step"))) or {},
    "queue.create": lambda c, r: show(now(c.queues.create(r["queue"], **r.get("settings", {})))),
    "queue.upsert": lambda c, r: show(now(c.queues.upsert(r["queue"], **r.get("settings", {})))),
    "queue.update": lambda c, r: show(now(c.queues.update(r["queue"], **r["settings"]))),
    "queue.get": lambda c, r: show(now(c.queues.get(r["queue"]))),
    "queue.list": lambda c, r: {"queues": show(now(c.queues.list()))},
    "queue.pause": lambda c, r: now(c.queues.pause(r["queue"], duration=r.get("duration"), **r.get("part", {}))) or {},
    "queue.resume": lambda c, r: now(c.queues.resume(r["queue"], **r.get("part", {}))) or {},
    "queue.drain": lambda c, r: now(c.queues.drain(r["queue"])) or {},
    "queue.purge": lambda c, r: {"purged": now(c.queues.purge(r["queue"]))},
    "queue.delete": lambda c, r: now(c.queues.delete(r["queue"], force=r.get("force", False))) or {},
    "schedule.create": lambda c, r: store_schedule(c.schedules.create, r),
    "schedule.upsert": lambda c, r: store_schedule(c.schedules.upsert, r),
    "schedule.update": update_schedule,
    "schedule.get": lambda c, r: show(now(c.schedules.get(r["name"]))),
    "schedule.list": lambda c, r: {"schedules": show(now(c.schedules.list()))},
    "schedule.pause": lambda c, r: show(now(c.schedules.pause(r["name"]))),
    "schedule.resume": lambda c, r: show(now(c.schedules.resume(r["name"]))),
    "schedule.delete": lambda c, r: now(c.schedules.delete(r["name"])) or {},
    "schedule.run": lambda c, r: {"task_id": now(c.schedules.run(r["name"]))},
    "schedule.preview": preview,
    "throttle.create": lambda c, r: show(now(c.throttles.create(r["throttle"]["name"], **throttle_of(r)))),
    "throttle.upsert": lambda c, r: show(now(c.throttles.upsert(r["throttle"]["name"], **throttle_of(r)))),
    "throttle.update": lambda c, r: show(now(c.throttles.update(r["name"], **throttle_of(r)))),
    "throttle.get": lambda c, r: show(now(c.throttles.get(r["name"]))),
    "throttle.list": lambda c, r: {"throttles": show(now(c.throttles.list()))},
    "throttle.delete": lambda c, r: now(c.throttles.delete(r["name"])) or {},
    "bulk.start": start_job,
    "bulk.cancel_where": lambda c, r: show(now(c.bulk.start("cancel", r["queue"], **{r["field"]: r["value"]}))),
    "bulk.get": lambda c, r: show(now(c.bulk.get(r["job_id"]))),
    "bulk.list": lambda c, r: {"jobs": show(now(c.bulk.list()))},
    "bulk.stop": lambda c, r: show(now(c.bulk.stop(r["job_id"]))),
    "bulk.wait": lambda c, r: show(now(c.bulk.wait(r["job_id"], r.get("timeout", 30)))),
}


def enqueue(client: Any, request: Json) -> Any:
    task = new_task(request["task"])
    options: Json = dict(task.options)
    if "timeout" in request:
        options["timeout"] = request["timeout"]
    return client.enqueue(task.queue, task.type, task.payload, **options)


def drain(request: Json) -> Json:
    _workers[request["worker"]].drain()
    return {}


def stop(request: Json) -> Json:
    _workers.pop(request["worker"]).stop()
    return {}


OTHERS: dict[str, Callable[[Json], Any]] = {
    "open": open_client,
    "close": close,
    "define": define,
    "unwatch": unwatch,
    "work": work,
    "drain": drain,
    "health": lambda request: {"connected": _workers[request["worker"]].health().connected},
    "metrics": lambda request: {"text": _workers[request["worker"]].metrics()},
    "stop": stop,
}


def carry_out(request: Json) -> None:
    what = request["do"]
    try:
        if what in OTHERS:
            answer = OTHERS[what](request)
        elif what in CALLS:
            answer = CALLS[what](_clients[request["client"]], request)
        else:
            raise errors.Unimplemented(f"this driver has no {what}")
        write({"id": request["id"], "ok": answer})
    except Exception as error:
        write({"id": request["id"], "error": show_error(error)})


def main() -> None:
    threading.Thread(target=_loop.run_forever, daemon=True).start()
    for line in sys.stdin:
        request = json.loads(line)
        if "run" not in request:
            threading.Thread(target=carry_out, args=(request,), daemon=True).start()
        elif request["run"] in _runs:
            _runs[request["run"]].put(request)
        else:
            write({"id": request["id"], "error": {"code": "NOT_FOUND", "message": "no handler has this run"}})
    for orders in list(_runs.values()):
        orders.put(None)
    for worker in list(_workers.values()):
        worker.stop()
    for client in list(_clients.values()):
        now(client.close(wait=False))


if __name__ == "__main__":
    main()
