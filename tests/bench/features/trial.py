"""One run of a feature through one interface at one size, and the list of features."""

import itertools
import random
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from harness.waiting import WaitTimeout, until
from interface import Absent, Failure, Handler, Interface, Json, expect, find
from neighbors import Neighbors, fill, task
from server import Server, Usage
from via_http import Http, Rejected

_numbers = itertools.count()


@dataclass(frozen=True)
class Feature:
    """A feature that `scans` returns, searches or copies its neighbors, so that its cost may grow with them.

    One that runs `once` is an operation on the whole store. It has neither a warm-up nor a size of its own.
    """

    name: str
    run: Callable[[Trial], None]
    scans: bool
    once: bool


FEATURES: dict[str, Feature] = {}


def add(name: str, run: Callable[[Trial], None], scans: bool = False, once: bool = False) -> None:
    assert name not in FEATURES, name
    FEATURES[name] = Feature(name, run, scans, once)


def feature(name: str, scans: bool = False, once: bool = False) -> Callable[[Callable[[Trial], None]], None]:
    return lambda run: add(name, run, scans, once)


class Site:
    """A broker with neighbors. `admin` prepares and checks, and is not timed."""

    def __init__(self, server: Server, neighbors: Neighbors) -> None:
        self.server, self.neighbors = server, neighbors
        self.admin = Http(server)
        self._unused = {
            queue: random.Random(0).sample(ids, len(ids))
            for queue, ids in (("backlog", neighbors.backlog[:-1]), ("history", neighbors.history))
        }

    def pick(self, queue: str, count: int) -> list[str]:
        """Returns tasks from all over a neighboring queue, which no other trial gets."""
        if count > len(self._unused[queue]):
            raise Failure(f"the tasks of {queue} are used up; use fewer rounds or a larger scale")
        return [self._unused[queue].pop() for _ in range(count)]

    def close(self) -> None:
        self.admin.close()


class Trial:
    """`calls` is how often to make a call, `reads` the same for a long read, and `items` the tasks in one call."""

    def __init__(
        self, site: Site, via: Interface, size: float, settles: bool = True, whole_store: bool = False
    ) -> None:
        self.site, self.admin, self.via = site, site.admin, via
        self.calls = max(1, round(via.usual_calls * size))
        self.reads = max(1, self.calls // 6)
        self.items = max(2, round(100 * size))
        self.usage: Usage | None = None
        self._settles, self._whole_store = settles, whole_store
        self._cleanups: list[tuple[str, Json]] = []

    def only[T: Interface](self, kind: type[T]) -> T:
        if type(self.via) is not kind:
            raise Absent(f"only through {kind.__name__.lower()}")
        return self.via

    @contextmanager
    def timed(self, operations: int) -> Iterator[None]:
        server = self.site.server
        if self._settles:
            server.settle()
        start = server.usage(self.via.client_cpu(), self._whole_store)
        yield
        if self._settles:
            server.settle()
        self.usage = server.usage(self.via.client_cpu(), self._whole_store).since(start, operations)

    def each(self, method: str, requests: Sequence[Json], /, **expected: Any) -> None:
        """Times one call for each request, and checks the responses."""
        with self.timed(len(requests)):
            responses = [self.via.call(method, **request) for request in requests]
        for response in responses:
            expect(response, **expected)

    def name(self, kind: str = "Queue", form: str = "{}") -> str:
        """Returns a new name. The resource that has it is deleted after the trial."""
        name = form.format(f"own-{next(_numbers)}")
        self.defer(f"Delete{kind}", name=name, **({"force": True} if kind == "Queue" else {}))
        return name

    def defer(self, method: str, /, **request: Any) -> None:
        self._cleanups.append((method, request))

    def queue(self, form: str = "{}", **settings: Any) -> str:
        name = self.name(form=form)
        self.admin.call("CreateQueue", queue={"name": name, "settings": settings})
        return name

    def fill(self, queue: str, count: int, handler: Handler | None = None, **options: Any) -> list[str]:
        """Enqueues tasks, and runs them if there is a handler."""
        ids = fill(self.admin, (task(queue, **options) for _ in range(count)))
        if handler:
            self.admin.work(queue, count, handler)
        return ids

    def stats(self, queue: str, **expected: int) -> None:
        """Waits for the counters of a queue to have these values."""
        actual: Json = {}

        def match() -> bool:
            actual.update(stats=self.admin.call("GetQueue", name=queue)["queue"].get("stats"))
            return all(sum(map(int, find(actual, name))) == value for name, value in expected.items())

        try:
            until(match, seconds=20, interval=0.01)
        except WaitTimeout:
            raise Failure(f"expected {expected}, but {queue} has {actual}") from None

    def exists(self, method: str, /, **request: Any) -> bool:
        try:
            self.admin.call(method, **request)
        except Rejected as error:
            if error.status != 404:
                raise
            return False
        return True

    def close(self) -> None:
        for method, request in reversed(self._cleanups):
            self.exists(method, **request)
