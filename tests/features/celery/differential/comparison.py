"""Compares the runs of an application on Redis and on Penstock.

Kombu consumes from Redis with BRPOP on one list per priority step and queue, the most urgent step first. Within a step,
the queues have a fixed order with the strategies `priority` and `sorted`, and otherwise take turns. Each list is FIFO.
A message with an ETA waits in the worker, so it has no place in that order.

The run on Redis must pass these rules without any allowance, which checks the rules themselves.
"""

import bisect
import itertools
from collections import Counter
from dataclasses import dataclass

from applications import DEFAULT_STEPS, Canvas
from journal import key_of

from programs import TASK_SECONDS

# Celery converts an ETA to the monotonic clock.
_CLOCK_TOLERANCE = 0.02


@dataclass(frozen=True)
class _Allowance:
    # The time that lower priorities may take, relative to that of more urgent tasks.
    lower_share: float
    # How many tasks a queue may start before another queue gets its first turn.
    first_turn: int


_REDIS = _Allowance(lower_share=0, first_turn=1)
_PENSTOCK = _Allowance(lower_share=1 / 15, first_turn=3)


@dataclass
class _Message:
    name: str
    queue: str
    step: int
    # The position among all sends. It is 0 for the whole backlog, which the worker finds complete.
    available: int
    sent: int
    received_at: float

    def __str__(self):
        return f"{self.name} (queue {self.queue}, step {self.step})"


def differences(application, redis, penstock):
    """Takes the events of both runs, and returns a sentence for each difference."""
    expected, actual = _outcomes(redis), _outcomes(penstock)
    found = [
        f"{outcome}: {expected[outcome]} on Redis, {actual[outcome]} on Penstock"
        for outcome in sorted(expected | actual)
        if expected[outcome] != actual[outcome]
    ]
    for broker, events, allowance in (("Redis", redis, _REDIS), ("Penstock", penstock, _PENSTOCK)):
        messages = _ordered_messages(application, events)
        problems = itertools.chain(
            _early_starts(events),
            _order_within_steps(application, messages),
            _order_of_steps(events, messages, allowance),
            _turns(application, events, messages, allowance),
        )
        found += [f"on {broker}, {problem}" for problem in problems]
    return found


def _outcomes(events):
    outcomes = Counter(f"{event.id} ran, retry {event.retries}, as {event.details}" for event in events.of("started"))
    outcomes.update(f"{event.id} got {event.details}" for event in events.of("revoked"))
    outcomes.update(event.details for event in events.of("errback") + events.of("refused"))
    sent = {event.id for event in events.of("sent")}
    for event in events.of("state"):
        if event.id not in sent and event.state in ("FAILURE", "REVOKED"):
            # A failed chord fails the group in its body and then revokes it, which takes effect at any later time.
            outcomes[f"{event.id} failed without being sent"] += 1
        else:
            outcomes[f"{event.id} is {event.state} with {event.result}"] += 1
    return outcomes


def _early_starts(events):
    counts = Counter(map(key_of, events.of("sent")))
    etas = {key_of(event): event.eta for event in events.of("sent") if event.eta and counts[key_of(event)] == 1}
    for event in events.of("started"):
        if (early := etas.get(key_of(event), 0) - event.time) > _CLOCK_TOLERANCE:
            yield f"{event.id} started {early:.2f} s before its ETA"


def _ordered_messages(application, events):
    """The messages that have a place in Redis's order, in the order in which they started."""
    [backlog] = events.of("backlog")
    # The worker's main process can send an errback while a task is sending too.
    errbacks = {node.errback.name for node in application.backlog if isinstance(node, Canvas) and node.errback}
    counts = Counter(map(key_of, events.of("sent")))
    received = {key_of(event): event.time for event in events.of("received")}
    messages = {}
    for position, event in enumerate(events):
        if event.kind != "sent" or counts[key := key_of(event)] != 1 or key not in received:
            continue
        queues = application.queues_for(event.exchange, event.routing_key)
        if len(queues) == 1 and not event.eta and event.id not in errbacks:
            name = f"retry {event.retries} of {event.id}" if event.retries else event.id
            available = 0 if position < events.index(backlog) else position
            messages[key] = _Message(name, queues[0], _step(application, event), available, position, received[key])
    return [messages[key] for key in dict.fromkeys(map(key_of, events.of("started"))) if key in messages]


def _step(application, event):
    steps = application.transport_options.get("priority_steps", DEFAULT_STEPS)
    return steps[bisect.bisect(steps, event.priority) - 1]


def _queue_order(application):
    """None if the queues take turns."""
    orders = {"priority": application.consumed, "sorted": sorted(application.consumed)}
    return orders.get(application.transport_options.get("queue_order_strategy"))


def _passed(messages):
    """Yields each message with those that were already waiting, but started after it."""
    for index, message in enumerate(messages):
        yield message, [other for other in messages[index + 1 :] if other.available <= message.available]


def _order_within_steps(application, messages):
    order = _queue_order(application)
    for message, passed in _passed(messages):
        for other in (other for other in passed if other.step == message.step):
            if other.queue == message.queue and other.sent < message.sent:
                yield f"{message} started before {other}, which was sent earlier"
                break
            if order and order.index(other.queue) < order.index(message.queue):
                yield f"{message} started before {other}, whose queue comes first"
                break


def _order_of_steps(events, messages, allowance):
    """Penstock gives lower priorities a share of the time. A slow machine loosens this bound, and cannot break it."""
    if allowance.lower_share and any(event.is_expired for event in events.of("sent")):
        return  # the broker charges such a task for the time that the worker held it, which has no bounds
    overtakers = 0
    for message, passed in _passed(messages):
        if urgent := [other for other in passed if other.step < message.step]:
            overtakers += 1
            elapsed = message.received_at - next(event.time for event in events if event.kind == "received")
            if overtakers * TASK_SECONDS > elapsed * allowance.lower_share:
                yield f"{message} started before {urgent[0]}, which is more urgent ({overtakers} in {elapsed:.2f} s)"


def _turns(application, events, messages, allowance):
    """Penstock shares time instead of turns, so only the first turn of each queue is comparable."""
    if _queue_order(application):
        return
    top = min(_step(application, event) for event in events.of("sent"))
    first_sent = {}
    for position, event in enumerate(events):
        if event.kind == "sent" and _step(application, event) == top:
            for queue in application.queues_for(event.exchange, event.routing_key):
                first_sent.setdefault(queue, position)
    started = Counter()
    for message in (message for message in messages if message.step == top):
        if message.available == 0 and message.sent == first_sent[message.queue]:
            for queue, count in started.items():
                if count > allowance.first_turn:
                    yield f"{message} had its first turn after {count} tasks of the queue {queue}"
        started[message.queue] += 1
