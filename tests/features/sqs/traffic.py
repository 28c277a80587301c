"""Producers and consumers that use boto3, tolerate outages, and record everything."""

import itertools
import random
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any, Self

from botocore import exceptions

from combined.history import SECOND
from harness.waiting import until
from recorder import VISIBILITY_SECONDS, Lease, Recorder
from sqs_case import Message

BACKLOG_MAX = 40
PAUSE_SECONDS = 0.05
# Well within the five minutes for which SQS deduplicates.
RESEND_MICROS = 60 * SECOND
EXPIRED_RECEIPT_CODES = ("InvalidParameterValue", "AWS.SimpleQueueService.MessageNotInflight")
CONNECTION_ERRORS = (exceptions.ConnectionError, exceptions.HTTPClientError, exceptions.IncompleteReadError)


@dataclass
class Queue:
    """The history treats a queue and its dead-letter queue as one, because ids and receive counts carry over."""

    name: str
    dead_letter_queue: str = ""
    sent: set[str] = field(default_factory=set)
    deleted: set[str] = field(default_factory=set)
    abandoned: int = 0
    dead_lettered: int = 0

    @property
    def fifo(self) -> bool:
        return self.name.endswith(".fifo")

    @property
    def names(self) -> list[str]:
        return [name for name in (self.name, self.dead_letter_queue) if name]


class Traffic:
    """Runs inside a `with` block. Each call goes to a random client."""

    def __init__(self, clients: Sequence[Any], queues: Sequence[Queue], recorder: Recorder, seed: int) -> None:
        self._clients, self._queues, self._recorder = clients, queues, recorder
        self._random = random.Random(seed)
        self._draining, self._stopped = threading.Event(), threading.Event()
        self._pool = ThreadPoolExecutor(5 * len(queues))
        self._producers: list[Future[None]] = []
        self._consumers: list[Future[None]] = []

    def __enter__(self) -> Self:
        for queue in self._queues:
            self._producers.append(self._pool.submit(self._produce, queue))
            self._consumers += [self._pool.submit(self._consume, queue, name) for name in 2 * queue.names]
        return self

    def __exit__(self, *_: object) -> None:
        self._draining.set()
        self._stopped.set()
        self._pool.shutdown()
        self._raise_errors()

    def await_progress(self) -> None:
        """Until every queue has deleted more messages, and has left another one in flight."""
        goals = [(queue, len(queue.deleted) + 20, queue.abandoned + 1) for queue in self._queues]
        self._until(
            "every queue makes progress",
            lambda: all(len(q.deleted) >= deleted and q.abandoned >= abandoned for q, deleted, abandoned in goals),
        )

    def drain(self, is_empty: Callable[[str], bool]) -> None:
        self._draining.set()
        self._until("the producers stop", lambda: all(producer.done() for producer in self._producers))
        self._until("all queues are empty", lambda: all(is_empty(name) for q in self._queues for name in q.names))

    def _until(self, what: str, condition: Callable[[], bool]) -> None:
        def probe() -> bool:
            self._raise_errors()
            return condition()

        until(what, probe)

    def _raise_errors(self) -> None:
        for actor in self._producers + self._consumers:
            if actor.done():
                actor.result()

    def _call(self, action: str, name: str, **fields: Any) -> Message | None:
        """None: the broker was unavailable, and the outcome is unknown."""
        try:
            return dict(getattr(self._random.choice(self._clients), action)(QueueUrl=name, **fields))
        except (exceptions.ClientError, *CONNECTION_ERRORS) as error:
            if isinstance(error, exceptions.ClientError) and status_of(error) != 503:
                raise
        self._stopped.wait(PAUSE_SECONDS)
        return None

    def _produce(self, queue: Queue) -> None:
        batches: list[tuple[int, list[Message]]] = []
        while not self._draining.wait(PAUSE_SECONDS):
            if len(queue.sent - queue.deleted) >= BACKLOG_MAX:
                continue
            entries = [self._entry(queue) for _ in range(self._random.choice((1, 1, 1, 5)))]
            self._send(queue, entries)
            if queue.fifo:
                # A duplicate must get the original's id, also after that was deleted or the broker was killed.
                now = self._recorder.now()
                batches = [*(batch for batch in batches[-30:] if batch[0] > now - RESEND_MICROS), (now, entries)]
                self._send(queue, self._random.choice(batches)[1])

    def _entry(self, queue: Queue) -> Message:
        group = f"group-{self._random.randrange(6)}" if queue.fifo else ""
        body = self._recorder.sending(queue.name, group)
        return {"MessageBody": body} | ({"MessageGroupId": group, "MessageDeduplicationId": body} if group else {})

    def _send(self, queue: Queue, entries: list[Message]) -> None:
        ids = dict.fromkeys(entry["MessageBody"] for entry in entries)
        if len(entries) == 1:
            if response := self._call("send_message", queue.name, **entries[0]):
                ids = dict.fromkeys(ids, response["MessageId"])
        else:
            batch = [entry | {"Id": entry["MessageBody"]} for entry in entries]
            if response := self._call("send_message_batch", queue.name, Entries=batch):
                assert not any(failure["SenderFault"] for failure in response.get("Failed", [])), response
                ids |= {result["Id"]: result["MessageId"] for result in response.get("Successful", [])}
        for body, message_id in ids.items():
            self._recorder.sent(body, message_id)
            if message_id is not None:
                queue.sent.add(body)

    def _consume(self, queue: Queue, name: str) -> None:
        behaviors = itertools.cycle([*6 * ["delete"], "extend", "release", *6 * ["delete"], "abandon"])
        fields = {"VisibilityTimeout": VISIBILITY_SECONDS, "WaitTimeSeconds": 1, "AttributeNames": ["All"]}
        while not self._stopped.is_set():
            requested = self._recorder.now()
            response = self._call("receive_message", name, MaxNumberOfMessages=self._random.choice((1, 10)), **fields)
            # The checker allows one message of a group at a time, so each is recorded when its turn comes.
            blocked_groups = set()
            for message in (response or {}).get("Messages", []):
                group = message["Attributes"]["MessageGroupId"] if queue.fifo else message["MessageId"]
                if group in blocked_groups:
                    continue
                if (lease := self._recorder.received(queue.name, message, requested)) is None:
                    break
                queue.dead_lettered += name != queue.name
                behavior = "delete" if self._draining.is_set() else next(behaviors)
                if not self._handle(queue, name, message, lease, behavior):
                    blocked_groups.add(group)

    def _handle(self, queue: Queue, name: str, message: Message, lease: Lease, behavior: str) -> bool:
        """Whether the message was deleted."""
        if behavior == "release" and queue.fifo:  # In a standard queue, a late call would end another's lease.
            self._recorder.releasing(lease)
            self._use_receipt("change_message_visibility", name, message, VisibilityTimeout=0)
            return False
        if behavior in ("extend", "abandon"):
            requested = self._recorder.now()
            if self._use_receipt("change_message_visibility", name, message, VisibilityTimeout=VISIBILITY_SECONDS):
                self._recorder.extended(lease, requested)
        if behavior == "abandon":
            queue.abandoned += 1
            return False
        self._recorder.deleting(lease)
        if not self._use_receipt("delete_message", name, message):
            self._recorder.delete_rejected(lease)
            return False
        self._recorder.deleted(lease, may_have_moved=name != queue.names[-1])
        queue.deleted.add(message["Body"])
        return True

    def _use_receipt(self, action: str, name: str, message: Message, **fields: Any) -> bool:
        """Retries through outages. False: the receipt has expired."""
        try:
            while not self._call(action, name, ReceiptHandle=message["ReceiptHandle"], **fields):
                assert not self._stopped.is_set(), f"the test ended while {action} was unavailable"
        except exceptions.ClientError as error:
            if error.response["Error"]["Code"] not in EXPIRED_RECEIPT_CODES:
                raise
            return False
        return True


def status_of(error: exceptions.ClientError) -> int:
    return int(error.response["ResponseMetadata"]["HTTPStatusCode"])
