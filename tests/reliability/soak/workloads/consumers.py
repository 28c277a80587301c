"""Consumers without a library: a pull worker, a reader of task events, and an SQS client."""

import time
import uuid
from typing import Any

import handlers
from harness.broker import path_of
from harness.messages import Json, completed, decode, lease_of
from harness.waiting import until
from local_cluster import WEB
from soak_cluster import SQS
from workloads.round import Round, reversals

LEASE_SECONDS = 15
# Consumers hold their leases for a while, so that faults hit some of them.
WORK_SECONDS = 1


def set_up(this: Round) -> None:
    this.client.queues.upsert("events.out")
    this.client.queues.upsert("events", events={"queue": "events.out", "include_result": True})
    _sqs(this, "CreateQueue", QueueName="sqs.fifo", Attributes={"FifoQueue": "true"})


def pull(this: Round) -> None:
    tasks = this.enqueue(handlers.reverse, {word: {"text": word} for word in this.words(5)})
    _echo(this, "pull", len(tasks))
    this.collect(*tasks)


def events(this: Round) -> None:
    tasks = this.enqueue(handlers.reverse, reversals(this.words(3)))
    for event in _echo(this, "events.out", len(tasks)):
        this.observe(event["subject"], event["data"]["result"])


def sqs(this: Round) -> None:
    url = _sqs(this, "GetQueueUrl", QueueName="sqs.fifo")["QueueUrl"]
    words = this.words(5)
    entries = [{"Id": w, "MessageBody": w, "MessageDeduplicationId": w, "MessageGroupId": this.key} for w in words]
    sent = _sqs(this, "SendMessageBatch", QueueUrl=url, Entries=entries)
    assert not sent.get("Failed"), sent
    this.expect(this.key, words)
    bodies = {}

    def receive() -> bool:
        limits = {"MaxNumberOfMessages": 10, "WaitTimeSeconds": 2, "VisibilityTimeout": LEASE_SECONDS}
        if messages := _sqs(this, "ReceiveMessage", QueueUrl=url, **limits).get("Messages"):
            bodies.update({message["MessageId"]: message["Body"] for message in messages})
            time.sleep(WORK_SECONDS)
            receipts = [{"Id": str(n), "ReceiptHandle": one["ReceiptHandle"]} for n, one in enumerate(messages)]
            _sqs(this, "DeleteMessageBatch", QueueUrl=url, Entries=receipts)
        # A message whose receipt has expired stays in the queue.
        counters = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]
        remaining = _sqs(this, "GetQueueAttributes", QueueUrl=url, AttributeNames=counters)["Attributes"]
        return len(bodies) >= len(words) and set(remaining.values()) == {"0"}

    until("all messages are received and deleted", receive)
    this.observe(this.key, list(bodies.values()))


def _sqs(this: Round, action: str, **request: Any) -> Json:
    headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"AmazonSQS.{action}"}
    return this.post(SQS, "/", headers, request)


def _echo(this: Round, queue: str, count: int) -> list[Any]:
    """Completes `count` tasks with their own payloads, and returns these."""
    payloads = []

    def poll() -> bool:
        request = {"queues": [queue], "workerName": this.key, "requestId": str(uuid.uuid4()), "maxTasks": 10}
        leased = this.post(WEB, path_of("Lease"), {}, request | {"wait": "5s", "duration": f"{LEASE_SECONDS}s"})
        if deliveries := leased.get("deliveries"):
            time.sleep(WORK_SECONDS)
            inputs = {one["taskId"]: decode(one["spec"]["payload"]) for one in deliveries}
            outcomes = [lease_of(one) | completed(inputs[one["taskId"]]) for one in deliveries]
            finished = this.post(WEB, path_of("Finish"), {}, {"queue": queue, "outcomes": outcomes})
            for refusal in finished.get("refusals", []):
                this.ledger.note(f"refusal {this.key} {refusal}")
                if refusal["reason"] != "REASON_ALREADY_FINISHED":
                    assert refusal["reason"] == "REASON_STALE_LEASE", refusal
                    del inputs[refusal["taskId"]]
            payloads.extend(inputs.values())
        return len(payloads) >= count

    until(f"{count} tasks of {queue} are completed", poll)
    return payloads
