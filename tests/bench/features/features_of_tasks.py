"""Tasks from enqueue to outcome. An operation is one task, unless the feature's name says otherwise."""

import http.server
import random
import threading
import time
from collections.abc import Callable
from contextlib import closing
from typing import Any

from interface import ANY, Absent, Handler, Json, expect, find, require
from neighbors import RESULT_BYTES, task, text
from trial import Trial, add, feature
from via_cli import Cli
from via_dashboard import Dashboard
from via_http import Http

PLAIN = "plain task"
DONE = Handler()
FILE = {"name": "data.txt", "data": text(300_000)}


def check_options_arrive(t: Trial, queue: str, options: Json) -> None:
    """Uses a task that stays unfinished, because a completed one no longer shows most of its options."""
    if stored := options.keys() - {"size", "delay", "signal"}:
        (task_id,) = find(t.via.enqueue(task(queue, **options)), "task_id")
        expect(t.admin.call("GetTask", task_id=task_id), **dict.fromkeys(stored, ANY))


def life(
    name: str,
    options: Callable[[int], Json] = lambda _: {},
    handler: Handler = DONE,
    *,
    queue: Callable[[Trial], str] = Trial.queue,
    throttle: Json | None = None,
    counter: str = "completed_total",
    shows: Json | None = None,
) -> None:
    """Enqueues tasks one by one, and then runs them. The last one must end up with the fields in `shows`."""

    def run(t: Trial) -> None:
        if isinstance(t.via, Dashboard):
            raise Absent("no worker")
        check_options_arrive(t, queue(t), options(0))
        name = queue(t)
        if throttle:
            t.admin.call("CreateThrottle", throttle={"name": t.name("Throttle"), "queues": [name], **throttle})
        tasks = [task(name, **options(number)) for number in range(t.calls)]
        with t.timed(t.calls):
            responses = [t.via.enqueue(each) for each in tasks]
            t.via.work(name, t.calls, handler)
        t.stats(name, **{counter: t.calls})
        expect(t.admin.call("GetTask", task_id=find(responses, "task_id")[-1]), task_id=ANY, **shows or {})

    add(name, run)


def orders(*each: Json, **more: Any) -> Handler:
    return Handler(orders=each, **more)


def fifo_queue(t: Trial) -> str:
    return t.queue("{}.fifo")


QUICK_RETRY: Json = {"retry_policy": {"initial_backoff": "0.02s"}}
UNREACHED_RATE = {"tasks": 1_000_000, "period": "1s"}

life(PLAIN)
life("payload of 100 KB", lambda _: {"size": 100_000})
life("result of 100 KB", handler=Handler(result=text(100_000)), shows={"result": ANY})
life("headers", lambda n: {"headers": {"traceparent": f"00-{n + 1:032x}-{1:016x}-01"}})
life("tags", lambda n: {"tags": [f"customer-{n}"]})
life("delay", lambda _: {"delay": f"{random.uniform(0.001, 0.03):.3f}s"})
life("deadlines", lambda _: {"start_within": "600s", "life_timeout": "600s"})
life("priorities", lambda n: {"priority": 1 + n % 9})
life("groups", lambda n: {"group": f"tenant-{n}"})
life("FIFO keys", lambda n: {"key": f"key-{n // 3}"}, queue=fifo_queue)
life("worker labels", lambda _: {"worker_labels": {"zone": "a"}}, Handler(labels={"zone": "a"}))
life("unique key", lambda n: {"unique_key": {"key": f"key-{n}"}}, queue=fifo_queue)
life("cache miss", lambda n: {"cache": {"key": f"key-{n}", "ttl": "600s"}}, Handler(result=b"1"))
life("relaxed durability", queue=lambda t: t.queue(durability="relaxed"))
life("size limits", queue=lambda t: t.queue(max_waiting=10**6, max_stored_bytes=10**10))
life("team quota", queue=lambda t: t.queue("team-{}"))
life("task events", queue=lambda t: t.queue(events={"queue": t.queue(), "states": ["completed"]}))
life("retry", handler=Handler(outcome="retry"), queue=lambda t: t.queue(**QUICK_RETRY), shows={"attempt": 2})
life("dead task", handler=Handler(outcome="reject"), counter="dead")
life(
    "dead-letter queue",
    handler=Handler(outcome="fail"),
    queue=lambda t: t.queue(dead_letter_queue=t.queue(), retry_policy={"max_attempts": 1}),
    counter="failed_total",
    shows={"dead_letter_source": ANY},
)
life("snooze", handler=Handler(outcome="snooze"), counter="retryable")
life("rate limit", throttle={"rate": UNREACHED_RATE})
life("concurrency limit by group", lambda n: {"group": f"tenant-{n}"}, throttle={"per": "group", "max_running": 1})
life("circuit breaker", throttle={"circuit_breaker": {}})
life(
    "named costs",
    lambda _: {"named_costs": {"tokens": 10}},
    orders({"do": "report_cost", "costs": {"tokens": 7}}),
    throttle={"unit": "tokens", "rate": UNREACHED_RATE},
)
life("progress", handler=orders({"do": "progress", "percent": 50, "text": "half"}))
life(
    "checkpoint",
    handler=orders({"do": "checkpoint", "checkpoint": text(1000)}, outcome="snooze"),
    counter="retryable",
    shows={"snoozed": True},
)
life("log line", handler=orders({"do": "log", "text": "a line"}))
life("output of 10 items", handler=orders({"do": "emit", "json": "word", "count": 10}), shows={"output_entries": 10})
life("input file of 300 KB", lambda _: {"files": [FILE]}, orders({"do": "read_file", "name": FILE["name"]}))
life("output file of 300 KB", handler=orders({"do": "attach", "source": FILE}), shows={"sha256": ANY})


@feature("follow-up task")
def _(t: Trial) -> None:
    queue, next_queue = t.queue(), t.queue()
    with t.timed(t.calls):
        for _ in range(t.calls):
            t.via.enqueue(task(queue))
        t.via.work(queue, t.calls, orders({"do": "follow_up", "task": {"queue": next_queue, "type": "work"}}))
    t.stats(next_queue, available=t.calls)


@feature("expiry")
def _(t: Trial) -> None:
    queue = t.queue()
    with t.timed(t.calls):
        for _ in range(t.calls):
            t.via.enqueue(task(queue, start_within="0.001s"))
        t.stats(queue, dead=t.calls)


@feature("create a schedule, with its first tick")
def _(t: Trial) -> None:
    http, queue = t.only(Http), t.queue()
    schedule = {"times": {"interval": "1s"}, "overlap": "skip", "task": task(queue)}
    with t.timed(t.calls):
        for _ in range(t.calls):
            http.call("CreateSchedule", schedule={"name": t.name("Schedule"), **schedule})
        time.sleep(1)  # Polling would cost more than the ticks.
        t.stats(queue, available=t.calls)


@feature("HTTP push")
def _(t: Trial) -> None:
    cli, queue = t.only(Cli), t.queue()

    class Endpoint(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response_only(204)
            self.end_headers()
            cli.ended.write_text("\n")

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Endpoint) as endpoint:
        threading.Thread(target=endpoint.serve_forever, args=[0.01], daemon=True).start()
        try:
            with t.timed(t.calls):
                for _ in range(t.calls):
                    cli.enqueue(task(queue))
                cli.run_worker(queue, t.calls, DONE, {"http": {"url": f"http://127.0.0.1:{endpoint.server_port}/"}})
        finally:
            endpoint.shutdown()
    t.stats(queue, completed_total=t.calls)


def drain(name: str, queue: str) -> None:
    """Runs a few tasks of a neighboring queue."""

    def run(t: Trial) -> None:
        def completed() -> int:
            return sum(map(int, find(t.admin.call("GetQueue", name=queue), "completed_total")))

        before = completed()
        with t.timed(t.calls):
            t.via.work(queue, t.calls, DONE)
        require(completed() - before >= t.calls, f"too few tasks of {queue} have completed")

    add(name, run)


drain("deliver scattered due times", "reminders")
drain("deliver retries with jitter", "retries")
drain("deliver among many groups", "tenants")
drain("deliver among many FIFO keys", "keys")


def work_in_batches(name: str, handler: Handler) -> None:
    def run(t: Trial) -> None:
        queue = t.queue()
        t.fill(queue, t.items)
        with t.timed(t.items):
            t.via.work(queue, t.items, handler)
        t.stats(queue, completed_total=t.items)

    add(name, run)


work_in_batches("deliver to 50 slots", Handler(slots=50))
work_in_batches("deliver to a batch handler", Handler(slots=50, batch=True))


def enqueue(name: str, options: Json, **expected: Any) -> None:
    """Enqueues the same task repeatedly, after one that is not timed."""

    def run(t: Trial) -> None:
        queue = t.queue("{}.fifo" if "unique_key" in options else "{}")
        same = task(queue, **options)
        first = t.via.enqueue(same)
        if "cache" in options:
            t.admin.work(queue, 1, Handler(result=text(RESULT_BYTES)))
        with t.timed(t.calls):
            responses = [t.via.enqueue(same) for _ in range(t.calls)]
        ids = set(find([first, responses], "task_id"))
        require(len(ids) == (1 if options else t.calls + 1), f"{len(ids)} tasks were stored")
        expect(responses[-1], **expected)

    add(name, run)


enqueue("enqueue", {})
enqueue("enqueue a duplicate", {"unique_key": {"key": "key"}})
enqueue("debounce", {"unique_key": {"key": "key", "conflict": "UNIQUE_CONFLICT_DEBOUNCE"}, "delay": "600s"})
enqueue("cache hit", {"cache": {"key": "key", "ttl": "600s"}}, status="hit")


def enqueue_many(name: str, store: Callable[[Trial, list[Json]], Any], count: Callable[[Trial], int]) -> None:
    def run(t: Trial) -> None:
        queue = t.queue()
        tasks = [task(queue) for _ in range(count(t))]
        with t.timed(len(tasks)):
            store(t, tasks)
        t.stats(queue, available=len(tasks))

    add(name, run)


enqueue_many("enqueue a batch", lambda t, tasks: t.via.call("EnqueueMany", tasks=tasks), lambda t: t.items)
enqueue_many("enqueue all", lambda t, tasks: t.via.enqueue_all(tasks), lambda t: 3 * t.items)
enqueue_many("spool", lambda t, tasks: t.via.spool(tasks), lambda t: max(1, t.calls // 10))


@feature("enqueue into a full queue that drops the oldest")
def _(t: Trial) -> None:
    queue = t.queue(max_waiting=t.items, overflow_policy="drop_oldest")
    t.fill(queue, t.items)
    with t.timed(t.calls):
        for _ in range(t.calls):
            t.via.enqueue(task(queue))
    t.stats(queue, dead=t.calls)


@feature("wait for a batch")
def _(t: Trial) -> None:
    ids = t.fill(t.queue(), t.items, Handler(result=b"1", slots=500))
    results: list[str] = []
    with t.timed(t.items):
        while ids:
            response = t.via.call("WaitTasks", task_ids=ids, timeout="30s")
            results += find(response, "result")
            # Only the API itself responds with a part of the tasks.
            returned = set(find(response, "task_id") or ids)
            ids = [task_id for task_id in ids if task_id not in returned]
    require(len(results) == t.items, f"{len(results)} results")


@feature("watch a task until it ends")
def _(t: Trial) -> None:
    ids = t.fill(t.queue(), t.calls)
    with t.timed(t.calls):
        for task_id in ids:
            with closing(t.via.follow("WatchTask", task_id=task_id)) as stream:
                expect(next(stream), state="available")
                t.admin.call("CancelTask", task_id=task_id)
                expect(next(stream), state="cancelled")


@feature("subscribe to finished tasks")
def _(t: Trial) -> None:
    queue = t.queue()
    with closing(t.via.follow("SubscribeTasks", queue=queue)) as stream:
        next(stream)
        missing = set(t.fill(queue, t.items))
        with t.timed(t.items):
            t.admin.work(queue, t.items, Handler(slots=50))
            while missing:
                missing -= set(find(next(stream), "task_id"))
            stream.close()


@feature("read an output stream, per item")
def _(t: Trial) -> None:
    (task_id,) = t.fill(t.queue(), 1, orders({"do": "emit", "json": "word", "count": t.items}))
    with t.timed(t.items):
        events = list(t.via.follow("StreamOutput", task_id=task_id))
    require(str(events).count("word") == t.items, f"unexpected items: {str(events)[:300]}")


@feature("read a result")
def _(t: Trial) -> None:
    ids = t.site.pick("history", t.calls)
    with t.timed(t.calls):
        results = [t.via.result(task_id) for task_id in ids]
    require(all(len(result) == RESULT_BYTES for result in results), "a result has the wrong size")


@feature("download a file of 300 KB")
def _(t: Trial) -> None:
    (task_id,) = t.fill(t.queue(), 1, orders({"do": "attach", "source": FILE}))
    with t.timed(t.calls):
        files = [t.via.download(task_id, str(FILE["name"])) for _ in range(t.calls)]
    require(all(file == FILE["data"] for file in files), "a download differs")


def read_finished(name: str, handler: Handler, method: str, request: Json, **expected: Any) -> None:
    def run(t: Trial) -> None:
        (task_id,) = t.fill(t.queue(), 1, handler)
        t.each(method, [{"task_id": task_id, **request}] * t.calls, **expected)

    add(name, run)


read_finished("read a log", orders({"do": "log", "text": "a line"}), "ListTaskLogLines", {}, text="a line")
read_finished("sign a result link", Handler(result=b"1"), "CreateResultLink", {}, url=ANY)
read_finished("sign a stream link", DONE, "CreateStreamLink", {}, url=ANY)
read_finished(
    "sign a file link", orders({"do": "attach", "source": FILE}), "CreateFileLink", {"name": FILE["name"]}, url=ANY
)


def cached(t: Trial) -> list[Json]:
    queue = t.queue()
    for number in range(t.calls):
        t.fill(queue, 1, Handler(result=b"1"), cache={"key": f"key-{number}", "ttl": "600s"})
    return [{"queue": queue, "key": f"key-{number}"} for number in range(t.calls)]


add("get a cached result", lambda t: t.each("GetCachedResult", cached(t), task_id=ANY))


@feature("invalidate a cached result")
def _(t: Trial) -> None:
    entries = cached(t)
    t.each("InvalidateCache", entries)
    require(not t.exists("GetCachedResult", **entries[-1]), "the result is still cached")
