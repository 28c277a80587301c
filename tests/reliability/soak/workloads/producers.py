"""The spool and the outbox, which accept tasks while the cluster is down and must enqueue each exactly once."""

import contextlib
import sqlite3
import time

import handlers
from harness.waiting import LIMIT, until
from workloads.round import Round, reversals


def set_up(this: Round) -> None:
    for queue in ("spool", "outbox"):
        this.client.queues.upsert(queue)


def spool(this: Round) -> None:
    words = this.words(4)
    for word in words:
        call = handlers.reverse.options(queue="spool", tags=[this.key]).with_args(word)
        if this.client.enqueue_or_spool(call) is None:
            this.ledger.note(f"spooled {this.key} {word}")
        time.sleep(1)  # Spreads the calls, so that some fall into each outage.
    _collect(this, words)


def outbox(this: Round) -> None:
    words = this.words(4)
    definition = handlers.reverse.options(queue="outbox", tags=[this.key])
    with contextlib.closing(sqlite3.connect(this.cluster.folder / "outbox.db", timeout=LIMIT)) as database:
        for texts, end_transaction in ((["rolled back"], database.rollback), (words, database.commit)):
            database.execute("BEGIN IMMEDIATE")
            for text in texts:
                definition.enqueue_in(database, text)
            end_transaction()
    _collect(this, words)


def _collect(this: Round, words: list[str]) -> None:
    def tasks() -> set[str]:
        return {task.id for task in this.client.list(this.workload, tag=this.key, states=["completed"])}

    this.expect(this.key, sorted(reversals(words).values()))
    until("the tasks are completed", lambda: len(tasks()) >= len(words), interval=1)
    this.observe(this.key, sorted(this.client.wait(task, LIMIT) for task in tasks()))
