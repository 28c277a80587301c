"""What one round of a workload works with."""

import contextlib
import http.client
import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from random import Random
from typing import Any, TypeVar

import penstock

from harness.waiting import LIMIT, until
from ledger import Ledger
from soak_cluster import SoakCluster

T = TypeVar("T")


@dataclass
class Round:
    workload: str
    number: int
    random: Random
    client: penstock.Client
    cluster: SoakCluster
    ledger: Ledger

    @property
    def key(self) -> str:
        return f"{self.workload}-{self.number}"

    def words(self, count: int, length: int = 16) -> list[str]:
        return [self.random.randbytes(length // 2).hex() for _ in range(count)]

    def expect(self, key: str, value: Any) -> None:
        self.ledger.expect(self.workload, str(key), value)

    def observe(self, key: str, value: Any) -> None:
        self.ledger.observe(self.workload, str(key), value)

    def enqueue(self, handler: penstock.Task, results: Mapping[str, Any], **options: Any) -> list[str]:
        """Enqueues a task for each argument in `results`, in the workload's queue."""
        definition = handler.options(queue=self.workload, **options)
        tasks = self.client.enqueue_many(definition.with_args(argument) for argument in results)
        for task, result in zip(tasks, results.values(), strict=True):
            self.expect(task, result)
        return tasks

    def collect(self, *tasks: str) -> None:
        for task in tasks:
            self.observe(task, self.client.wait(task, LIMIT))

    def retry(self, call: Callable[[], T]) -> T:
        """Retries during an outage. Only for calls that no library retries."""

        def attempt() -> tuple[T] | None:
            try:
                return (call(),)
            except (ConnectionError, http.client.IncompleteRead) as error:
                self.ledger.note(f"retry {self.key} {error!r}")
                return None

        return until("the cluster responds", attempt, interval=0.5)[0]

    @contextlib.contextmanager
    def request(
        self, offset: int, path: str, headers: Mapping[str, str], body: Any = None
    ) -> Iterator[http.client.HTTPResponse]:
        """Sends an HTTP request to a random broker."""
        address = self.random.choice(self.cluster.proxied(offset))
        with contextlib.closing(http.client.HTTPConnection(address, timeout=LIMIT)) as connection:
            verb, content = ("GET", None) if body is None else ("POST", json.dumps(body))
            connection.request(verb, path, content, headers)
            with connection.getresponse() as response:
                if response.status != 200:
                    error = {401: PermissionError, 503: ConnectionError}.get(response.status, AssertionError)
                    raise error(f"{address}{path}: HTTP {response.status} {response.read().decode()}")
                yield response

    def post(self, offset: int, path: str, headers: Mapping[str, str], body: Any) -> Any:
        def attempt() -> Any:
            with self.request(offset, path, {"Content-Type": "application/json", **headers}, body) as response:
                return json.load(response)

        return self.retry(attempt)


def reversals(words: list[str]) -> dict[str, str]:
    return {word: "".join(reversed(word)) for word in words}
