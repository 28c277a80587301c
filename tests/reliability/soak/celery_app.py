"""The application that the Celery workers run."""

import time

import penstock.celery  # noqa: F401

from celery import Celery

app = Celery("soak")
app.conf.update(task_acks_late=True, broker_transport_options={"lease_seconds": 20, "publish_timeout": 120})


@app.task
def double(number: int, not_before: float) -> int:
    assert time.time() >= not_before, "the task ran before its countdown ended"
    time.sleep(0.5)
    return 2 * number
