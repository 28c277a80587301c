"""What only the dashboard, the SQS endpoint or the web port has."""

import json
from collections.abc import Callable
from typing import Any
from urllib.parse import urlencode

from features_of_operators import count_tasks, search
from harness.waiting import until
from interface import ANY, Handler, Json, expect, find, require
from neighbors import SMALL_QUEUE
from trial import Trial, add, feature
from via_dashboard import Dashboard
from via_http import Http
from via_sqs import Sqs

CHART = {"window": "3600s", "include_points": True, "group_by": "STATS_GROUPING_QUEUE", "limit": 1}


def page(name: str, scans: bool = False) -> Callable[[Callable[[Trial, Dashboard], None]], None]:
    """An operation is one refresh of the page, with the requests of broker/dashboard/src."""

    def register(load: Callable[[Trial, Dashboard], None]) -> None:
        def run(t: Trial) -> None:
            dashboard = t.only(Dashboard)
            with t.timed(t.reads):
                for _ in range(t.reads):
                    load(t, dashboard)

        add(f"page: {name}", run, scans)

    return register


@page("the status behind every page", scans=True)
def _(t: Trial, via: Dashboard) -> None:
    expect(via.call("GetStatus", max_queues=1000, max_workers=1000), name="backlog")


@page("overview")
def _(t: Trial, via: Dashboard) -> None:
    expect(via.call("GetStats", **CHART), completed=ANY)
    expect(via.call("ListQuotas"), name="team")


@page("task types", scans=True)
def _(t: Trial, via: Dashboard) -> None:
    expect(via.call("GetStats", window="3600s", include_points=True, limit=1000), queue="history")


@page("a queue with a backlog")
def _(t: Trial, via: Dashboard) -> None:
    expect(via.call("GetStats", queue="backlog", **CHART), step=ANY)
    expect(via.call("GetQueue", name="backlog", include_groups=True), available=ANY)
    tasks = [
        via.call("ListTasks", filter={"queue": "backlog", "states": [state]}, page_size=500, include_last_error=True)
        for state in ("available", "retryable")
    ]
    expect(via.call("ExplainTask", task_id=find(tasks, "task_id")[0]), reasons=ANY)
    via.call("ListKeys", queue="backlog", page_size=1000)


@page("the tasks of a small queue")
def _(t: Trial, via: Dashboard) -> None:
    require(search(via, "SearchTasks", 100, queue="mail") == 2 * SMALL_QUEUE, "tasks are missing")
    require(count_tasks(via, queue="mail", states=["completed", "cancelled"]) == SMALL_QUEUE, "the count is wrong")


@page("all tasks", scans=True)
def _(t: Trial, via: Dashboard) -> None:
    require(search(via, "SearchTasks", 100) == 100, "tasks are missing")
    require(count_tasks(via, states=["completed", "cancelled"]) > SMALL_QUEUE, "the count is wrong")


@page("dead tasks by error", scans=True)
def _(t: Trial, via: Dashboard) -> None:
    require(search(via, "SearchTasks", 5000, queue="dead", states=["dead"]) > 0, "tasks are missing")


@page("a waiting task")
def _(t: Trial, via: Dashboard) -> None:
    task_id = t.site.neighbors.backlog[-1]
    expect(via.call("GetTask", task_id=task_id, include_payload=True), payload=ANY)
    expect(via.call("ExplainTask", task_id=task_id), reasons=ANY)
    via.call("ListTaskLogLines", task_id=task_id)


@feature("server-sent events, per item")
def _(t: Trial) -> None:
    http = t.only(Http)
    (task_id,) = t.fill(t.queue(), 1, Handler(orders=[{"do": "emit", "json": "word", "count": t.items}]))
    with t.timed(t.items):
        events = http.web.send(f"/tasks/{task_id}/stream")
    require(events.count(b'"word"') == t.items, "items are missing")


def arn(queue: str) -> str:
    return f"arn:aws:sqs:us-east-1:000000000000:{queue}"


def actions(name: str, *each: Callable[[str], tuple[str, Json]], **expected: Any) -> None:
    """An operation is all of these actions on one queue. `expected` applies to their responses together."""

    def run(t: Trial) -> None:
        sqs, queue = t.only(Sqs), t.name()
        sqs.act("CreateQueue", QueueName=queue)
        requests = [request(queue) for request in each] * t.calls
        with t.timed(t.calls):
            responses = [
                sqs.act(action, "" if "QueueName" in members else queue, **members) for action, members in requests
            ]
        expect(responses, **expected)

    add(f"SQS: {name}", run)


GRANT = {"Label": "grant", "AWSAccountIds": ["111111111111"], "Actions": ["SendMessage"]}
actions("get a queue's URL", lambda queue: ("GetQueueUrl", {"QueueName": queue}), queue_url=ANY)
actions("set attributes", lambda _: ("SetQueueAttributes", {"Attributes": {"VisibilityTimeout": "60"}}))
actions("receive from an empty queue", lambda _: ("ReceiveMessage", {}), messages=None)
actions("list dead-letter sources", lambda _: ("ListDeadLetterSourceQueues", {}))
actions(
    "add and remove a permission",
    lambda _: ("AddPermission", GRANT),
    lambda _: ("RemovePermission", {"Label": "grant"}),
)
actions(
    "add, list and remove a tag",
    lambda _: ("TagQueue", {"Tags": {"team": "shop"}}),
    lambda _: ("ListQueueTags", {}),
    lambda _: ("UntagQueue", {"TagKeys": ["team"]}),
    team="shop",
)


@feature("SQS: send in the Query protocol")
def _(t: Trial) -> None:
    sqs, queue = t.only(Sqs), t.queue()
    form = urlencode({"Action": "SendMessage", "QueueUrl": sqs.url(queue), "MessageBody": "x" * 256}).encode()
    with t.timed(t.calls):
        for _ in range(t.calls):
            sqs.connection.send("/", form, Content_Type="application/x-www-form-urlencoded")
    t.stats(queue, available=t.calls)


@feature("SQS: change the visibility in batches, per message")
def _(t: Trial) -> None:
    sqs, queue = t.only(Sqs), t.queue()
    t.fill(queue, t.items)
    batches: list[list[Json]] = []
    while sum(map(len, batches)) < t.items:
        batches.append(
            [{"ReceiptHandle": each["ReceiptHandle"], "VisibilityTimeout": 600} for each in sqs.receive(queue, 10)]
        )
    with t.timed(t.items):
        for batch in batches:
            sqs.act_on_batch("ChangeMessageVisibility", queue, batch)
    t.stats(queue, running=t.items)


def prepare_move(t: Trial, count: int) -> tuple[Sqs, str, Json]:
    sqs, dead_letters, source = t.only(Sqs), t.name(), t.name()
    sqs.act("CreateQueue", QueueName=dead_letters)
    policy = json.dumps({"deadLetterTargetArn": arn(dead_letters), "maxReceiveCount": 1})
    sqs.act("CreateQueue", QueueName=source, Attributes={"RedrivePolicy": policy})
    t.fill(dead_letters, count)
    return sqs, source, {"SourceArn": arn(dead_letters), "DestinationArn": arn(source)}


@feature("SQS: move dead letters, per message")
def _(t: Trial) -> None:
    sqs, source, move = prepare_move(t, 3 * t.items)

    def has_ended() -> bool:
        return bool(sqs.act("ListMessageMoveTasks", SourceArn=move["SourceArn"])["Results"][0]["Status"] != "RUNNING")

    with t.timed(3 * t.items):
        sqs.act("StartMessageMoveTask", **move)
        until(has_ended)
    t.stats(source, available=3 * t.items)


@feature("SQS: start and cancel a move")
def _(t: Trial) -> None:
    sqs, _, move = prepare_move(t, 100)
    with t.timed(1):
        started = sqs.act("StartMessageMoveTask", **move, MaxNumberOfMessagesPerSecond=1)
        sqs.act("CancelMessageMoveTask", TaskHandle=started["TaskHandle"])
