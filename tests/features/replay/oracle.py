"""Searches for an uninterrupted run of a program that explains a history. Knows nothing of replays or stored steps."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace

from history import Effect, History
from programs import CHILD, INTERRUPTED, RESUME, TASK_ATTEMPTS, TIMEOUT, Block, Node, Position, effect_names, walk

# A position that a run passed, and the scope at that time.
Point = tuple[Position, str]


class Violation(Exception):
    """No uninterrupted run explains the history."""


@dataclass(frozen=True)
class _Error:
    label: str
    message: str = ""
    # The reasons for which the task may be dead if nothing catches the error.
    endings: tuple[str, ...] = ()


# Ends a branch for which the handler no longer waits.
_ABANDONED = _Error("abandoned")
_CANCELLED = _Error("cancelled", endings=("cancelled",))


@dataclass(frozen=True)
class _State:
    trace: str = ""
    error: _Error | None = None
    started: frozenset[str] = frozenset()
    received: frozenset[str] = frozenset()
    deferred: tuple[tuple[str, str], ...] = ()
    points: tuple[Point, ...] = ()

    def append(self, key: str, value: str) -> _State:
        return replace(self, trace=f"{self.trace}{key}={value};")


@dataclass(frozen=True)
class _Context:
    position: Position = ()
    scope: str = ""
    caught: tuple[str, ...] = ()
    concurrent: bool = False
    abandoned: bool = False
    # A native timer may have cancelled the step's body.
    timed: bool = False

    def enter(self, *keys: str | int) -> _Context:
        return replace(self, position=(*self.position, *keys))

    def iteration(self, index: int) -> _Context:
        return replace(self.enter("body"), scope=f"{self.scope}.{index}")


def check(program: Block, history: History) -> tuple[Point, ...]:
    """Returns the points of a run that explains the history, or raises Violation."""
    if history.faults:
        raise Violation(history.faults[0])
    if not history.ending:
        raise Violation("the task hangs")
    if history.ending == "stopped":
        raise Violation(f"the workflow stopped: {history.output}")
    search = _Search(history)
    single = {node["name"] for node in walk(program) if node.get("attempts") == 1}
    for name, effects in search.effects.items():
        if len(traces := {effect.trace for effect in effects}) > 1:
            raise Violation(f"{name} ran after different histories: {sorted(traces)}")
        if len(effects) > 1 and name.partition(".")[0] in single:
            raise Violation(f"{name} has one attempt, but ran {len(effects)} times")
    for state in search.block(program, _State(), _Context()):
        problem = search.wrong_ending(state) or search.wrong_effects(state) or search.wrong_signals(state)
        if not problem:
            return state.points
        search.reject(state, problem)
    raise Violation(search.closest[1])


class _Search:
    """Each method for a node yields the states after it that agree with the history so far."""

    def __init__(self, history: History) -> None:
        self.history = history
        self.effects: dict[str, list[Effect]] = defaultdict(list)
        for effect in history.effects:
            self.effects[effect.step].append(effect)
        # An upper bound, since a caught error fails no attempt.
        failures = sum(effect.label not in ("", CHILD, TIMEOUT) for effect in history.effects)
        self.failed_attempts = history.retries + failures
        self.cancelled = history.cancel_requested and history.ending == "cancelled"
        self.closest = (-1, "")

    def reject(self, state: _State, problem: str) -> None:
        """Keeps the problem of the run that came furthest."""
        progress = len(state.points) + (state.trace == self.history.output)
        if progress > self.closest[0]:
            self.closest = (progress, problem)

    def block(self, block: Block, state: _State, context: _Context, index: int = 0) -> Iterator[_State]:
        if state.error or not block:
            yield state
            return
        here = context.enter(index)
        state = replace(state, points=(*state.points, (here.position, context.scope)))
        if self.cancelled:
            # The run can end before or during any step.
            steps = [step for node in block[index : index + 1] for step in node.get("steps", [node])]
            for after in self.losers([step for step in steps if step["op"] != "defer"], state, here, state.trace):
                yield replace(after, error=_CANCELLED)
        if index == len(block):
            yield state
            return
        if context.abandoned:
            for after in self.losers([block[index]], state, here, state.trace):
                yield replace(after, error=_ABANDONED)
        for after in self.node(block[index], state, here):
            yield from self.block(block, after, context, index + 1)

    def node(self, node: Node, state: _State, context: _Context) -> Iterator[_State]:
        match node["op"]:
            case "if":
                side = "then" if node["contains"] in state.trace else "else"
                return self.block(node[side], state, context.enter(side))
            case "patched":
                return self.patched(node, state, context)
            case "loop":
                return self.loop(node, state, context, 0)
            case "try":
                return self.try_catch(node, state, context)
            case "parallel":
                return self.parallel(node["branches"], state, replace(context.enter("branches"), concurrent=True))
            case "completed":
                return self.completed(node, node["steps"], state, context, state.trace)
            case "race" | "select":
                return self.race(node["steps"], state, context)
        return self.step(node, state, context, state.trace)

    def step(self, node: Node, state: _State, context: _Context, trace: str) -> Iterator[_State]:
        """`trace` is the one with which the step started."""
        name = node["name"] + context.scope
        state = replace(state, started=state.started | {name, *effect_names(node, context.scope)})
        match node["op"]:
            case "sleep" | "timer":
                yield state.append(name, "")
            case "defer":
                yield replace(state, deferred=(*state.deferred, (name, trace))).append(name, "")
            case "signal":
                yield from self.signal(node, name, state, trace)
            case "map":
                yield from self.fan_out(node, state, context, trace)
            case _ if node.get("label") == TIMEOUT:
                yield from self.slow_execution(node, name, state, context, trace)
            case _:
                yield from self.interruption(node, state, context, trace)
                yield from self.execution(node, name, state, context, trace)

    def signal(self, node: Node, name: str, state: _State, trace: str) -> Iterator[_State]:
        if node["signal"] == RESUME:
            yield state.append(name, RESUME)
            return
        if "ms" in node:
            yield state.append(name, "timeout")
        values = self.history.signals.get(node["signal"], [])
        for index, value in enumerate(values):
            if value not in state.received and not any(f"={later};" in trace for later in values[index:]):
                yield replace(state, received=state.received | {value}).append(name, value)
        self.reject(state, f"no signal is left for {name}")

    def execution(self, node: Node, name: str, state: _State, context: _Context, trace: str) -> Iterator[_State]:
        if problem := self.wrong_start(name, trace) or self.wrong_repeats(node, name, context):
            self.reject(state, problem)
            return
        effects = self.effects[name]
        # A body that a failed attempt left behind can report later than the one that counts.
        for effect in effects if context.concurrent else effects[-1:]:
            if not effect.label:
                yield state.append(name, effect.value)
            elif effect.label == CHILD:
                yield replace(state, error=_Error(CHILD, endings=("child_failed",)))
            elif sum(bool(each.label) for each in effects) < node.get("attempts", 1):
                self.reject(state, f"{name} did not use all its attempts")
            else:
                ending = "rejected" if "attempts" in node else "attempts_used_up"
                yield replace(state, error=_Error(effect.label, effect.value, (ending,)))

    def interruption(self, node: Node, state: _State, context: _Context, trace: str) -> Iterator[_State]:
        """A step with one attempt fails if its run ends before it is stored."""
        if node.get("attempts") == 1 and (self.history.crashed or (context.concurrent and self.failed_attempts)):
            for after in self.losers([node], state, context, trace):
                yield replace(after, error=_Error(INTERRUPTED, endings=("rejected",)))

    def slow_execution(self, node: Node, name: str, state: _State, context: _Context, trace: str) -> Iterator[_State]:
        """On a busy machine, a short timeout can expire before the body asks, or after the late response."""
        effects = self.effects.get(name, [])
        if effects and (problem := self.wrong_start(name, trace) or self.wrong_repeats(node, name, context)):
            self.reject(state, problem)
            return
        yield replace(state, error=_Error(TIMEOUT, endings=("rejected",)))
        yield from (state.append(name, effect.value) for effect in effects)

    def fan_out(self, node: Node, state: _State, context: _Context, trace: str) -> Iterator[_State]:
        names = effect_names(node, context.scope)
        failed = any(effect.label for name in names for effect in self.effects.get(name, []))
        # A failure cancels the other children, perhaps before they start.
        for name in (name for name in names if not failed or name in self.effects):
            if problem := self.wrong_start(name, trace) or self.wrong_repeats(node, name, context):
                self.reject(state, problem)
                return
        if failed:
            yield replace(state, error=_Error(CHILD, endings=("child_failed",)))
        else:
            pairs = (f"{item}:{self.effects[name][-1].value}," for item, name in zip(node["items"], names, strict=True))
            yield state.append(node["name"] + context.scope, "".join(pairs))

    def patched(self, node: Node, state: _State, context: _Context) -> Iterator[_State]:
        """Only a task that started before the patch can take the old path."""
        for side in ("then", "else") if node.get("deployed") else ("then",):
            yield from self.block(node[side], state, context.enter(side))

    def loop(self, node: Node, state: _State, context: _Context, index: int) -> Iterator[_State]:
        if index == node["times"]:
            yield state
            return
        for after in self.block(node["body"], state, context.iteration(index)):
            yield from self.loop(node, after, context, index + 1)

    def try_catch(self, node: Node, state: _State, context: _Context) -> Iterator[_State]:
        guarded = replace(context.enter("body"), caught=(*context.caught, *node["labels"]))
        for tried in self.block(node["body"], state, guarded):
            handled = iter([tried])
            if (error := tried.error) and error.label in node["labels"]:
                caught = tried.append("caught", f"{error.label}:{error.message}" if error.message else error.label)
                caught = caught if node["rethrow"] else replace(caught, error=None)
                handled = self.cleanup(node["catch"], caught, context.enter("catch"))
            for after in handled:
                yield from self.cleanup(node["finally"], after, context.enter("finally"))

    def cleanup(self, block: Block, state: _State, context: _Context) -> Iterator[_State]:
        """Executes the block, and raises the state's error again. A step in the block makes that error final."""
        if state.error == _CANCELLED:
            yield state
            return
        for after in self.block(block, replace(state, error=None), context):
            error = state.error
            if error and error.label != CHILD and after.started != state.started:
                error = replace(error, endings=("rejected",))
            yield replace(after, error=after.error or error)

    def parallel(self, branches: list[Block], state: _State, context: _Context) -> Iterator[_State]:
        numbered = list(enumerate(branches))
        yield from self.join(numbered, state, context, state.trace)
        for index, branch in numbered:
            siblings = numbered[:index] + numbered[index + 1 :]
            for failed in self.block(branch, state, context.enter(index)):
                if failed.error:
                    for after in self.join(siblings, failed, replace(context, abandoned=True), state.trace):
                        yield replace(after, trace=state.trace, error=failed.error)

    def join(self, branches: list[tuple[int, Block]], state: _State, context: _Context, trace: str) -> Iterator[_State]:
        if not branches:
            yield state
            return
        index, branch = branches[0]
        for after in self.block(branch, replace(state, trace=trace, error=None), context.enter(index)):
            if context.abandoned or not after.error:
                joined = replace(after, trace=state.trace + after.trace.removeprefix(trace))
                yield from self.join(branches[1:], joined, context, trace)

    def first(self, steps: Block, state: _State, context: _Context, trace: str) -> Iterator[tuple[_State, Block]]:
        """Lets any of the steps end, and also yields the others."""
        for step in steps:
            for after in self.step(step, state, replace(context, concurrent=True), trace):
                # The error may have waited in a queue while a later step started, and is then final.
                error = after.error and replace(after.error, endings=(*after.error.endings, "rejected"))
                yield replace(after, error=error), [other for other in steps if other is not step]

    def race(self, steps: Block, state: _State, context: _Context) -> Iterator[_State]:
        context = replace(context, timed=steps[-1]["op"] == "timer")
        for after, others in self.first(steps, state, context, state.trace):
            yield from self.losers(others, after, context, state.trace)

    def completed(self, node: Node, steps: Block, state: _State, context: _Context, trace: str) -> Iterator[_State]:
        if state.error or not steps:
            yield from self.losers(steps, state, context, trace)
            return
        for ended, others in self.first(steps, state, context, trace):
            for after in self.block(node["body"], ended, context.iteration(len(node["steps"]) - len(steps))):
                yield from self.completed(node, others, after, context, trace)

    def losers(self, steps: Block, state: _State, context: _Context, trace: str) -> Iterator[_State]:
        """A step for which nobody waits may run or not, but takes no signal."""
        names = {name for step in steps for name in effect_names(step, context.scope)} & self.effects.keys()
        for name in sorted(names):
            if problem := self.wrong_start(name, trace):
                self.reject(state, problem)
                return
        yield replace(state, started=state.started | names)

    def wrong_start(self, name: str, trace: str) -> str | None:
        if name not in self.effects:
            return f"{name} did not run after {trace!r}"
        if (actual := self.effects[name][0].trace) != trace:
            return f"{name} ran after {actual!r} instead of {trace!r}"
        return None

    def wrong_repeats(self, node: Node, name: str, context: _Context) -> str | None:
        """A step runs again only if it was in flight in an interruption, or if nothing handled its failure."""
        effects = self.effects[name]
        in_flight = len({effect.after_crash for effect in effects}) - 1
        if node["op"] != "run":
            repeats = len(effects) - 1
        else:
            in_flight += self.failed_attempts if context.concurrent else 0
            in_flight += self.history.drained and context.timed
            earlier = [TIMEOUT if node.get("label") == TIMEOUT else effect.label for effect in effects[:-1]]
            limited = sum(bool(label) and ("attempts" in node or label in context.caught) for label in earlier)
            # An attempt can also be interrupted between a failure and the step that handles it.
            allowed = node["attempts"] - 1 if "attempts" in node else self.history.retries + self.history.drained
            repeats = earlier.count("") + max(0, limited - allowed)
        return f"{name} ran {len(effects)} times" if repeats > in_flight else None

    def wrong_ending(self, state: _State) -> str | None:
        ending, output = self.history.ending, self.history.output
        if not state.error:
            if (ending, output) != ("completed", state.trace):
                return f"the task ended as {ending} with {output!r} instead of returning {state.trace!r}"
        elif ending not in state.error.endings or state.error.message not in output:
            return f"the task ended as {ending} with {output!r} instead of {state.error}"
        elif ending == "attempts_used_up" and self.failed_attempts < TASK_ATTEMPTS:
            return "the task used up its attempts without running the failed step again"
        return None

    def wrong_effects(self, state: _State) -> str | None:
        if extra := self.effects.keys() - state.started:
            return f"{sorted(extra)} ran on a path that the handler did not take"
        deferred = dict(state.deferred)
        expected = list(reversed(deferred)) if state.error else []
        if (actual := [name for name in self.effects if name in deferred]) != expected:
            return f"the deferred tasks {actual} ran instead of {expected}"
        for name in actual:
            if problem := self.wrong_start(name, deferred[name]):
                return problem
            if problem := self.wrong_repeats({"op": "defer"}, name, _Context()):
                return problem
        return None

    def wrong_signals(self, state: _State) -> str | None:
        if self.cancelled:
            # A cancellation discards the unread signals.
            return None
        for name, values in self.history.signals.items():
            received = [value for value in values if value in state.received]
            unread = self.history.unread.count(name)
            if received != values[: len(received)] or len(received) + unread != len(values):
                return f"of the signals {values}, the handler received {received}, and {unread} are unread"
        return None
