"""Records what the asyncio tasks of a handler wait for: each other, timers, locks and queues, or I/O."""

from __future__ import annotations

import asyncio
import functools
import itertools
import zlib
from collections.abc import Callable, Collection, Generator, Iterable, Mapping
from dataclasses import dataclass, field
from types import FunctionType, MethodType
from typing import Any, Literal

AnyTask = asyncio.Task[Any]
TimerKind = Literal["sleep", "wait", "scope"]
"""wait: the timeout of `wait` or `as_completed`. scope: a timeout that cancels the code inside it."""


@dataclass(eq=False, slots=True)
class Timer:
    kind: TimerKind
    task: AnyTask
    delay: float
    serial: int
    callback: Callable[..., object]
    arguments: tuple[Any, ...]
    handle: asyncio.Handle = field(init=False)
    is_due: bool = False
    has_fired: bool = False

    @property
    def is_pending(self) -> bool:
        return not self.has_fired and not self.handle.cancelled()

    @property
    def can_fire(self) -> bool:
        """A cancel scope of AnyIO ignores a call before its deadline."""
        return self.is_due or not self.callback.__module__.startswith("anyio")

    def fire(self) -> None:
        self.has_fired = True
        self.callback(*self.arguments)


@dataclass(eq=False, slots=True)
class _Group:
    """The unfinished tasks that share a done callback, like those of one `gather`, `wait` or `TaskGroup`."""

    owner: Branch
    callback: Any
    serial: int
    is_combinator: bool
    members: dict[AnyTask, None] = field(default_factory=dict)
    is_decided: bool = False
    """The owner has received a member's outcome, and may have stopped waiting for the others."""

    @property
    def has_body(self) -> bool:
        """Whether the owner may run other code meanwhile, as in a `TaskGroup` block or an `as_completed` loop."""
        if isinstance(holder := getattr(self.callback, "__self__", None), asyncio.TaskGroup):
            return not getattr(holder, "_exiting", True)
        return getattr(self.callback, "__qualname__", "").startswith(("as_completed.", "_AsCompletedIterator."))

    def leave(self, task: AnyTask) -> None:
        self.members.pop(task, None)
        if not self.members and self.owner.groups.get(self.callback) is self:
            del self.owner.groups[self.callback]
            self.callback = None  # it may refer to the members


@dataclass(eq=False, slots=True)
class Branch:
    """What one task waits for."""

    joins: AnyTask | None = None
    groups: dict[object, _Group] = field(default_factory=dict)
    timers: list[Timer] = field(default_factory=list)
    executor_call: asyncio.Future[Any] | None = None
    primitive: asyncio.Future[Any] | None = None
    """Its latest wait for one of asyncio's locks, semaphores, events, conditions and queues."""
    primitive_time: float = 0

    def pending_timers(self) -> list[Timer]:
        return [timer for timer in self.timers if timer.is_pending]

    def awaited_groups(self) -> list[_Group]:
        """A decided group counts until the task starts a newer one, because `as_completed` shows no end."""
        groups = [group for group in self.groups.values() if group.members]
        return groups if not groups or groups[-1].is_decided else [each for each in groups if not each.is_decided]


class Task(asyncio.Task[Any]):
    """A task that a handler has created outside its steps."""

    def __init__(self, branches: Branches, coroutine: Any, **options: Any) -> None:
        self._branches = branches
        self._hash = next(branches.hashes)
        self._creator = asyncio.current_task(options["loop"]) or branches.root
        self._memberships: list[_Group] = []
        self._was_dropped = False
        self.reader: AnyTask | None = None
        """The task that has retrieved its outcome."""
        branches.live[self] = Branch()
        try:
            super().__init__(coroutine, **options)
        except BaseException:
            del branches.live[self]
            raise
        super().add_done_callback(Task._on_done)

    def __hash__(self) -> int:
        """The same in every run, and so is the order of the sets that `asyncio.wait` returns."""
        return self._hash

    def __await__(self) -> Generator[Any, None, Any]:
        waiter = self._branches.current() or Branch()
        waiter.joins = self
        try:
            return (yield from super().__await__())
        finally:
            waiter.joins = None
            if self.done():
                self._on_read()

    def add_done_callback(self, callback: Callable[[Any], object], /, *, context: Any = None) -> None:
        super().add_done_callback(callback, context=context)
        if isinstance(callback, FunctionType | MethodType | functools.partial) and (owner := self._branches.current()):
            if (group := owner.groups.get(callback)) is None:
                if owner.groups:  # the members of the newest may all have been done from the start
                    next(reversed(owner.groups.values())).leave(self._branches.root)
                is_combinator = getattr(callback, "func", callback).__module__ == asyncio.gather.__module__
                group = owner.groups[callback] = _Group(owner, callback, next(self._branches.serials), is_combinator)
            self._memberships.append(group)
            if not self.done():
                group.members[self] = None

    def remove_done_callback(self, callback: Callable[[Any], object], /) -> int:
        for group in [each for each in self._memberships if each.callback == callback]:
            self._was_dropped = True
            self._memberships.remove(group)
            group.leave(self)
        return super().remove_done_callback(callback)

    def result(self) -> Any:
        if self.done():
            self._on_read()
        return super().result()

    def exception(self) -> BaseException | None:
        if (error := super().exception()) is not None:
            self._on_read(decisive=True)
        return error

    @property
    def has_failed(self) -> bool:
        return self.done() and not self.cancelled() and super().exception() is not None

    @property
    def may_have_lost(self) -> bool:
        return self._was_dropped or any(group.is_decided for group in self._memberships)

    def _on_read(self, *, decisive: bool = False) -> None:
        """A callback, such as that of `gather`, reads on behalf of the creator."""
        reader = asyncio.current_task(self.get_loop())
        self.reader = reader or self.reader or self._creator
        for group in self._memberships if reader is not None or decisive else ():
            group.is_decided |= not isinstance(getattr(group.callback, "__self__", None), asyncio.TaskGroup)

    def _on_done(self) -> None:
        self._branches.live.pop(self, None)
        for group in self._memberships:
            group.leave(self)


@dataclass(slots=True)
class Survey:
    """What the tasks of a handler are doing while all are blocked."""

    awaited: set[AnyTask] = field(default_factory=set)
    """The handler's own task, and all that it waits for, directly or not."""
    lost: set[AnyTask] = field(default_factory=set)
    """The handler has stopped awaiting them, as after a race, or has cancelled them."""
    timed: set[AnyTask] = field(default_factory=set)
    """A native timeout is around them."""
    busy: set[AnyTask] = field(default_factory=set)
    """They wait for a timer, a thread or I/O."""
    opaque: set[AnyTask] = field(default_factory=set)
    """They wait for a lock, a queue or an event, which any task may release."""
    unsure: set[AnyTask] = field(default_factory=set)
    """They wait for a group of tasks, or else like `opaque`, as in the body of a `TaskGroup`."""
    rivals: list[Timer] = field(default_factory=list)
    """The pending timers of the awaited tasks, in the order of their creation."""
    primitive_time: float = 0
    """When an awaited task last began to wait for a lock, a queue or an event."""


class Branches:
    """The tasks of one run. Only their loop changes it."""

    def __init__(self, root: AnyTask, task_id: str) -> None:
        self.root = root
        self.live: dict[AnyTask, Branch] = {root: Branch()}
        self.is_complete = True
        """False if the application's factory has created a task."""
        self.serials = itertools.count()
        # The high bits keep the tasks of different handlers apart in asyncio's own set.
        self.hashes = itertools.count(zlib.crc32(task_id.encode()) << 24)

    def current(self) -> Branch | None:
        task = asyncio.current_task(self.root.get_loop())
        return None if task is None else self.live.get(task)

    @property
    def is_sequential(self) -> bool:
        """Whether nothing but a step's outcome can move a handler that is in a step."""
        return len(self.live) == 1 and self.is_complete and not self.live[self.root].pending_timers()

    def survey(self, in_step: Collection[object]) -> Survey:
        survey = Survey()
        live = {task: branch for task, branch in self.live.copy().items() if not task.done()}
        knows_all = self.is_complete and all(task in live for task in in_step)
        awaits = {task: _inspect(task, branch, task in in_step, knows_all, survey) for task, branch in live.items()}
        survey.awaited = _closure([self.root], awaits)
        survey.timed = _closure(survey.timed, awaits)
        for branch in filter(None, map(live.get, survey.awaited)):
            survey.rivals += branch.pending_timers()
            survey.primitive_time = max(survey.primitive_time, branch.primitive_time)
        survey.rivals.sort(key=lambda timer: timer.serial)
        background = (
            task
            for task in awaits.keys() - itertools.chain.from_iterable(awaits.values())
            if isinstance(task, Task) and not task.may_have_lost and not task.cancelling()
        )
        survey.lost = awaits.keys() - survey.awaited - _closure(background, awaits)
        return survey


def _inspect(task: AnyTask, branch: Branch, is_in_step: bool, knows_all: bool, survey: Survey) -> list[AnyTask]:
    """Adds the task to the survey's sets, and returns those that it awaits."""
    timers = branch.pending_timers()
    if is_in_step or branch.joins is not None:
        if any(timer.kind == "scope" for timer in timers):
            survey.timed.add(task)
            survey.busy.add(task)
        return [] if branch.joins is None else [branch.joins]
    if any(timer.kind == "sleep" for timer in timers) or (branch.executor_call and not branch.executor_call.done()):
        survey.busy.add(task)
        return []
    groups = branch.awaited_groups()
    fresh = [group for group in groups if group.is_combinator and not group.is_decided]
    if timers:
        survey.busy.add(task)
        # A timeout that is newer than another kind of group may be that of I/O between its outcomes.
        for group in fresh + [each for each in groups if timers[0].serial < each.serial]:
            survey.timed.update(group.members)
    elif knows_all and _awaits_plain_future(task, branch) and all(group.has_body for group in groups):
        survey.busy.add(task)
        return []
    elif not fresh:
        (survey.unsure if groups else survey.opaque).add(task)
    return [member for group in groups for member in group.members]


def _awaits_plain_future(task: AnyTask, branch: Branch) -> bool:
    future = getattr(task, "_fut_waiter", None)  # asyncio has no public name for it
    return type(future) is asyncio.Future and future is not branch.primitive


def _closure(start: Iterable[AnyTask], awaits: Mapping[AnyTask, list[AnyTask]]) -> set[AnyTask]:
    reached, pending = set[AnyTask](), list(start)
    while pending:
        if (task := pending.pop()) not in reached:
            reached.add(task)
            pending += awaits.get(task, ())
    return reached
