"""The data that a broker holds besides a feature's own. `size` 1 is a usual amount."""

import base64
import itertools
import random
from collections.abc import Iterable
from dataclasses import dataclass

from harness.waiting import until
from interface import Handler, Json, find
from via_http import Http, lease_of

SMALL_QUEUE = 20
RESULT_BYTES = 1000


def text(size: int) -> bytes:
    """Barely compressible, and valid in every interface."""
    return base64.b64encode(random.randbytes(size))[:size]


def task(queue: str, size: int = 256, **options: object) -> Json:
    return {"queue": queue, "type": "work", "payload": text(size), "content_type": "text/plain", **options}


def graph(queue: str, *steps: Json, **options: object) -> Json:
    return {"queue": queue, "workflow": {"name": "flow", "steps": list(steps)}, **options}


def fill(http: Http, tasks: Iterable[Json], batch: int = 500) -> list[str]:
    batches = itertools.batched(tasks, batch, strict=False)
    return [task_id for each in batches for task_id in find(http.call("EnqueueMany", tasks=each), "task_id")]


@dataclass(frozen=True)
class Neighbors:
    """The IDs of the tasks in the queues of these names."""

    backlog: list[str]
    history: list[str]


def build(http: Http, size: float) -> Neighbors:
    """Batches and commits grow with the size too, so that each task has more neighbors in its records."""

    def many(usual: int) -> range:
        return range(max(1, round(usual * size)))

    batch = min(500, max(25, len(many(50))))
    scatter = 1 + size / 2  # Seconds, and longer than the enqueue takes.
    result = Handler(result=text(RESULT_BYTES), slots=batch)

    # The oldest tasks, which a scan from the newest reaches last.
    fill(http, (task("mail", tags=["rare"]) for _ in range(2 * SMALL_QUEUE)))
    http.work("mail", SMALL_QUEUE, result)

    retry_policy = {"initial_backoff": f"{scatter}s"}
    retries = fill(http, (task("retries", 2000, retry_policy=retry_policy) for _ in many(2500)), batch)
    leases: list[Json] = []
    while len(leases) < len(retries):
        leases += map(lease_of, http.lease("retries", 500))
    for each in itertools.batched(leases, batch, strict=False):
        http.call("Finish", queue="retries", outcomes=[lease | {"failed": {}} for lease in each])
    fill(http, (task("reminders", 2000, delay=f"{random.uniform(0, scatter):.3f}s") for _ in many(2500)), batch)

    backlog = fill(http, (task("backlog", 1000) for _ in many(10_000)), batch)
    history = fill(http, (task("history", keep_input=True) for _ in many(5000)), batch)
    for ids in itertools.batched(history, batch, strict=False):
        http.work("history", len(ids), Handler(result=text(RESULT_BYTES), slots=batch))
    orders = (task("orders", unique_key={"key": f"order-{n}"}, group=f"tenant-{n // 20}") for n in many(2000))
    fill(http, orders, batch)
    fill(http, (task("tenants", 1000, group=f"tenant-{random.choice(many(100))}") for _ in many(2500)), batch)
    fill(http, (task("keys", key=f"key-{n}") for n in many(500) for _ in range(2)), batch)
    http.call("CreateQueue", queue={"name": "held", "settings": {"dead_key_policy": "block"}})
    held = fill(http, (task("held", key=f"key-{n}") for n in many(200)), batch)
    http.work("held", len(held), Handler(outcome="reject", slots=batch))
    http.work("dead", len(fill(http, (task("dead") for _ in many(500)))), Handler(outcome="reject", slots=batch))
    fill(http, (task("documents", 100_000) for _ in many(150)), 10)
    for _ in fill(http, (task("reports") for _ in many(50))):
        http.work("reports", 1, Handler(result=text(100_000)))
    fill(http, (graph("flows", {"name": "wait", "signal": "never"}) for _ in many(100)))

    fill(http, (task(f"queue-{n}") for n in many(50)))
    for number, _ in enumerate(fill(http, (task("leased", run_timeout="86400s") for _ in many(40)))):
        http.lease("leased", 1, worker_name=f"worker-{number}")
    for n in many(75):
        http.call("CreateSchedule", schedule={"name": f"schedule-{n}", "times": YEARLY, "task": task("queue-0")})
    for n in many(20):
        http.call("CreateThrottle", throttle={"name": f"throttle-{n}", "queues": [f"queue-{n}"], "max_running": 1})
        http.call("AdvanceCursor", queue="queue-0", name=f"source-{n}", value=b"1")
        http.call("ReportSource", queue="queue-0", name=f"source-{n}", kind="kafka", relay=RELAY)
        http.call("BindQueue", binding={"exchange": f"exchange-{n}", "queue": "queue-0", "routing_key": "key"})

    def are_due() -> bool:
        queues = [http.call("GetQueue", name=queue) for queue in ("retries", "reminders")]
        return find(queues, "available") == [str(len(retries))] * 2

    until(are_due)
    return Neighbors(backlog, history)


YEARLY = {"interval": "31536000s"}
RELAY = {"instance": "relay", "state": "SOURCE_STATE_UP"}
