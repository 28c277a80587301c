"""Output streams under a token limit, read over gRPC and as server-sent events."""

import json
from typing import Any
from urllib.parse import urlsplit

import handlers
from harness.waiting import LIMIT
from local_cluster import WEB
from transcript import Transcript
from workloads.round import Round


def set_up(this: Round) -> None:
    # The estimates exceed this rate, so the workload keeps its pace only through refunds.
    this.client.throttles.upsert("tokens", queues=["streams"], unit="tokens", rate={"tasks": 20_000, "period": 60})
    this.client.throttles.upsert(
        "tenants", queues=["streams"], per="group", unit="tokens", rate={"tasks": 5_000, "period": 10}
    )


def streams(this: Round) -> None:
    words = this.words(20, 64)
    definition = handlers.dictate.options(queue="streams", group=this.key, cost={"tokens": 2_000})
    task = this.client.enqueue(definition.with_args(words, fail_once=this.random.random() < 0.3))
    # The first reader is live, and the second reads the stored stream.
    readers = this.random.sample([read_grpc, read_events], 2)
    for read in readers:
        this.expect(f"{task}/{read.__name__}", [words, "completed", len(words)])
    for read in readers:
        this.observe(f"{task}/{read.__name__}", read(this, task))


def programs(this: Round) -> None:
    task = this.client.enqueue("programs", "echo", this.number)
    this.expect(task, [[this.number], "completed", str(this.number)])
    values, state, _ = read_events(this, task)
    this.observe(task, [values, state, this.client.get(task).result.decode()])


def read_grpc(this: Round, task: str) -> list[Any]:
    """Returns the items that are not obsolete, the final state and the result."""
    transcript = Transcript()
    for event in this.client.stream(task, timeout=LIMIT):
        if event.kind == "item":
            transcript.add(event.position, event.step, event.value)
        elif event.kind == "restart":
            transcript.restart(event.position, event.steps, event.keep_through)
        else:
            return [transcript.values, event.task.state, event.task.value()]
    raise AssertionError(f"the stream of {task} ended without an outcome")


def read_events(this: Round, task: str) -> list[Any]:
    """Like read_grpc, but reads a signed link and reconnects as an EventSource does."""
    transcript = Transcript()
    path = urlsplit(this.client.stream_link(task).url)._replace(scheme="", netloc="").geturl()

    def resume() -> list[Any]:
        with this.request(WEB, path, {"Last-Event-ID": str(transcript.position)}) as response:
            fields = {}
            for line in response:
                if line != b"\n":
                    name, _, value = line.decode().partition(":")
                    fields[name] = value.strip()
                elif "data" in fields:
                    kind, data = fields.pop("event", "message"), json.loads(fields.pop("data"))
                    if kind == "message":
                        transcript.add(int(fields["id"]), data["step"], data["value"])
                    elif kind == "restart":
                        transcript.restart(int(fields["id"]), data["steps"], data["keepThrough"])
                    else:
                        assert kind == "end", f"the stream of {task} failed: {data}"
                        return [transcript.values, data["state"], data.get("result")]
        raise ConnectionError("the response ended before the outcome")

    return this.retry(resume)
