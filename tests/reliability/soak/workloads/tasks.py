"""Plain tasks, retries, unique keys, the result cache and a backlog that outlasts every fault."""

import handlers
from harness.waiting import LIMIT
from workloads.round import Round, reversals


def plain(this: Round) -> None:
    # Groups, keys and tags never repeat, so that state which is kept for each of them shows as a leak.
    now = this.enqueue(handlers.reverse, reversals(this.words(10, 1024)), group=this.key, tags=[this.key])
    later = this.enqueue(handlers.reverse, reversals(this.words(10)), delay=4)
    ordered = this.enqueue(handlers.reverse, reversals(this.words(2)), key=this.key)
    this.collect(*later, *now, *ordered)


def retries(this: Round) -> None:
    flaky = this.enqueue(handlers.flaky, {word: word for word in this.words(2)})
    (rejected,) = this.enqueue(handlers.reject, {this.key: ["dead", this.key]})
    this.collect(*flaky)
    task = this.client.wait_task(rejected, LIMIT)
    this.observe(rejected, [task.state, task.error.message])


def keys(this: Round) -> None:
    options = {"unique_key": this.key, "unique_window": LIMIT, "delay": 2}
    (task,) = this.enqueue(handlers.reverse, reversals(this.words(1)), **options)
    this.expect(this.key, [task, task])
    this.observe(task, this.client.wait_by_key("keys", this.key, LIMIT))
    duplicate = this.client.enqueue(handlers.reverse.options(queue="keys", **options).with_args("duplicate"))
    this.observe(this.key, [duplicate, this.client.get_by_key("keys", this.key).id])


def cache(this: Round) -> None:
    call = handlers.nonce.options(queue="cache", cache={"ttl": LIMIT}).with_args(this.key)
    first = this.client.fetch(call, LIMIT).value
    this.expect(this.key, {"hit": first, "input": this.key, "recomputed": True})
    hit = this.client.fetch(call, LIMIT).value
    this.retry(lambda: this.client.invalidate_cache(call))
    fresh = this.client.fetch(call, LIMIT).value
    this.observe(this.key, {"hit": hit, "input": fresh.split()[0], "recomputed": fresh != first})


def backlog(this: Round) -> None:
    """Adds a task to a queue without workers. Only read_backlog confirms it."""
    task = this.client.enqueue("backlog", "unhandled", this.key.encode())
    this.expect(task, this.key)
    this.expect(this.key, "available")
    this.observe(this.key, this.client.get(task).state)


def read_backlog(this: Round) -> None:
    for task in this.client.list("backlog"):
        this.observe(task.id, this.client.get(task.id, include_payload=True).payload.decode())
