"""Deletion by tag, quotas, reloads of the access file, and scheduled backups."""

import time
import urllib.error

from penstock import errors

import handlers
from harness.broker import bearer, path_of
from harness.scrape import Scrape
from harness.waiting import LIMIT, until
from local_cluster import HTTP, WEB
from soak_cluster import QUOTA_BYTES
from workloads.round import Round, reversals


def deletion(this: Round) -> None:
    def exists(task: str) -> bool:
        try:
            this.client.get(task)
        except errors.NotFound:
            return False
        return True

    kept = this.enqueue(handlers.reverse, reversals(this.words(2)), tags=[f"{this.key}-kept"])
    # Only the deletion frees these tasks within the run.
    erased = this.enqueue(handlers.reverse, reversals(this.words(5, 8192)), tags=[this.key], result_retention=86_400)
    this.collect(*erased)
    erased.append(this.client.enqueue("deletion", "reverse", tags=[this.key], delay=86_400))
    job = this.retry(
        lambda: this.client.bulk.start("delete", "deletion", tag=this.key, states=["scheduled", "completed"])
    )
    this.expect(this.key, ["done", []])
    this.observe(this.key, [this.client.bulk.wait(job.job_id, LIMIT).state, list(filter(exists, erased))])
    this.collect(*kept)


def quotas(this: Round) -> None:
    # The second batch has to wait for the rate. The tasks of an hour exceed the bytes, unless expiry frees them.
    batches = [this.enqueue(handlers.reverse, reversals(this.words(count, 1024))) for count in (6, 1)]
    this.collect(*batches[0], *batches[1])
    this.expect(this.key, "quota.stored_bytes")
    try:
        this.observe(this.key, this.client.enqueue("quotas", "oversized", bytes(QUOTA_BYTES + 1)))
    except errors.ResourceExhausted as error:
        this.observe(this.key, error.limit)


def reloads(this: Round) -> None:
    def accepts(token: str) -> bool:
        try:
            this.post(WEB, path_of("ListQueues"), bearer(token), {})
        except PermissionError:
            return False
        return True

    this.cluster.write_access(this.key)
    this.expect(this.key, True)
    old = f"{this.workload}-{this.number - 1}"
    this.observe(
        this.key, until("only the new token works", lambda: accepts(this.key) and not accepts(old), interval=1)
    )


def backups(this: Round) -> None:
    """Waits for a backup that is at most 90 seconds older than the round."""
    oldest = time.monotonic() - 90

    def is_fresh() -> bool:
        try:
            metrics = Scrape(this.cluster.address(this.random.choice(this.cluster.brokers), HTTP))
        except urllib.error.URLError as error:
            raise ConnectionError(error) from error
        return any(time.monotonic() - age > oldest for age in metrics.values("backup_age_seconds"))

    this.expect(this.key, True)
    this.observe(this.key, until("there is a recent backup", lambda: this.retry(is_fresh), interval=2))
