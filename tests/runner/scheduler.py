"""Runs a graph of jobs in parallel, within limits on slots and locks."""

from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field


@dataclass(eq=False)
class Job:
    name: str
    run: Callable[[], bool]  # returns whether the run continues
    after: list["Job"] = field(default_factory=list)
    slots: int = 0
    locks: frozenset[str] = frozenset()
    priority: float = 0


class CycleError(Exception):
    pass


def run_jobs(jobs: list[Job], slots: int, stop: Callable[[], None]) -> None:
    """If the run ends early, calls `stop`, which must make the running jobs return."""
    waiting = sorted(jobs, key=lambda job: -job.priority)
    running: dict[Future[bool], Job] = {}
    with ThreadPoolExecutor(len(jobs) + 1) as pool:
        try:
            while waiting or running:
                while job := next_job(waiting, list(running.values()), slots):
                    running[pool.submit(job.run)] = job
                    waiting.remove(job)
                if not running:
                    raise CycleError(f"circular dependency among: {', '.join(job.name for job in waiting)}")
                # The timeout lets Python handle a signal that the kernel delivered to another thread.
                for future in wait(running, timeout=1, return_when=FIRST_COMPLETED).done:
                    if not future.result():
                        return
                    del running[future]
        finally:
            if waiting or running:
                stop()


def next_job(waiting: list[Job], running: list[Job], slots: int) -> Job | None:
    """The first waiting job that can start now."""
    unfinished = {*waiting, *running}
    held = {lock for job in running for lock in job.locks}
    free = slots - sum(job.slots for job in running)
    for job in waiting:
        if unfinished.isdisjoint(job.after) and held.isdisjoint(job.locks):
            if job.slots <= free:
                return job
            free = 0  # Reserved: smaller jobs would otherwise delay this one to the end of the run.
    return None
