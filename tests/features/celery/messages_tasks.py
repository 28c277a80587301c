"""Tasks for messages_test.py."""

from celery.exceptions import Reject

import shop
from celery import shared_task


@shared_task
def measure(data, name="measured"):
    shop.record(name)
    return len(data) if isinstance(data, str) else sum(map(len, data))


@shared_task(bind=True)
def measure_after_retry(self, data):
    if not self.request.retries:
        raise self.retry(countdown=0.1)
    return len(data)


@shared_task
def measure_if(data, name):
    shop.require(name)
    return len(data)


@shared_task
def hold_with(data, name):
    shop.hold(name)


@shared_task
def reject():
    raise Reject("out of stock", requeue=False)
