"""Durable handlers and graphs."""

import penstock

import handlers
from harness.waiting import LIMIT
from workloads.round import Round, reversals
from workloads.streams import read_grpc


def durable(this: Round) -> None:
    words, votes = this.words(3), this.words(2)
    task = this.client.enqueue(handlers.approval.options(queue="flows", unique_key=this.key).with_args(words))
    # The first step's result is random, so a replay that ran it again would end with another one.
    draft = next(event.value for event in this.client.stream(task, timeout=LIMIT) if event.kind == "item")
    this.expect(task, [[draft, votes[1]], "completed", [draft, *reversals(words).values(), *votes]])
    this.client.signal_by_key("flows", this.key, "vote", votes[0])
    this.client.signal(task, "vote", votes[1])
    this.observe(task, read_grpc(this, task))


def graphs(this: Round) -> None:
    words = this.words(4)
    flow = penstock.Workflow("graph", queue="flows", client=this.client)
    parts = flow.add(handlers.split.options(queue="flows"), text=flow.input)
    mapped = flow.map(handlers.reverse.options(queue="flows"), parts)
    joined = flow.add(handlers.join.options(queue="flows", depends_on=[flow.sleep("pause", 3)]), words=mapped)
    task = flow.enqueue(" ".join(words), output=joined)
    this.expect(task, " ".join(reversals(words).values()))
    this.collect(task)
