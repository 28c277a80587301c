"""Finding and changing tasks, and managing resources. An operation is one call, or one task of a bulk job."""

import subprocess
from collections.abc import Callable
from contextlib import closing
from typing import Any

from harness.waiting import LIMIT, until
from interface import ANY, Handler, Interface, Json, encode, expect, find, require
from neighbors import SMALL_QUEUE, YEARLY, task
from trial import Trial, add, feature
from via_http import Connection, Http, Rejected

REJECT = Handler(outcome="reject", slots=500)
COMPLETE = Handler(slots=500)
PAGE = {"page_size": 20}


def read(name: str, method: str, request: Json, /, *, scans: bool = False, **expected: Any) -> None:
    """Repeats a request about the neighbors."""
    add(name, lambda t: t.each(method, [request] * t.reads, **expected), scans)


read("status", "GetStatus", {"max_queues": 20, "max_workers": 20}, version=ANY)
read("limits", "GetLimits", {}, option="limits.payload")
read("protocol number", "GetProtocol", {}, protocol=ANY)
read("statistics of a queue", "GetStats", {"queue": "history", "window": "3600s"}, completed=ANY)
read("statistics of all queues", "GetStats", {"window": "3600s"}, scans=True, completed=ANY)
read("demand for autoscaling", "GetDemand", {"queues": ["backlog"]}, startable=ANY)
read("get a queue with many groups", "GetQueue", {"name": "orders", "include_groups": True}, group=ANY)
read("list 20 queues", "ListQueues", PAGE, name=ANY)
read("list 20 workers", "ListWorkers", PAGE, name=ANY)
read("list 20 FIFO keys", "ListKeys", {"queue": "held", **PAGE}, key=ANY)
read("list 20 schedules", "ListSchedules", PAGE, name=ANY)
read("list 20 throttles", "ListThrottles", PAGE, name=ANY)
read("list 20 sources", "ListSources", PAGE, name=ANY)
read("list 20 cursors", "ListCursors", PAGE, name=ANY)
read("list bindings", "ListBindings", {"exchange": "exchange-0"}, queue="queue-0")
read("preview a schedule", "PreviewSchedule", {"times": {"cron": "30 2 * * *"}, "count": 10}, tick_times=ANY)
read("storage status", "GetStorageStatus", {}, partitions=ANY)
read("find a task by its unique key", "GetTask", {"queue": "orders", "unique_key": "order-0"}, state="available")
read("who am I", "GetCaller", {}, name=ANY)
read("check a permission", "CheckAccess", {"who": "anonymous", "action": "purge", "queue": "mail"}, right=ANY)
read("list quotas", "ListQuotas", {}, name="team")
read("list 20 audit entries", "ListAuditEntries", PAGE, method=ANY)


def search(via: Interface, method: str, wanted: int, **filter: Any) -> int:
    """Returns how many tasks it has found, up to `wanted`."""
    found, token = 0, [""]
    while token and found < wanted:
        page = via.call(method, filter=filter, page_size=min(1000, wanted - found), page_token=token[0])
        found += len(find(page, "spec"))
        token = find(page, "next_page_token")
    return found


def count_tasks(via: Interface, **filter: Any) -> int:
    total, token = 0, [""]
    while token:
        page = via.call("SearchTasks", filter=filter, count_only=True, page_token=token[0])
        total += sum(map(int, find(page, "count")))
        token = find(page, "next_page_token")
    return total


def listing(name: str, method: str, wanted: int = 20, *, scans: bool = False, **filter: Any) -> None:
    def run(t: Trial) -> None:
        with t.timed(t.reads):
            found = [search(t.via, method, wanted, **filter) for _ in range(t.reads)]
        require(min(found) > 0 and max(found) <= wanted, f"found {found[0]} tasks")

    add(name, run, scans)


COMPLETED = ["TASK_STATE_COMPLETED"]
listing("list 20 tasks of a small queue", "ListTasks", queue="mail")
listing("list 20 tasks of a backlog", "ListTasks", queue="backlog")
listing("list 20 tasks of 100 KB", "ListTasks", queue="documents")
listing("list 20 dead tasks", "ListTasks", queue="dead", states=["TASK_STATE_DEAD"])
listing("list 20 completed tasks of a small queue", "ListTasks", queue="mail", states=COMPLETED)
listing("list 20 tasks with results of 100 KB", "ListTasks", queue="reports", states=COMPLETED)
listing("list the newest tasks of a small queue", "SearchTasks", 100, queue="mail")
listing("list the 20 newest tasks", "SearchTasks")
listing("list 20 workflows", "SearchTasks", workflows=True)
listing("search by unique key", "SearchTasks", unique_key="order-0")
listing("search by tag", "SearchTasks", scans=True, tag="rare")
listing("search by group", "SearchTasks", 100, scans=True, queue="orders", group="tenant-0")
listing("search the payloads of a small queue", "SearchTasks", 100, queue="mail", text="work", search_payloads=True)


@feature("count the completed tasks of a small queue")
def _(t: Trial) -> None:
    with t.timed(t.reads):
        counts = {count_tasks(t.via, queue="mail", states=COMPLETED) for _ in range(t.reads)}
    require(counts == {SMALL_QUEUE}, f"counted {counts}")


@feature("explain the last task of a backlog")
def _(t: Trial) -> None:
    t.each("ExplainTask", [{"task_id": t.site.neighbors.backlog[-1]}] * t.calls, reasons=ANY)


def on_neighbor(name: str, queue: str, method: str, request: Json, then: Json | None = None, **expected: Any) -> None:
    """Acts on scattered tasks of a neighboring queue. The last of them must then have the fields in `then`."""

    def run(t: Trial) -> None:
        ids = t.site.pick(queue, t.calls)
        t.each(method, [{"task_id": task_id, **request} for task_id in ids], **expected)
        if then:
            expect(t.admin.call("GetTask", task_id=ids[-1]), **then)

    add(name, run)


PRIORITY = {"spec": {"priority": 9}, "update_mask": "priority"}
on_neighbor("get a waiting task", "backlog", "GetTask", {}, state="available")
on_neighbor("get a completed task", "history", "GetTask", {}, state="completed")
on_neighbor("wait for a completed task", "history", "WaitTask", {"timeout": "30s"}, state="completed")
on_neighbor("preview a deletion", "history", "PreviewDeleteTask", {}, deleted=1)
on_neighbor("update a task", "backlog", "UpdateTask", PRIORITY, then={"priority": 9})
on_neighbor("cancel a task", "backlog", "CancelTask", {}, then={"state": "cancelled"})
on_neighbor("rerun a task", "history", "RerunTask", {}, task_id=ANY)
on_neighbor("delete a waiting task", "backlog", "DeleteTask", {}, deleted=1)
on_neighbor("delete a completed task", "history", "DeleteTask", {}, deleted=1)


@feature("retry a dead task")
def _(t: Trial) -> None:
    queue = t.queue()
    t.each("RetryTask", [{"task_id": task_id} for task_id in t.fill(queue, t.calls, REJECT)])
    t.stats(queue, available=t.calls)


@feature("release a FIFO key")
def _(t: Trial) -> None:
    queue = t.queue(dead_key_policy="block")
    keys = [f"key-{number}" for number in range(t.calls)]
    for key in keys:
        t.fill(queue, 2, key=key)
    t.admin.work(queue, t.calls, REJECT)
    t.each("ReleaseKey", [{"queue": queue, "key": key} for key in keys])
    t.stats(queue, available=t.calls)


def on_all(
    name: str,
    act: Callable[[Trial, str, list[str]], Any],
    handler: Handler | None = None,
    *,
    left: int,
    scans: bool = False,
) -> None:
    """Acts on all tasks of a queue, after the handler has run them. `left` is 1 if they are available afterwards."""

    def run(t: Trial) -> None:
        queue, count = t.queue(), 3 * t.items
        t.queue(f"{queue}-target")
        ids = t.fill(queue, count, handler, keep_input=True, tags=[queue])
        with t.timed(count):
            act(t, queue, ids)
        t.stats(queue, available=left * count, dead=0)

    add(name, run, scans)


def bulk(
    action: str,
    spec: Callable[[Trial, str], Json] = lambda _, queue: {"filter": {"queue": queue, "type": "work"}},
    by_id: bool = False,
) -> Callable[[Trial, str, list[str]], None]:
    def act(t: Trial, queue: str, ids: list[str]) -> None:
        job = t.via.bulk({"action": f"BULK_ACTION_{action}", **spec(t, queue)}, ids if by_id else ())
        expect(job, state="done", changed=len(ids))

    return act


def in_state(state: str) -> Callable[[Trial, str], Json]:
    return lambda _, queue: {"filter": {"queue": queue, "tag": queue, "states": [f"TASK_STATE_{state}"]}}


def until_exhausted(method: str) -> Callable[[Trial, str, list[str]], None]:
    def act(t: Trial, queue: str, _: list[str]) -> None:
        while set(find(t.via.call(method, queue=queue), "remaining")) - {"0"}:
            pass

    return act


on_all("bulk cancel", bulk("CANCEL"), left=0)
on_all("bulk cancel by ID", bulk("CANCEL", by_id=True), left=0)
on_all("bulk retry", bulk("RETRY", in_state("DEAD")), REJECT, left=1)
on_all("bulk rerun", bulk("RERUN", in_state("COMPLETED")), COMPLETE, left=1)
on_all(
    "bulk move", bulk("MOVE", lambda _, queue: {"filter": {"queue": queue}, "target_queue": f"{queue}-target"}), left=0
)
on_all("bulk delete", bulk("DELETE", in_state("AVAILABLE")), left=0)
on_all("bulk delete completed tasks", bulk("DELETE", in_state("COMPLETED")), COMPLETE, left=0)
on_all(
    "erase by tag in all queues",
    bulk("DELETE", lambda _, tag: {"filter": {"tag": tag, "states": COMPLETED}}),
    COMPLETE,
    left=0,
    scans=True,
)
on_all("redrive dead tasks", until_exhausted("RedriveDeadTasks"), REJECT, left=1)
on_all("purge dead tasks", until_exhausted("PurgeDeadTasks"), REJECT, left=0)
on_all("purge a queue", lambda t, queue, _: t.via.call("PurgeQueue", name=queue), left=0)


def slow_job(t: Trial, stop_later: bool = True) -> Json:
    queue = t.queue()
    t.fill(queue, 20)
    spec = {"action": "cancel", "filter": {"queue": queue}, "rate": 0.1}
    job = {"job_id": t.admin.call("StartBulkJob", spec=spec)["job"]["jobId"]}
    if stop_later:
        t.defer("StopBulkJob", **job)
    return job


add("get a bulk job", lambda t: t.each("GetBulkJob", [slow_job(t)] * t.calls, state="running"))
add("list bulk jobs", lambda t: t.each("ListBulkJobs", [{}] * t.reads, **slow_job(t)))


@feature("stop a bulk job")
def _(t: Trial) -> None:
    job = slow_job(t, stop_later=False)
    t.each("StopBulkJob", [job])
    expect(t.admin.call("GetBulkJob", **job), state="stopped")


def definition(kind: str, name: str) -> Json:
    fields: dict[str, Json] = {
        "Queue": {},
        "Schedule": {"times": YEARLY, "task": task("scheduled")},
        "Throttle": {"queues": [name], "max_running": 5, "circuit_breaker": {}},
    }
    return {kind.lower(): {"name": name, **fields[kind]}}


def manage(kind: str, verb: str, request: Callable[[str], Json] = lambda name: {"name": name}, **then: Any) -> None:
    """Makes one call for each of several resources. The last one must then have the fields in `then`."""
    method = "RunScheduleNow" if verb == "run" else verb.title() + kind

    def run(t: Trial) -> None:
        names = [t.name(kind) for _ in range(t.calls)]
        for name in names if verb != "create" else ():
            t.admin.call(f"Create{kind}", **definition(kind, name))
            if verb == "resume":
                t.admin.call(f"Pause{kind}", name=name)
        requests = [definition(kind, name) if verb == "create" else request(name) for name in names]
        t.each(method, requests, **{"name": ANY} if verb in ("create", "get") else {})
        if verb == "delete":
            require(not t.exists(f"Get{kind}", name=names[-1]), "it still exists")
        else:
            expect(t.admin.call(f"Get{kind}", name=names[-1]), name=names[-1], **then)

    add(f"{verb} a {kind.lower()}", run)


for kind in ("Queue", "Schedule", "Throttle"):
    for verb in ("create", "get", "delete"):
        manage(kind, verb)
for kind in ("Queue", "Schedule"):
    manage(kind, "pause", paused=True)
    manage(kind, "resume", paused=None)
manage(
    "Queue",
    "update",
    lambda name: {"queue": {"name": name, "settings": {"max_waiting": 7}}, "update_mask": "settings.maxWaiting"},
    max_waiting=7,
)
manage("Queue", "drain", draining=True)
manage("Schedule", "update", lambda name: {"name": name, "note": "changed"}, note="changed")
manage("Schedule", "run", last_task_id=ANY)
manage("Throttle", "update", lambda name: {"name": name, "max_running": 7}, max_running=7)
manage("Throttle", "reset")


def _worker_names(t: Trial, token: str = "") -> list[str]:
    page = t.admin.call("ListWorkers", page_size=1000, page_token=token)
    return find(page, "name") + (_worker_names(t, token) if (token := page.get("nextPageToken")) else [])


@feature("drain a worker")
def _(t: Trial) -> None:
    queue, server = t.queue(), t.site.server
    config = server.directory / "worker.yaml"
    handlers = [{"type": "work", "command": ["true"]}]
    config.write_text(encode({"broker": server.endpoint, "name": queue, "queues": [queue], "handlers": handlers}))
    with subprocess.Popen([server.programs / "penstock-worker", "--config", config, "--log.level=error"]) as worker:
        try:
            until("the worker connects", lambda: queue in _worker_names(t))
            t.each("DrainWorker", [{"worker": queue}])
            require(worker.wait(LIMIT) == 0, "the worker has failed")
        finally:
            worker.terminate()


@feature("follow the audit log")
def _(t: Trial) -> None:
    queue = t.queue()
    with closing(t.via.follow("FollowAudit", filter={"queue": queue}, after_position=0)) as stream:
        next(stream)
        with t.timed(t.calls):
            for _ in range(t.calls):
                t.admin.call("PauseQueue", name=queue)
                while not any("PauseQueue" in method for method in find(next(stream), "method")):
                    pass
            stream.close()


@feature("metrics", scans=True)
def _(t: Trial) -> None:
    t.only(Http)
    with closing(Connection(t.site.server.process.http_port)) as connection, t.timed(t.reads):
        pages = [connection.send("/metrics") for _ in range(t.reads)]
    require(all(b'queue="backlog"' in page for page in pages), "a queue is missing")


def backup(t: Trial, via: Interface) -> Json:
    created = {"backup_id": find(list(via.follow("CreateBackup")), "backup_id")[-1]}
    t.defer("DeleteBackup", **created)
    return created


@feature("create a backup", scans=True, once=True)
def _(t: Trial) -> None:
    with t.timed(1):
        backup(t, t.via)


def on_backup(name: str, method: str, scans: bool) -> None:
    def run(t: Trial) -> None:
        t.via.call("ListBackups")  # Fails before the costly preparation if the interface has no backups.
        created = backup(t, t.admin)
        t.each(method, [{} if method == "ListBackups" else created], **{} if method == "DeleteBackup" else created)

    add(name, run, scans, once=True)


on_backup("list backups", "ListBackups", scans=False)
on_backup("verify a backup", "VerifyBackup", scans=True)
on_backup("delete a backup", "DeleteBackup", scans=True)


@feature("compact the storage", scans=True, once=True)
def _(t: Trial) -> None:
    def is_done() -> bool:
        try:
            return bool(t.admin.call("GetStorageStatus").get("done"))
        except Rejected as error:
            if error.status != 503:  # The broker reopens its store.
                raise
            return False

    with t.timed(1):
        t.via.call("CompactStorage")
        until(is_done)
