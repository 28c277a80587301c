"""Generates a program from a seed."""

import itertools
import random
from dataclasses import dataclass, replace
from enum import StrEnum

from programs import CHILD, INTERRUPTED, LAST_STEP, STYLES, TIMEOUT, Block, Node

LABELS = ("Declined:402", "Declined:404", "Unavailable:402", "Unavailable:503")
ALWAYS = 1000
HOUR_MS = 3_600_000
SHORT_TIMEOUT_MS = 30
MAX_DEPTH = 3
# Once a program has this many steps, the generator only closes its open blocks.
TARGET_STEPS = 7


class Concurrency(StrEnum):
    """The concurrent forms that a library replays."""

    NONE = "none"
    PARALLEL = "parallel"
    NATIVE = "native"


@dataclass(frozen=True)
class _Context:
    depth: int = 0
    concurrent: bool = False
    in_try: bool = False
    # An error must not leave the enclosing branch, because a sibling may have taken a signal that nobody would see.
    contained: bool = False
    # The labels that are caught, within that branch if `contained`.
    caught: tuple[str, ...] = ()


def generate(seed: int, concurrency: Concurrency, basic: bool = False) -> Block:
    """A `basic` program has only the nodes that the interpreters of the previous release know."""
    return _Generator(seed, concurrency, basic).program()


class _Generator:
    def __init__(self, seed: int, concurrency: Concurrency, basic: bool) -> None:
        self.native = concurrency == Concurrency.NATIVE
        self.random = random.Random(seed)
        self.steps = 0
        self.conditions = ["=timeout"]
        self.constructs = [self.try_catch, self.try_catch, self.loop, self.branch]
        self.constructs += [self.reminders, self.select, self.saga]
        if concurrency != Concurrency.NONE:
            self.constructs += [self.parallel] * (1 if self.native else 2)
        if self.native:
            self.constructs += [self.completed, self.race, self.timeout]
        if not basic:
            self.constructs += [self.fan_out, self.step_timeout, self.single_attempt, self.patched]
        # A few consecutive seeds cover every construct.
        self.first = self.constructs[seed % len(self.constructs)]

    def program(self) -> Block:
        program = self.first(_Context(depth=1))
        while self.steps < TARGET_STEPS:
            program += self.statement(_Context())
        return [*program, {"op": "run", "name": LAST_STEP}]

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def block(self, context: _Context) -> Block:
        length = self.random.randint(1, 2) if self.steps < TARGET_STEPS else 1
        return list(itertools.chain.from_iterable(self.statement(context) for _ in range(length)))

    def statement(self, context: _Context) -> Block:
        if context.depth < MAX_DEPTH and self.steps < TARGET_STEPS and self.chance(0.7 / (1 + context.depth)):
            return self.random.choice(self.constructs)(replace(context, depth=context.depth + 1))
        node = self.step(context, "run", "run", "run", "run", "call", "sleep", "signal")
        if node["op"] == "run" and "fails" not in node and not context.in_try and self.chance(0.15):
            node.update(fails=1, label=self.random.choice(LABELS))
        return [node]

    def named(self, op: str, **fields: object) -> Node:
        self.steps += 1
        return {"op": op, "name": f"{op}{self.steps}", **fields}

    def styled(self, op: str, **fields: object) -> Node:
        return {"op": op, "style": self.random.randrange(STYLES), **fields}

    def step(self, context: _Context, *ops: str) -> Node:
        node = self.named(op := self.random.choice(ops))
        if op == "signal":
            node["signal"] = self.random.choice("xxy")
        if op == "sleep" or (op == "signal" and self.chance(0.4)):
            node["ms"] = self.random.choice((1, 10, 60))
        if op == "call" and self.chance(0.5 if CHILD in context.caught else 0 if context.contained else 0.1):
            node.update(fails=ALWAYS, label=CHILD)
        if op == "run":
            self.plan_failures(node, context)
        return node

    def plan_failures(self, node: Node, context: _Context) -> None:
        caught = [label for label in context.caught if label != CHILD]
        if caught and self.chance(0.6):
            node.update(fails=self.random.choice((1, 1, ALWAYS)), label=self.random.choice(caught))
        elif not context.contained and self.chance(0.25 if caught else 0.06):
            node.update(fails=self.random.choice((1, 2, ALWAYS)), label=self.random.choice(LABELS))
        if self.chance(0.2):
            # The longest backoff can suspend the handler.
            attempts, ms = self.random.choice([(2, 1), (3, 1), (3, 10)] * 3 + [(2, 2000)])
            node.update(attempts=attempts, ms=ms)
            node.setdefault("fails", attempts - 1)
            node.setdefault("label", self.random.choice(LABELS))

    def competitors(self, context: _Context, *ops: str) -> Block:
        steps = [self.step(context, *ops) for _ in range(self.random.randint(2, 3))]
        self.conditions.append(steps[0]["name"])
        return steps

    def try_catch(self, context: _Context) -> Block:
        labels = [*self.random.sample(LABELS, 2), *([CHILD] if self.chance(0.7) else [])]
        self.conditions.append(labels[0])
        context = replace(context, in_try=True)
        node = {
            "op": "try",
            "body": self.block(replace(context, caught=(*context.caught, *labels))),
            "labels": labels,
            "catch": self.block(context),
            "rethrow": not context.contained and self.chance(0.25),
            "finally": self.block(context) if self.chance(0.4) else [],
        }
        return [node]

    def branch(self, context: _Context) -> Block:
        before = self.block(context)
        condition = self.conditions[-1]
        return [*before, {"op": "if", "contains": condition, "then": self.block(context), "else": self.block(context)}]

    def loop(self, context: _Context) -> Block:
        return [{"op": "loop", "times": 2, "body": self.block(context)}]

    def parallel(self, context: _Context) -> Block:
        count = self.random.randint(2, 3)
        if self.chance(0.6 if context.caught else 0.1):
            branches = [[self.step(context, "run", "run", "call") for _ in range(1 + n % 2)] for n in range(count)]
        else:
            branches = [self.block(replace(context, concurrent=True, contained=True, caught=())) for _ in range(count)]
        return [self.styled("parallel", branches=branches)]

    def completed(self, context: _Context) -> Block:
        context, ops = replace(context, concurrent=True), ["run", "run", "call", "sleep"]
        if self.chance(0.4):
            context, ops = replace(context, contained=True, caught=()), [*ops, "signal"]
        steps = self.competitors(context, *ops)
        return [self.styled("completed", steps=steps, body=self.block(replace(context, depth=context.depth + 1)))]

    def race(self, context: _Context) -> Block:
        return [self.styled("race", steps=self.competitors(context, "run", "run", "call", "sleep", "signal"))]

    def reminders(self, context: _Context) -> Block:
        """Waits repeatedly for one signal, which the losers of earlier races must leave alone."""
        steps = [self.named("signal", signal="x"), self.named("sleep", ms=1)]
        race = self.styled("race", steps=steps) if self.native else self.named("select", steps=steps)
        loop = {"op": "loop", "times": 2, "body": [race, self.step(context, "run")]}
        return [loop, self.named("signal", signal="x")]

    def timeout(self, context: _Context) -> Block:
        """A race against a native timer. The load of the machine does not decide the winner."""
        if context.concurrent or self.chance(0.25):
            return [self.styled("race", steps=[self.named("run"), self.named("timer", ms=HOUR_MS)])]
        timer, fallback = self.named("timer", ms=30), self.named("run")
        slow = self.named("run")
        fallback["releases"] = slow["name"]
        return [self.styled("race", steps=[slow, timer]), fallback]

    def select(self, context: _Context) -> Block:
        steps = self.competitors(context, "signal", "signal", "sleep", "call")
        for step in steps:
            if step["op"] == "signal":
                step.pop("ms", None)
        return [self.named("select", steps=steps)]

    def saga(self, context: _Context) -> Block:
        if context.concurrent:
            return self.block(context)
        block = [self.named("defer"), *self.block(context), self.named("defer")]
        if self.chance(0.6):
            op, label = self.random.choice((("call", CHILD), ("run", LABELS[0])))
            block.append(self.named(op, fails=ALWAYS, label=label))
        return block

    def fan_out(self, context: _Context) -> Block:
        node = self.named("map", items=self.random.sample("abcd", self.random.choice((0, 1, 2, 2, 3, 3))))
        if self.chance(0.5 if CHILD in context.caught else 0 if context.contained else 0.1):
            node.update(fails=ALWAYS, label=CHILD)
        return [node]

    def catching(self, label: str, node: Node, context: _Context) -> Block:
        rethrow = not context.contained and self.chance(0.2)
        catch = self.block(replace(context, in_try=True))
        return [{"op": "try", "body": [node], "labels": [label], "catch": catch, "rethrow": rethrow, "finally": []}]

    def step_timeout(self, context: _Context) -> Block:
        if self.chance(0.15):
            return [{**self.step(context, "run"), "timeout": HOUR_MS}]
        node = self.named("run", timeout=SHORT_TIMEOUT_MS, fails=self.random.choice((1, ALWAYS)), label=TIMEOUT)
        if self.chance(0.4):
            node.update(attempts=2, ms=1)
        return self.catching(TIMEOUT, node, context)

    def single_attempt(self, context: _Context) -> Block:
        node = self.named("run", attempts=1, ms=1)
        if not context.contained and self.chance(0.15):
            node.update(fails=1, label=self.random.choice(LABELS))
        return self.catching(INTERRUPTED, node, context) if context.contained or self.chance(0.7) else [node]

    def patched(self, context: _Context) -> Block:
        return [{**self.named("patched", then=self.block(context)), "else": [self.named("run")]}]
