"""A Celery application. As a script, it checks the results of a worker that runs in the same directory."""

import itertools
import os
from typing import Any
from urllib.parse import urlsplit

from celery import Celery

endpoint = urlsplit(os.environ["AWS_ENDPOINT_URL"])
app = Celery(
    "celery_app",
    broker=f"sqs://{os.environ['AWS_ACCESS_KEY_ID']}:{os.environ['AWS_SECRET_ACCESS_KEY']}@{endpoint.netloc}",
    backend=f"file://{os.getcwd()}",
)
app.conf.update(
    broker_transport_options={"is_secure": endpoint.scheme == "https"},
    task_default_queue="celery-standard",
    task_acks_late=True,
)
positions = itertools.count()


@app.task(bind=True)
def fail_once(task: Any, text: str) -> tuple[str, int]:
    if task.request.retries == 0:
        raise task.retry(countdown=0.1)
    return text, task.request.retries


@app.task
def add(a: int, b: int) -> int:
    return a + b


@app.task(queue="celery-ordered.fifo")
def position() -> int:
    return next(positions)


if __name__ == "__main__":
    text = '<a b="c">&+% é 🐟\r\n'
    assert list(fail_once.delay(text).get()) == [text, 1]
    assert (add.s(1, 2) | add.s(3)).delay().get() == 6
    results = [position.delay() for _ in range(12)]
    order = [result.get() for result in results]
    assert order == list(range(12)), order
    print("passed")
