"""Celery tasks with countdowns, and remote control."""

import time

from celery_app import app, double
from harness.waiting import LIMIT, until
from workloads.round import Round


def celery(this: Round) -> None:
    keys = []
    for countdown in (0, 0, 5):
        number = this.random.randrange(10**9)
        # The broker stores times in milliseconds.
        keys.append(double.apply_async((number, time.time() + countdown - 0.001), countdown=countdown).id)
        this.expect(keys[-1], ["completed", str(number + number)])
    for key in keys:
        task = this.client.wait_task_by_key("celery", key, LIMIT)
        this.observe(key, [task.state, task.result.decode()])


def control(this: Round) -> None:
    result = double.apply_async((0, 0), countdown=86_400)
    result.revoke()
    this.expect(result.id, ["cancelled", [{"celery@soak": {"ok": "pong"}}]])
    # A failover may lose broadcast messages.
    replies = until("the worker replies", lambda: app.control.ping(["celery@soak"], timeout=5))
    this.observe(result.id, [this.client.wait_task_by_key("celery", result.id, LIMIT).state, replies])
