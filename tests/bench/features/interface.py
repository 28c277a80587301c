"""What a feature can ask of an interface. Requests are proto3 JSON of penstock.v1, with snake_case names and bytes."""

import base64
import functools
import json
import re
from collections.abc import Generator, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

type Json = dict[str, Any]

ANY = object()
_ENUM = re.compile(r"(?:(?:TASK|STEP|BULK_JOB)_STATE|BULK_ACTION|UNIQUE_CONFLICT|THROTTLE_PER|CACHE_STATUS)_([A-Z_]+)")


class Absent(Exception):
    """The product does not have the feature in this interface."""


class Failure(Exception):
    """An operation failed, or its result is wrong."""


@dataclass(frozen=True)
class Handler:
    """What a worker does with a task of type `work`. Tasks of type `child` just complete.

    `orders` and `steps` are those of the drivers in tests/languages, and a task counts at its `run` step named `last`.
    With `retry`, only the first attempt fails.
    """

    orders: Sequence[Json] = ()
    steps: Sequence[Json] = ()
    outcome: Literal["done", "retry", "fail", "reject", "snooze"] = "done"
    result: bytes = b""
    slots: int = 1
    batch: bool = False
    release: str = ""
    labels: dict[str, str] = field(default_factory=dict)


class Interface:
    """An adapter overrides what its interface offers."""

    usual_calls = 30

    def __init__(self) -> None:
        self.used: set[str] = set()  # The methods, actions or commands that it has called.

    def call(self, method: str, /, **request: Any) -> Any:
        raise Absent(f"no equivalent of {method}")

    def follow(self, method: str, /, **request: Any) -> Generator[Any]:
        """Yields the messages of a server stream."""
        raise Absent(f"no equivalent of {method}")

    def enqueue(self, task: Json) -> Any:
        """Each of the task's `files` has a `name` and its `data`."""
        return self.call("Enqueue", task=task)

    def enqueue_all(self, tasks: list[Json]) -> Any:
        raise Absent("no import of any number of tasks")

    def spool(self, tasks: list[Json]) -> None:
        """Stores the tasks in a spool while no broker responds, and then delivers them."""
        raise Absent("no spool")

    def work(self, queue: str, count: int, handler: Handler) -> None:
        """Runs a worker until `count` tasks have reached the handler's last outcome."""
        raise Absent("no worker")

    def bulk(self, spec: Json, task_ids: Sequence[str] = ()) -> Any:
        """Returns the finished job."""
        raise Absent("no bulk jobs")

    def result(self, task_id: str) -> bytes:
        raise Absent("no results")

    def download(self, task_id: str, name: str) -> bytes:
        raise Absent("no downloads")

    def client_cpu(self) -> float | None:
        """The CPU seconds of the client's processes so far, or None if the benchmark itself is the client."""
        return None

    def close(self) -> None:
        pass


def encode(value: Any) -> str:
    return json.dumps(value, default=lambda data: base64.b64encode(data).decode())


def short(value: Any) -> Any:
    """Removes the prefix of an enum value, as the drivers and the CLI do."""
    return match[1].lower() if isinstance(value, str) and (match := _ENUM.fullmatch(value)) else value


@functools.cache
def snake_case(name: str) -> str:
    return re.sub("(?<=.)(?=[A-Z])", "_", name).lower()


def find(response: Any, name: str) -> list[Any]:
    """Returns the values of a field at any depth, because interfaces wrap and spell the same fields differently."""

    def visit(value: Any) -> Iterator[Any]:
        if isinstance(value, list):
            for item in value:
                yield from visit(item)
        elif isinstance(value, dict):
            for key, item in value.items():
                if snake_case(key) != name:
                    yield from visit(item)
                elif item:
                    yield from map(short, item if isinstance(item, list) else [item])

    return list(visit(response))


def expect(response: Any, **fields: Any) -> None:
    """Each field must occur with its value. ANY matches all values but the default, and None only the default."""
    for name, wanted in fields.items():
        found = [str(value) for value in find(response, name) if value != "0"]
        matches = bool(found) if wanted is ANY else not found if wanted is None else str(wanted) in found
        require(matches, f"unexpected {name} in {str(response)[:300]}")


def require(condition: bool, problem: str) -> None:
    if not condition:
        raise Failure(problem)


def only(names: Json, supported: set[str]) -> None:
    if missing := names.keys() - supported:
        raise Absent(f"no {', '.join(sorted(missing))}")
