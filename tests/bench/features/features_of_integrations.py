"""The calls of the relay, of the Celery transport and of file transfers in parts. An operation is one call."""

import hashlib
import uuid
from typing import Any

from features_of_tasks import FILE
from interface import ANY, Json, expect, find, require
from neighbors import RELAY, task, text
from trial import Trial, add, feature


def source(t: Trial) -> Json:
    queue = t.queue()
    named = {"queue": queue, "name": queue}
    for method in ("DeleteCursor", "DeleteSource"):
        t.defer(method, **named)
    return named


def rows(t: Trial, count: int, with_uids: bool) -> Json:
    cursor = source(t)
    tasks = [task(cursor["queue"]) for _ in range(count)]
    return cursor | {"value": b"1", "tasks": tasks, "uids": [str(uuid.uuid4()) for _ in tasks if with_uids]}


def advance(name: str, with_uids: bool) -> None:
    def run(t: Trial) -> None:
        request = rows(t, t.items, with_uids)
        with t.timed(t.items):
            t.via.call("AdvanceCursor", **request)
        t.stats(request["queue"], available=t.items)

    add(name, run)


advance("enqueue with a cursor, per task", with_uids=False)
advance("enqueue outbox rows with uids, per task", with_uids=True)


@feature("get a task by its uid")
def _(t: Trial) -> None:
    request = rows(t, t.calls, with_uids=True)
    t.admin.call("AdvanceCursor", **request)
    t.each("GetTask", [{"task_id": uid} for uid in request["uids"]], state="available")


@feature("cancel a uid before its row is relayed")
def _(t: Trial) -> None:
    request = rows(t, t.calls, with_uids=True)
    t.each("CancelTask", [{"task_id": uid} for uid in request["uids"]])
    t.admin.call("AdvanceCursor", **request)
    t.stats(request["queue"], cancelled_total=t.calls)


@feature("reject an outbox row")
def _(t: Trial) -> None:
    row = {"queue": t.queue(), "reason": "invalid"}
    t.each("RejectRows", [{"rows": [row | {"uid": str(uuid.uuid4())}]} for _ in range(t.calls)])


def on_source(name: str, method: str, request: Json, **expected: Any) -> None:
    def run(t: Trial) -> None:
        sources = [source(t) for _ in range(t.reads)]
        for each in sources:
            t.admin.call("AdvanceCursor", **each, value=b"1")
            t.admin.call("ReportSource", **each, kind="kafka", relay=RELAY, gaps=["offsets 1 to 9 have expired"])
        t.each(method, [each | request for each in sources], **expected)

    add(name, run)


on_source("get a cursor", "GetCursor", {}, version=ANY)
on_source("reset a cursor", "ResetCursor", {}, version=ANY)
on_source("seek a cursor", "SeekCursor", {"target": {"earliest": True}}, version=ANY)
on_source("delete a cursor", "DeleteCursor", {})
on_source("report a source's health", "ReportSource", {"kind": "kafka", "relay": RELAY})
on_source("acknowledge a source's gaps", "AcknowledgeGaps", {"last_number": 1})
on_source("delete a source", "DeleteSource", {})


@feature("broadcast and read a message")
def _(t: Trial) -> None:
    channel = t.name()
    cursor = t.admin.call("ReadBroadcast", channel=channel)["cursor"]
    with t.timed(t.calls):
        for _ in range(t.calls):
            t.via.call("PublishBroadcast", channel=channel, messages=[{"data": text(256)}])
            response = t.via.call("ReadBroadcast", channel=channel, cursor=cursor)
            require(len(response["messages"]) == 1, "the message is missing")
            cursor = response["cursor"]


@feature("bind and unbind a queue")
def _(t: Trial) -> None:
    queue = t.name()
    bindings = [{"exchange": queue, "queue": queue, "routing_key": f"key-{number}"} for number in range(t.calls)]
    with t.timed(t.calls):
        for method in ("BindQueue", "UnbindQueue"):
            for binding in bindings:
                t.via.call(method, binding=binding)
    expect(t.admin.call("ListBindings", exchange=queue), bindings=None)


@feature("upload 300 KB and abort")
def _(t: Trial) -> None:
    queue, data = t.queue(), text(300_000)
    upload = {"queue": queue, "name": "data.txt", "data": data, "sha256": hashlib.sha256(data).hexdigest()}
    with t.timed(t.reads):
        for _ in range(t.reads):
            (file_id,) = find(t.via.call("UploadFile", **upload), "file_id")
            t.via.call("AbortUpload", queue=queue, file_id=file_id)


@feature("read 100 bytes of a file")
def _(t: Trial) -> None:
    (task_id,) = find(t.admin.enqueue(task(t.queue(), files=[FILE])), "task_id")
    request = {"task_id": task_id, "name": FILE["name"], "input": True, "offset": 200_000, "length": 100}
    t.each("ReadFile", [request] * t.calls, data=ANY)
