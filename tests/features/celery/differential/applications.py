"""Generates a Celery application from a seed: its settings, its queues and the calls that it sends.

The generator avoids the intended differences that docs/guides/celery.md lists, and outcomes that depend on the order of
unrelated tasks. For that reason, at most one task of a canvas fails or expires.
"""

import itertools
import random
import re
from dataclasses import dataclass, field

DAY = 86_400
EXCHANGE_TYPES = {"jobs": "direct", "events": "topic"}
TASK_NAMES = ("shop.bill", "shop.pack", "shop.ship")
# The route of this task comes from task_routes.
ROUTED_TASK_NAME = "routed.report"
DEFAULT_STEPS = [0, 3, 6, 9]

_BINDINGS = [
    ("", ""),
    *[("jobs", key) for key in ("red", "blue")],
    *[("events", pattern) for pattern in ("order.*", "order.#", "*.created", "#")],
]
_KEYS = [
    *[("jobs", key) for key in ("red", "blue")],
    *[("events", key) for key in ("order.created", "order.eu.paid", "user.created")],
]
# The lengths have no common factor, so 60 consecutive seeds cover every combination.
_POOLS = ("solo", "prefork", "threads")
_STRATEGIES = ("round_robin", "priority", None, "sorted")
_STEPS = ([0, 1, 2], None, list(range(10)), [0, 5], None)


@dataclass
class Queue:
    name: str
    exchange: str = ""
    pattern: str = ""
    # Only the worker knows this queue.
    is_foreign: bool = False

    def receives(self, exchange, key):
        if not exchange:
            return key == self.name
        regex = re.escape(self.pattern).replace(r"\*", r"[^.]+").replace(r"\#", ".+")
        return exchange == self.exchange and re.fullmatch(regex, key) is not None


@dataclass
class Call:
    """The name is also the task's ID. `behavior` has the keyword arguments of `programs.run`."""

    name: str
    task: str = TASK_NAMES[0]
    options: dict = field(default_factory=dict)
    behavior: dict = field(default_factory=dict)
    argument_bytes: int = 0

    def __str__(self):
        details = (
            self.options | self.behavior | ({"argument_bytes": self.argument_bytes} if self.argument_bytes else {})
        )
        return " ".join([self.name, self.task, *(f"{name}={value}" for name, value in details.items())])


@dataclass
class Canvas:
    """A chain, a group, or a chord, whose last part is its body."""

    kind: str
    parts: list
    errback: Call | None = None
    has_inline_errback: bool = False

    def __str__(self):
        lines = [line for part in self.parts for line in str(part).splitlines()]
        lines += [f"on error: {self.errback}"] if self.errback else []
        lines += ["on error: an inline callback"] if self.has_inline_errback else []
        return "\n  ".join([self.kind, *lines])


@dataclass
class Application:
    pool: str
    settings: dict
    queues: list[Queue]
    consumed: list[str]
    backlog: list[Call | Canvas]

    @property
    def transport_options(self):
        return self.settings["broker_transport_options"]

    def queues_for(self, exchange, key):
        return [queue.name for queue in self.queues if queue.receives(exchange, key)]

    def __str__(self):
        lines = [f"worker -P {self.pool} -c 1 -Q {','.join(self.consumed)}"]
        lines += [f"{name} = {value!r}" for name, value in self.settings.items()]
        return "\n".join(map(str, [*lines, *self.queues, *self.backlog]))


def calls_of(nodes):
    for node in nodes:
        if isinstance(node, Canvas):
            yield from calls_of([*node.parts, node.errback])
        elif node is not None:
            yield node


def generate(seed):
    return _Generator(seed).application


class _Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.names = (f"t{number}" for number in itertools.count(1))
        self.application = Application(_POOLS[seed % len(_POOLS)], {}, [Queue("celery")], [], [])
        self.has_expiry = self.chance(0.4)
        self.add_queues()
        self.add_settings(_STRATEGIES[seed % len(_STRATEGIES)], _STEPS[seed % len(_STEPS)])
        self.add_backlog()

    def chance(self, probability):
        return self.random.random() < probability

    def add_queues(self):
        queues = self.application.queues
        for name in self.random.sample(["mail", "bulk", "audit"], self.random.randint(1, 3)):
            exchange, pattern = self.random.choice(_BINDINGS)
            queues.append(Queue(name, exchange, pattern, is_foreign=bool(exchange) and self.chance(0.5)))
        consumed = [queue.name for queue in (queues[:-1] if len(queues) > 2 and self.chance(0.3) else queues)]
        self.application.consumed = self.random.sample(consumed, len(consumed))

        routes = []
        for queue in queues:
            # Celery sends to a topic queue with its pattern as the key, which other queues can match too.
            key = ("events", queue.pattern) if queue.exchange == "events" else ("", queue.name)
            routes.append(({"queue": queue.name}, self.application.queues_for(*key)))
        for exchange, key in _KEYS:
            routes.append(({"exchange": exchange, "routing_key": key}, self.application.queues_for(exchange, key)))
        self.routes = [route for route, targets in routes if targets]
        self.single_routes = [route for route, targets in routes if len(targets) == 1 and targets[0] in consumed]

    def add_settings(self, strategy, steps):
        choice, settings = self.random.choice, self.application.settings
        options = {"queue_order_strategy": strategy, "priority_steps": steps}
        settings["broker_transport_options"] = {name: value for name, value in options.items() if value}
        # Without a queue, Celery would declare nothing, and Redis would treat a topic exchange as direct.
        settings["task_routes"] = {"routed.*": {"queue": "celery"} | choice(self.single_routes)}
        settings["task_acks_late"] = self.chance(0.5)
        settings["task_serializer"] = choice(["json", "json", "pickle"])
        settings["task_compression"] = choice([None, None, "zlib"])
        if self.application.pool == "threads":
            # On Redis, this pool stalls for a second whenever it reaches its prefetch limit.
            settings["worker_prefetch_multiplier"] = 0
        else:
            settings["worker_prefetch_multiplier"] = choice([1, 4, 4, 16])
            settings["worker_disable_prefetch"] = self.chance(0.25)
        levels = [*range(10), 12] if steps else DEFAULT_STEPS
        self.priorities = [None, *self.random.sample(levels, 3)] if steps or self.chance(0.6) else [None]
        if self.chance(0.2):
            settings["task_default_priority"] = choice(self.priorities)
        if steps and self.chance(0.5):
            settings["task_queue_max_priority"] = 10  # has no effect on Redis

    def add_backlog(self):
        backlog = self.application.backlog
        backlog += [self.lone_call() for _ in range(self.random.randint(16, 28))]
        if self.chance(0.2):
            # Penstock returns the tasks that wait behind it in the worker, which must not change their order.
            backlog.append(self.call(self.single_routes))
            backlog[-1].behavior["extra_seconds"] = 1.5
        backlog += [self.canvas() for _ in range(self.random.randint(2, 3))]
        self.random.shuffle(backlog)

    def call(self, routes):
        call = Call(next(self.names), self.random.choice([*TASK_NAMES, ROUTED_TASK_NAME]))
        if call.task != ROUTED_TASK_NAME and self.chance(0.85):
            call.options |= self.random.choice(routes)
        if (priority := self.random.choice(self.priorities)) is not None:
            call.options["priority"] = priority
        if self.chance(0.1):
            call.options["expires"] = 2 * DAY
        return call

    def single_call(self):
        """A call that reaches exactly one of the worker's queues, and eventually succeeds."""
        call = self.call(self.single_routes)
        if self.chance(0.12):
            call.options["countdown"] = self.random.choice([-60, 0.2, 0.5])
        if self.chance(0.15):
            call.behavior |= {"retries": self.random.randint(1, 2), "retry_countdown": self.random.choice([0, 0, 0.2])}
        return call

    def lone_call(self):
        if self.chance(0.4):
            return self.call(self.routes)
        call = self.single_call()
        if self.chance(0.1):
            call.options["countdown"] = DAY
        if self.chance(0.03):
            call.argument_bytes = 1_500_000
        if self.chance(0.25):
            self.spoil(call)
        return call

    def spoil(self, call):
        if self.has_expiry and self.chance(0.6):
            call.options["expires"] = -DAY
            if self.chance(0.3):
                call.options["countdown"] = DAY
        else:
            call.behavior["fails"] = True

    def canvas(self):
        kind = self.random.choice(["chain", "chord", "group"])
        canvas = self.nested(kind, depth=2)
        calls = list(calls_of([canvas]))
        if self.chance(0.15):
            self.random.choice(calls).behavior["is_replaced"] = True
        if self.chance(0.3):
            for call in self.random.sample(calls, 2):
                call.behavior["result_bytes"] = self.random.choice([20_000, 800_000, 1_500_000])
        if kind == "chain" and self.chance(0.3):
            canvas.parts.append(self.nested("group", depth=0))
        if self.chance(0.5):
            self.spoil(self.random.choice(calls))
        canvas.has_inline_errback = self.chance(0.5)
        if self.chance(0.5):
            canvas.errback = self.call(self.single_routes)
        return canvas

    def nested(self, kind, depth):
        kinds = ["chord", "group"] if kind == "chain" else ["chain", "chord"]
        parts = [
            self.part(self.random.choice(kinds), depth - 1) if depth and self.chance(0.3) else self.single_call()
            for _ in range(self.random.randint(1 if kind == "chain" else 2, 3))
        ]
        return Canvas(kind, parts if kind == "group" else [*parts, self.single_call()])

    def part(self, kind, depth):
        # A group in a chain can become a chord's body. If the chord fails, Celery marks only plain tasks in it at once.
        return self.nested(kind, 0 if kind == "group" else depth)
