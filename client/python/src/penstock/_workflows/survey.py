"""A snapshot of a handler's branches: which are running, and which wait for which."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import gc
import sys
import threading
from collections import defaultdict, deque
from collections.abc import Collection, Iterator
from concurrent.futures import Future
from pathlib import Path
from types import FrameType

from penstock._context import Context
from penstock._current import running
from penstock._workflows import branches
from penstock._workflows.branches import Activity, Branch, Stack
from penstock._workflows.exceptions import Suspended
from penstock._workflows.loop_timers import LoopTimer, timers_of


class Survey:
    """Must be created and used inside `gc_pause`."""

    def __init__(self, context: Context, known: Collection[Branch], in_step: Collection[Branch], *, deep: bool) -> None:
        """`known` have called a step. `deep`: also follow the variables of the branches that are in a step."""
        self._context = context
        self._known = known
        self._in_step = in_step
        self.root = context._root
        self.activities: dict[Branch, Activity] = {}
        self.awaiters: dict[Branch, list[Branch]] = defaultdict(list)
        self._holders: dict[Branch, Branch] = {}
        self._stacks: dict[Branch, Stack] = {}
        self.has_queued = False
        """Whether a pool has yet to start one of the branches."""
        reached = self._follow(self.root)
        self.awaited = set(reached)
        """The handler's own branch, and all that it waits for, directly or not."""
        unvisited, others = deque(reached), iter(known)
        while unvisited or (unvisited := deque(self._follow_next(others))):
            branch = unvisited.popleft()
            if (deep or branch is self.root or branch not in in_step) and (stack := self.stack(branch)):
                for held in branches.held_by(stack):
                    if held not in self.activities:
                        self._holders[held] = branch
                        unvisited += self._follow(held)

    def _follow_next(self, candidates: Iterator[Branch]) -> list[Branch]:
        return next(filter(None, map(self._follow, candidates)), [])

    def _follow(self, start: Branch) -> list[Branch]:
        """Inspects a branch and all that it awaits. Returns the new ones."""
        reached, pending = [], [start]
        while pending:
            if (branch := pending.pop()) not in self.activities:
                activity = self.activities[branch] = self._inspect(branch)
                if activity.state == "message" and (senders := branches.reporting_to(self.stack(branch), self._known)):
                    activity.state, activity.awaits, activity.races = "passive", senders, True
                reached.append(branch)
                for child in activity.awaits:
                    self.awaiters[child].append(branch)
                    pending.append(child)
        return reached

    def _inspect(self, branch: Branch) -> Activity:
        if branch in self._in_step:
            return Activity("passive")
        if isinstance(branch, Future):
            state = branch._state
            if branch in self._pool_threads:  # even if it is done, since its callbacks run there
                return branches.of_thread(self.stack(branch))
            self.has_queued |= state == "PENDING"
            return Activity("io" if state == "RUNNING" else "passive")
        if branches.is_done(branch):
            return Activity("passive")
        if isinstance(branch, asyncio.Task):
            return branches.of_task(branch, self.stack(branch), self._known)
        if isinstance(branch, threading.Thread):
            stack = self._thread_stack(branch)
            if branch is not self.root and (future := branches.pool_future(stack)) is not None:
                return Activity("passive", [future])
            return branches.of_thread(stack)
        sources = branches.sources_of(branch)
        return Activity("passive" if sources else "message", sources)

    def stack(self, branch: Branch) -> Stack:
        if isinstance(branch, asyncio.Task):
            return branches.stack_of_task(branch)
        thread = self._thread_of(branch)
        stack = [] if thread is None else self._thread_stack(thread)
        return [] if branch is thread and branch is not self.root and branches.pool_future(stack) else stack

    def _thread_of(self, branch: Branch) -> threading.Thread | None:
        if isinstance(branch, Future):
            return self._pool_threads.get(branch)
        return branch if isinstance(branch, threading.Thread) and not branches.is_done(branch) else None

    @functools.cached_property
    def _pool_threads(self) -> dict[Branch, threading.Thread]:
        return {branches.pool_future(self._thread_stack(each)): each for each in self._workers}

    @functools.cached_property
    def _workers(self) -> list[threading.Thread]:
        threads = threading.enumerate()
        return [each for each in threads if getattr(vars(each).get("_target"), "__module__", "") == branches.POOL]

    @functools.cached_property
    def _frames(self) -> dict[int, FrameType]:
        frames = sys._current_frames()
        frames.pop(threading.get_ident(), None)  # which would be a reference cycle
        return frames

    def _thread_stack(self, thread: threading.Thread) -> Stack:
        if thread not in self._stacks:
            self._stacks[thread] = branches.stack_from(self._frames.get(thread.ident or 0))
        return self._stacks[thread]

    def position(self, branch: Branch) -> list[object]:
        return [(frame.f_code, frame.f_lasti) for frame in self.stack(branch)]

    def has_awaiter(self, branch: Branch) -> bool:
        """Whether any branch waits for this one. The thread that runs it in a pool does not count."""
        return any(isinstance(each, asyncio.Future) or self.stack(each) for each in self.awaiters.get(branch, ()))

    def lineage(self, branch: Branch) -> list[Branch]:
        """The branch, then those that await or hold it, and the handler's own branch last."""
        line = [branch]
        for each in line:
            parents = [*self.awaiters.get(each, ()), self._holders.get(each)]
            line += [parent for parent in dict.fromkeys(parents) if parent is not None and parent not in line]
        return [each for each in line if each is not self.root] + [self.root]

    def in_state(self, *states: str) -> set[Branch]:
        return {branch for branch, activity in self.activities.items() if activity.state in states}

    def busy(self) -> set[Branch]:
        """The branches that continue without any step."""
        return {each for each in self.in_state("running", "io", "native") if not self.activities[each].awaits}

    def thread_states(self) -> dict[Branch, object]:
        """Differs between two surveys if a thread has advanced."""
        return {
            branch: (activity, self.position(branch))
            for branch, activity in self.activities.items()
            if branch not in self._in_step and self._thread_of(branch) is not None
        }

    def kernel_states(self, *, idle_workers: bool) -> list[object]:
        """The same for threads whose frames are inconclusive. An idle worker may be about to start a queued branch."""
        threads = [self._thread_of(branch) for branch, each in self.activities.items() if each.state == "native"]
        if idle_workers and self.has_queued:
            threads += [each for each in self._workers if branches.pool_future(self._thread_stack(each)) is None]
        return [_kernel_state(thread) for thread in threads if thread is not None]

    def native_timeouts(self) -> list[float]:
        """At most how many seconds each timeout around a wait has left."""
        waiting = (each for branch, each in self.activities.items() if each.awaits or branch in self.awaited)
        found = [each.timeout for each in waiting if each.timeout is not None]
        return found + [timer.seconds_left for timer in self.loop_timers if timer.is_timeout]

    @functools.cached_property
    def loop_timers(self) -> list[LoopTimer]:
        loops = {each.get_loop() for each in self.awaited if isinstance(each, asyncio.Task)}
        return [timer for loop in loops for timer in timers_of(self._context, loop)]

    def is_alone(self) -> bool:
        """Whether no other task or thread can be working for the handler, even without a reference from it."""
        if len(self.activities) > 1:
            return False
        if isinstance(self.root, asyncio.Task):
            parts = gc.get_referents(*asyncio.all_tasks(self.root.get_loop()) - {self.root})
            return not any(type(each) is contextvars.Context and each.get(running) is self._context for each in parts)
        others = set(threading.enumerate()) - {self.root, threading.main_thread()}
        stacks = (self._thread_stack(each) for each in others if not each.name.startswith("penstock"))
        return not any(branches.is_application(frame) for stack in stacks for frame in stack)

    def interrupt(self, branch: Branch) -> None:
        """Unwinds a branch that waits for a message from a suspended one."""
        if isinstance(branch, asyncio.Task):
            branch.get_loop().call_soon_threadsafe(branch.cancel)
        elif (thread := self._thread_of(branch)) is not None and (stack := self.stack(branch)):
            import ctypes

            variables = stack[-1].f_locals
            with (condition := variables["self"]):
                if variables["waiter"] in condition._waiters:
                    raise_in_thread = ctypes.pythonapi.PyThreadState_SetAsyncExc
                    raise_in_thread(ctypes.c_ulong(thread.ident or 0), ctypes.py_object(Suspended))
                    condition._waiters.remove(variables["waiter"])
                    variables["waiter"].release()


def _kernel_state(thread: threading.Thread) -> object:
    """The context switches of a sleeping thread, a unique value for a runnable one, or None without /proc."""
    with contextlib.suppress(OSError):
        status = Path(f"/proc/self/task/{thread.native_id}/status").read_bytes()
        return [line for line in status.splitlines() if b"ctxt" in line] if b"State:\tS" in status else object()
    return None
