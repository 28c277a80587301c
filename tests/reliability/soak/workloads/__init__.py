"""The mix of workloads."""

from collections.abc import Callable
from dataclasses import dataclass

from workloads import celery_tasks, consumers, operations, producers, streams, tasks, workflows
from workloads.round import Round


@dataclass(frozen=True)
class Workload:
    run: Callable[[Round], None]
    interval: float  # Seconds between the starts of rounds.
    threads: int = 1  # How many rounds can overlap.

    @property
    def name(self) -> str:
        return self.run.__name__


WORKLOADS = [
    Workload(tasks.plain, 4, threads=2),
    Workload(tasks.retries, 10),
    Workload(tasks.keys, 6),
    Workload(tasks.cache, 10),
    Workload(tasks.backlog, 10),
    Workload(workflows.durable, 8, threads=2),
    Workload(workflows.graphs, 10),
    Workload(streams.streams, 3, threads=3),
    Workload(streams.programs, 10),
    Workload(celery_tasks.celery, 6, threads=2),
    Workload(celery_tasks.control, 20),
    Workload(consumers.pull, 8),
    Workload(consumers.events, 10),
    Workload(consumers.sqs, 8),
    Workload(producers.spool, 8),
    Workload(producers.outbox, 8),
    Workload(operations.deletion, 20),
    Workload(operations.quotas, 15),
    Workload(operations.reloads, 20),
    Workload(operations.backups, 20),
]
