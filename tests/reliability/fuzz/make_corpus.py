#!/usr/bin/env python3
"""make_corpus.py [FOLDER]: writes the corpora of tests/reliability/fuzz anew (default: tests/reliability/fuzz/corpus).

What is stored comes from the log of a golden data folder, requests have every field set, texts are as people write
them. Done when a target or a message is new; what fuzzers found besides stays where it is. Needs protoc and
python3-protobuf.
"""

import importlib
import pathlib
import re
import struct
import subprocess
import sys
import tempfile

from google.protobuf import json_format
from google.protobuf.descriptor import FieldDescriptor as Field

ROOT = pathlib.Path(__file__).resolve().parents[3]
GOLDEN = ROOT / "tests/testdata/golden/v3/live/db"
OUT = pathlib.Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "tests/reliability/fuzz/corpus"
TASK_ID = "0000000000g00"  # the first that a new broker gives
# The request of every rpc that brokers serve.
REQUESTS = [name for proto in (ROOT / "proto/penstock/v1").glob("*.proto") if proto.name != "dev_service.proto"
            for name in re.findall(r"^\s*rpc \w+\((?:stream )?(\w+)\)", proto.read_text(), re.MULTILINE)]
BETWEEN = b"\n--\n"
# In the order of records_fuzz.cc.
RECORDS = [
    "QueueRecord", "TypeRecord", "SessionRecord", "TaskRecord", "AttemptRecord", "LogRecord", "ResultRecord",
    "UniqueRecord", "RequestRecord", "SpecRecord", "BulkJobRecord", "ScheduleProgressRecord", "ThrottleRecord",
    "ScheduleRecord",
]
# Family of a key, as RocksDB numbers them.
META, BLOCKS, DELTAS, TASKS, INDEX, HISTORY = range(6)


def write(target, name, content):
    (OUT / target).mkdir(parents=True, exist_ok=True)
    (OUT / target / name).write_bytes(content)


def messages(folder):
    """The generated classes by name."""
    protos = sorted(str(path.relative_to(ROOT / "proto")) for path in (ROOT / "proto").rglob("*.proto"))
    subprocess.check_call(["protoc", f"-I{ROOT / 'proto'}", f"--python_out={folder}", *protos])
    sys.path.insert(0, folder)
    found = {}
    for proto in protos:
        module = importlib.import_module(proto.removesuffix(".proto").replace("/", ".") + "_pb2")
        found.update({name: getattr(module, name) for name in module.DESCRIPTOR.message_types_by_name})
    return found


def text_of(field):
    if "task_id" in field.name:
        return TASK_ID
    return {"producer_id": "0123456789abcdef", "cron": "*/5 * * * *", "time_zone": "UTC"}.get(field.name, field.name)


def fill(message, depth=6):
    """Sets every field, the deep ones too, to something that may be right; of a choice the first."""
    for field in message.DESCRIPTOR.fields:
        oneof = field.containing_oneof
        if oneof is not None and oneof.fields[0] is not field:
            continue
        if field.full_name in ("penstock.v1.TaskSpec.workflow", "penstock.v1.TaskSpec.parent"):
            continue  # either would make the task invalid
        repeated = field.label == Field.LABEL_REPEATED
        if field.message_type is not None:
            if field.message_type.GetOptions().map_entry:
                value = field.message_type.fields_by_name["value"]
                getattr(message, field.name)["name"] = {Field.TYPE_DOUBLE: 1.0, Field.TYPE_UINT64: 1}.get(value.type, "value")
            elif depth > 0:
                part = getattr(message, field.name)
                part = part.add() if repeated else part
                part.SetInParent() if not repeated else None
                fill(part, depth - 1)
            continue
        value = {Field.TYPE_STRING: text_of(field), Field.TYPE_BYTES: text_of(field).encode(), Field.TYPE_BOOL: True,
                 Field.TYPE_DOUBLE: 1.0, Field.TYPE_ENUM: 1}.get(field.type, 3)
        if repeated:
            getattr(message, field.name).append(value)
        else:
            setattr(message, field.name, value)
    return message


def method_key(name):
    """The bytes that select the method of this request; see api_methods.h."""
    key = 2166136261
    for byte in name.encode():
        key = (key ^ byte) * 16777619 & 0xFFFFFFFF
    return struct.pack(">I", key | 1 << 31)


def send(classes, name, fields):
    """A part of an input of api_fuzz.cc: the request, with its fields as in JSON."""
    return method_key(name) + json_format.ParseDict(fields, classes[name]()).SerializeToString()


def wait(how):
    return bytes([1, how])


def stories(classes):
    """What users do, one call after the other. Small fencing tokens: the first, second... task that the worker got."""
    def call(name, /, **fields):
        return send(classes, name + "Request", fields)

    def enqueue(**fields):
        return call("Enqueue", task={"queue": "mail", "type": "send", "payload": "eA==", **fields})

    def work(**fields):
        return call("Work", **fields)

    hello = work(hello={"worker_name": "w", "queues": ["mail"], "types": [{"type": "send"}], "concurrency": 4}, credit=4)
    task = {"task_id": TASK_ID}
    mail = {"name": "mail"}
    return {
        "life": [enqueue(), hello, work(starts=[{"fencing_token": 0}], frame_number=1),
                 work(progress_reports=[{"fencing_token": 0, "percent": 50, "text": "half", "checkpoint": "eA=="}],
                      log_reports=[{"fencing_token": 0, "lines": [{"text": "line"}]}]),
                 call("GetTask", **task), call("ListTaskLogLines", **task), call("WatchTask", **task),
                 work(outcomes=[{"fencing_token": 0, "run_duration": "1s",
                                 "completed": {"result": "eA==", "enqueue": [{"queue": "mail", "type": "send"}]}}]),
                 call("GetTask", **task), call("ListTasks", filter={"queue": "mail"}, page_size=1)],
        "output": [enqueue(), hello, call("StreamOutput", **task), call("CreateStreamLink", **task),
                   call("Emit", queue="mail", batches=[{**task, "fencing_token": 0, "offset": 0, "writes": [
                       {"text": "a", "point": {"ordinal": 1}}, {"keep": True}, {"json": "[1]", "step": "s"},
                       {"restart_step": "s"}, {"checkpoint": "eA=="}]}])],
        "cursor": [call("AdvanceCursor", queue="mail", name="s", tasks=[{"queue": "mail", "type": "send"}]),
                   *(call(f"{verb}Cursor", queue="mail", name="s") for verb in ("Get", "Reset", "Delete"))],
        "uids": [call("RejectRows", rows=[{"uid": "a" * 32, "queue": "mail", "reason": "r"}]),
                 call("AdvanceCursor", queue="mail", name="s", tasks=[{"queue": "mail", "type": "send"}], uids=["a" * 32]),
                 call("WaitTasks", task_ids=[TASK_ID, "?"]), wait(200)],
        "source": [call("ReportSource", queue="mail", name="s", kind="k", relay={"instance": "i", "state": 2},
                        gaps=["lost"]),
                   call("SeekCursor", queue="mail", name="s", target={"latest": True}), call("ListSources"),
                   *(call(method, queue="mail", name="s") for method in ("AcknowledgeGaps", "DeleteSource"))],
        "events": [call("CreateQueue", queue={"name": "e"}),
                   call("CreateQueue", queue={"name": "mail", "settings": {"events": {"queue": "e"}}}),
                   enqueue(), call("CancelTask", task_id=TASK_ID)],
        "cache": [enqueue(cache={"key": "k", "ttl": "60s"}), enqueue(cache={"key": "k", "ttl": "60s"}), hello,
                  work(outcomes=[{"fencing_token": 0, "completed": {"result": "eA=="}}]),
                  enqueue(cache={"key": "k", "ttl": "1s", "stale_while_revalidate": "9s", "stale_if_error": "9s"}),
                  call("GetCachedResult", queue="mail", key="k"), call("InvalidateCache", queue="mail", key="k")],
        "failures": [call("CreateQueue", queue={**mail, "settings": {"retry_policy": {"max_attempts": 2}}}),
                     enqueue(key="k"), enqueue(key="k"), enqueue(group="g"), hello,
                     work(outcomes=[{"fencing_token": 0, "failed": {"error": {"type": "t", "message": "m"}}},
                                    {"fencing_token": 1, "snoozed": {"delay": "5s", "cool": "COOL_SCOPE_GROUP"}}]),
                     call("ListKeys", queue="mail"), wait(60),
                     work(outcomes=[{"fencing_token": 2, "failed": {"reject": True}}]),
                     call("ListTasks", filter={"queue": "mail", "states": ["TASK_STATE_DEAD"], "error": "m"}),
                     call("ReleaseKey", queue="mail", key="k"), call("RedriveDeadTasks", queue="mail"),
                     call("PurgeDeadTasks", queue="mail"), call("DrainWorker", worker="w"), wait(60)],
        "changes": [enqueue(delay="60s", tags=["a"]), enqueue(unique_key={"key": "u"}), enqueue(unique_key={"key": "u"}),
                    call("UpdateTask", **task, spec={"delay": "10s", "priority": 1}), call("ExplainTask", **task),
                    call("RetryTask", **task), call("WaitTask", **task, timeout="1s"), call("CancelTask", **task),
                    call("DeleteTask", **task), call("GetTask", **task, include_payload=True), call("RerunTask", **task)],
        "erasure": [enqueue(unique_key={"key": "u"}), call("PreviewDeleteTask", **task),
                    call("DeleteTask", queue="mail", unique_key="u", request_id="r")],
        "graph": [enqueue(type="", payload="WzEsMl0=", workflow={"name": "w", "steps": [
                      {"name": "a", "task": {"type": "send"}, "for_each": "$input", "max_failures": 1},
                      {"name": "b", "signal": "go", "timeout": "30s"},
                      {"name": "c", "inputs": {"x": "a", "y": "b"}, "when": "WHEN_ALWAYS",
                       "task": {"workflow": {"name": "n", "steps": [{"name": "d", "sleep": "1s"}]}}}]}),
                  hello, work(frame_number=1, outcomes=[{"fencing_token": 0, "completed": {"result": "MQ=="}},
                                                        {"fencing_token": 1, "failed": {"reject": True}}]),
                  call("ExplainTask", **task), wait(60), wait(2), call("ListStepChildren", **task, step="a"),
                  call("RetryWorkflow", **task, from_step="a"), call("SignalTask", **task, name="go"),
                  call("GetWorkflow", **task), call("CancelTask", **task)],
        "broadcast": [call("PublishBroadcast", channel="c", messages=[{"key": "k", "data": "eA=="}], retention="5s"),
                      call("ReadBroadcast", channel="c", cursor="e.0", key_prefix="k")],
        "bindings": [call("BindQueue", binding={"exchange": "e", "queue": "mail", "routing_key": "a.#", "topic": True}),
                     call("ListBindings", exchange="e", routing_key="a.b"),
                     call("UnbindQueue", binding={"exchange": "e", "queue": "mail", "routing_key": "a.#"})],
        "pull": [call("Lease", queues=["mail"], wait="20s", request_id="r"), enqueue(), enqueue(key="k"),
                 call("Lease", queues=["mail"], request_id="r"), call("Lease", queues=["mail"], max_tasks=5),
                 call("Extend", queue="mail", leases=[{**task, "checkpoint": "eA=="}]), call("GetStatus"),
                 call("Finish", queue="mail", outcomes=[{**task, "completed": {}}]), wait(60), wait(60)],
        "steps": [enqueue(), hello, call("ReadSteps", **task), call("ApplyStep", **task, name="r", run={}),
                  call("ApplyStep", **task, name="w", signal={"name": "go", "timeout": "30s"}),
                  call("ApplyStep", **task, name="c", call={"queue": "mail", "type": "send"}),
                  call("ApplyStep", **task, name="m", map={"tasks": [{"queue": "mail", "type": "send"}],
                                                           "fingerprints": [0], "last": True}),
                  call("ReadStepResults", **task, step="m"),
                  work(frame_number=1, outcomes=[{"fencing_token": 0, "snoozed": {"steps": ["w", "m"]}}]),
                  call("SignalTask", **task, name="go", request_id="r"), call("DeleteTask", **task)],
        "queue": [call("CreateQueue", queue=mail), call("SubscribeTasks", queue="mail"), enqueue(), enqueue(priority=9),
                  call("PauseQueue", **mail), call("GetStatus"), call("ResumeQueue", **mail), call("DrainQueue", **mail),
                  call("UpdateQueue", queue={**mail, "settings": {"max_waiting": 1, "durability": "DURABILITY_RELAXED"}}),
                  call("PurgeQueue", **mail), wait(1), call("DeleteQueue", **mail, force=True)],
        "schedule": [call("CreateSchedule", schedule={
                         "name": "s", "times": {"interval": "10s"}, "task": {"queue": "mail", "type": "send"},
                         "catch_up": "CATCH_UP_ALL", "overlap": "OVERLAP_ALLOW"}),
                     wait(35), call("RunScheduleNow", name="s"), call("PauseSchedule", name="s"), wait(200),
                     call("ResumeSchedule", name="s"), call("UpdateSchedule", name="s", times={"cron": "0 9 * * MON"}),
                     call("GetSchedule", name="s"), call("ListSchedules"), call("DeleteSchedule", name="s")],
        "throttle": [call("CreateThrottle", throttle={"name": "t", "queues": ["mail"], "per": "THROTTLE_PER_GROUP",
                                                      "max_running": 1, "rate": {"tasks": 1, "period": "10s"}}),
                     enqueue(group="g"), enqueue(group="g", cost=2), hello, call("GetThrottle", name="t"),
                     call("ExplainTask", **task), wait(30), call("UpdateThrottle", name="t", max_running=5, groups=["g"]),
                     call("UpdateThrottle", name="t", circuit_breaker={"window": 1}),
                     call("ResetThrottle", name="t", scope="g"),
                     call("ListThrottles"), call("DeleteThrottle", name="t")],
        "costs": [call("CreateThrottle", throttle={"name": "t", "unit": "u", "rate": {"tasks": 100, "period": "10s"}}),
                  *(enqueue(named_costs={"u": amount}) for amount in (60, 101, 70)), hello,
                  call("ReportCost", **task, costs={"u": 150}), wait(30), call("UpdateThrottle", name="t", unit="v")],
        "bulk": [enqueue(payload="eyJhIjoxfQ=="), enqueue(delay="60s"), enqueue(),
                 call("StartBulkJob", request_id="r", spec={
                     "action": "BULK_ACTION_CANCEL", "filter": {"queue": "mail", "where": "payload.a == 1"}}),
                 call("StartBulkJob", spec={"action": "BULK_ACTION_DELETE", "filter": {"queue": "mail"}, "rate": 100,
                                            "limit": 1}),
                 call("ListTasks", filter={"queue": "mail", "states": ["TASK_STATE_CANCELLED"]})],
    }


def write_requests(classes):
    for name in REQUESTS:
        write("api", name, method_key(name) + fill(classes[name]()).SerializeToString())
    for name, parts in stories(classes).items():
        write("api", name, BETWEEN.join(parts))
    # Of every phase of a list (api/task_walk.h) a forged token.
    for phase in range(1, 8):
        token = f"{phase:02x}" + f"{1:016x}" * 4
        write("api", f"page{phase}", BETWEEN.join([
            send(classes, "EnqueueManyRequest", {"tasks": [{"queue": "mail", "type": "send"}] * 3}),
            send(classes, "ListTasksRequest", {"filter": {"queue": "mail"}, "page_token": token})]))
    write("api", "text", b"\0" + "mail.send \u00e4\u00f6\u00fc".encode() * 9)
    for name, text in {
        "enqueue": '{"tasks": [{"queue": "q", "payloadJson": {"a": [1, "\\"}"]}, "headers": {"h": "v"}}, {"payload_text": "x"}]}',
        "update": '{"taskId": "t", "spec": {"payload": "eA==", "delay": "1.5s", "runTime": null}, "updateMask": "delay,runTimeout"}',
        "access": "rules:\n  - {who: [ann], queues: ['a-*'], rights: [read]}\ntokens:\n"
                  f"- who: ann\n  sha256: {'a' * 64}\n  ends: 2030-01-01\n",
        "fast": '{"tasks": [{"queue": "q", "priority": -2, "delay": "90m", "runTimeout": "1.5s", "payload": "eHk=", '
                '"tags": ["a", "\\"b"], "headers": {"a": "", "b": "c"}}, {"payloadText": "x", "contentType": ""}]}',
        "outcomes": '{"goodbye": true, "credit": 2, "outcomes": [{"taskId": "t", "fencingToken": "7", "completed": {}}]}',
        "doubles": '{"tasks": [{"runTime": "2030-03-01T10:00:00.5Z", "retryPolicy": {"multiplier": 1.1000000000000003}}]}',
        "range": "bytes=10-20",
        "values": '{"tasks": [{"delay": "1h 30m", "payload": null, "payloadText": "a", "retryPolicy": {"backoff": "fixed"}}]}',
        "time": '{"spec": {"runTime": "2030-03-01 10:00+0100", "priority": "x"}, "revision": "1,000"}',
        "escapes": '"\\u00e4\\ud83d\\ude00\\n\\/"',
        "numbers": '[-0.5e+3, 10, {"a": [true, null]}, {}]',
        "query": 'queue=q&state=dead&task.delay=5m&tag=a&idempotency-key="k"&traceparent=00&baggage=b',
        "forwarded": "192.0.2.1:80, [2001:db8::1]:80, 10.0.0.2",
        "subnet": "fd00::/8",
        "url": "https://example.com:443/a/",
    }.items():
        write("web", name, text.encode())
    write("work", "everything", fill(classes["WorkRequest"]()).SerializeToString())
    hello = classes["WorkRequest"]()
    hello.hello.worker_name, hello.hello.concurrency = "w", 2
    hello.hello.queues.append("q")
    hello.hello.types.add().type = "t"
    write("work", "hello", hello.SerializeToString())
    report = classes["WorkRequest"]()
    report.credit, report.frame_number = 2, 1
    for i, kind in enumerate(["completed", "failed", "snoozed", "released", "cancelled"]):
        outcome = report.outcomes.add()
        outcome.task_id, outcome.fencing_token = TASK_ID, 7 + i
        getattr(outcome, kind).SetInParent()
    report.outcomes[1].failed.error.message = "m"
    report.outcomes[2].snoozed.delay.seconds = 3
    write("work", "outcomes", report.SerializeToString())


def write_records(classes):
    for tag, name in enumerate(RECORDS):
        # And a field that nobody knows yet.
        write("records", name, bytes([tag]) + fill(classes[name]()).SerializeToString() + b"\xfa\x7d\x03new")


def log_records(content):
    """The records of a log file: broker/storage/disk/wal_scan.h has the format."""
    record, at = b"", 0
    while at + 7 <= len(content):
        if 32768 - at % 32768 < 7:
            at += 32768 - at % 32768
            continue
        size, kind = struct.unpack_from("<HB", content, at + 4)
        record += content[at + 7:at + 7 + size]
        at += 7 + size
        if kind in (1, 4):
            yield record
            record = b""


def varint(data, at):
    value = shift = 0
    while True:
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            return value, at


def leb(value):
    out = bytearray()
    while value >= 0x80:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes(out) + bytes([value])


def text(data, at):
    size, at = varint(data, at)
    return data[at:at + size], at + size


def puts(record):
    """Family, key and value of what a write batch puts."""
    at = 12
    while at < len(record):
        tag = record[at]
        at += 1
        family = 0
        if tag in (0x4, 0x5, 0x8, 0xE):
            family, at = varint(record, at)
        key, at = text(record, at)
        if tag in (0x1, 0x5):
            value, at = text(record, at)
            yield family, key, value
        elif tag in (0xE, 0xF):
            _, at = text(record, at)


def write_stored():
    log = next(GOLDEN.glob("*.log")).read_bytes()
    write("wal", "log", log)
    write("wal", "manifest", next(GOLDEN.glob("MANIFEST-*")).read_bytes())
    records = list(log_records(log))
    for number, record in enumerate(records[:3]):
        write("wal", f"record{number}", record)
    # A tag that only transactions have: RocksDB's own reader ends the process there.
    write("wal", "transaction", records[0][:12] + b"\x09" + records[0][12:])
    kinds = {}
    for record in records:
        for family, key, value in puts(record):
            kind = {BLOCKS: 0, HISTORY: 1, DELTAS: 5}.get(family)
            if family == INDEX:
                kind = {ord("F"): 2, ord("S"): 3}.get(key[1])
            if family == META:
                kind = {ord("c"): 5, ord("a"): 7}.get(key[1])
            if kind is not None:
                kinds.setdefault(kind, set()).add(value[5:])  # behind its envelope
    for kind, bodies in kinds.items():
        for number, body in enumerate(sorted(bodies, key=len)[-8:]):
            if len(body) <= 6000:
                write("stored", f"kind{kind}_{number}", bytes([kind]) + body)
    # As the encoders' comments describe them: broker/storage/task_block.h, history.h, core/state/state_codec.h.
    write("stored", "block", bytes([0, 1, 0, 2, 1, 1, 1, 5, 2, 1, 1, 0x15]) + b"namename" +
          bytes([3, 0, 3, 4, 8, 1, 1, 16, 3]) + b"key" + bytes([9, 1, 0, 0, 1]) + b"abc")
    write("stored", "history", bytes([1, 0, 1, 1]) + b"w" + bytes([2, 2, 1, 1, 0, 1, 1, 5, 0, 0, 2]) + b"ok" +
          bytes([2, 2, 0, 0, 3]))
    # Broken ones that once did harm: bits of slots that are not there, a lane twice, times that overflow.
    numbers = bytes([1, 1, 1, 1, 1])
    write("stored", "short_bits", bytes([5]) + numbers + bytes([13, 1, 0xC8, 1, 0, 1]) + b"\0" * 8 + bytes([0, 0]) +
          bytes([9, 1]) + leb(2 * ((1 << 14) + 150)) + bytes([2]))
    lane = bytes([12, 1, 1, 1, 5, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0])
    write("stored", "lane_twice", bytes([5]) + numbers + lane + lane.replace(b"\1\1\1\5", b"\1\2\1\5") + bytes([3, 1]))
    most = leb((1 << 64) - 2)
    write("stored", "block_overflow", bytes([0, 1]) + most + bytes([1, 1, 1, 1, 5, 1, 0, 3]) + most + most + bytes([0]))
    write("stored", "history_overflow", bytes([1]) + most + bytes([1, 1]) + b"w" + bytes([2, 2]) + most + most +
          bytes([2, 1, 1, 5, 0]))
    write("stored", "addresses", bytes([2]) + bytes([1, 2, 3]))
    write("stored", "runs", bytes([3]) + bytes([2, 1, 4, 0, 0, 2, 2, 0, 1]))
    write("stored", "fifo_runs", bytes([4]) + bytes([1, 1, 4, 0, 0, 5]))
    write("stored", "timer", bytes([8]) + b"\0T\0\0\0\1" + struct.pack(">qQ", 1, 1))
    return kinds


def write_texts():
    for name, request in {
        "metrics": "GET /metrics HTTP/1.1\r\nHost: localhost\r\nAccept: */*\r\n\r\n",
        "two": "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\nGET /readyz HTTP/1.0\r\n\r\n",
        "post": "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello",
        "chunked": "POST /x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
        "form": "POST /?a=b&c=%20 HTTP/1.1\r\nHost: a\r\nContent-Type: multipart/form-data; boundary=x\r\n"
                "Content-Length: 56\r\n\r\n--x\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\nb\r\n--x--",
        "range": "GET / HTTP/1.1\r\nHost: a\r\nRange: bytes=0-1,3-\r\nExpect: 100-continue\r\nConnection: close\r\n\r\n",
    }.items():
        write("http", name, request.encode())
    config = (ROOT / "deploy/broker.yaml").read_text()
    write("yaml", "broker", config[:config.index("\n", 3000) + 1].encode())
    write("yaml", "small", b"data_dir: /var/lib/penstock\ngrpc:\n  address: \"127.0.0.1:0\"\nlimits: {payload: 2MiB, "
                           b"result: '1 MiB'}\nsessions:\n  grace: 1.5s\nlog:\n  level: info,engine=debug\n")
    write("yaml", "lists", b"a:\n- b\n- [c, d]\n- {e: 1}\nf: |\n  text\n  more\ng: >-\n  folded\n")
    for name, cron in {"steps": "*/5 * * * *", "names": "0 9-17/2 * JAN,MAR MON-FRI", "last": "0 0 L * *",
                       "seconds": "30 0 2 * * SUN", "daily": "@daily"}.items():
        write("cron", name, cron.encode())
    payload = b'{"customer": 42, "plan": "free", "items": [{"sku": "x", "n": 1.5e3}], "gone": null, "ok": true}'
    for name, where in {"and_or": 'payload.customer == 42 && (payload.plan != "free" || payload.items[0].sku == "x")',
                        "in": 'payload.plan in ["free", "pro"]', "numbers": "payload.items[0].n >= 1500",
                        "contains": 'payload.plan contains "re"', "not": "!(payload.ok == true)",
                        "null": "payload.gone == null", "wrong": "payload.customer ="}.items():
        write("where", name, where.encode() + b"\n" + payload)
    write("report_request", "files", b'{"title":"T","files":["a.xml"],"suite":"s","output":"r.html"}')
    write("report_request", "inline", b'{"inline":["<testsuite/>"]}')
    write("report_request", "options", b'{"folders":["/srv/ci"]}')
    for document in sorted((ROOT / "tests/testdata/junit").iterdir()):
        write("junit", document.name, b"\x07" + document.read_bytes())


def write_sqs():
    scope = "AKID/19700101/us-east-1/sqs/aws4_request"
    for name, text in {
        "json_send": '{"QueueUrl": "q", "MessageBody": "a\\r\\ud83d\\ude00", "DelaySeconds": 5, "context": {"account": "1"}, '
                     '"MessageAttributes": {"a": {"DataType": "Binary", "BinaryValue": "AP8=", "StringListValues": []}}}',
        "json_batch": '{"Entries": [{"Id": "a", "MessageBody": "\\ud83d\\u00e4", "VisibilityTimeout": "0"}, null, {}]}',
        "json_queue": '{"QueueName": "q", "Attributes": {"FifoQueue": true}, "tags": [], "AttributeNames": ["All"]}',
        "query_batch": "SendMessageBatchRequestEntry.10.MessageBody=a+%0D%3C&SendMessageBatchRequestEntry.2.DelaySeconds=1"
                       "&SendMessageBatchRequestEntry.2.MessageAttribute.1.Value.BinaryValue=AP8%3D&context.account=1",
        "query_queue": "QueueName=q&Attribute.1.Name=a&Attribute.1.Value=&Tag.Key=k&AttributeName.1=All&TagKey=",
        "signed": f"authorization=AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host;x-amz-date, Signature=00"
                  "&x-amz-date=19700101T000000Z&host=a  b&target=/a/../../b//%2520/?c",
        "presigned": f"X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential={scope}&X-Amz-SignedHeaders=host"
                     f"&X-Amz-Date=19700101T000000Z&X-Amz-Expires=60&X-Amz-Signature={'0' * 64}",
    }.items():
        write("sqs", name, text.encode())


def main():
    with tempfile.TemporaryDirectory() as folder:
        classes = messages(folder)
        write_requests(classes)
        write_records(classes)
    kinds = write_stored()
    write_texts()
    write_sqs()
    write("json", "seed", b"any text seeds the generator")
    print({kind: len(bodies) for kind, bodies in kinds.items()})


if __name__ == "__main__":
    main()
