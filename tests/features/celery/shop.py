"""An ordinary Celery application. Its tasks record their runs in the working directory."""

import json
import os
import signal
import time
from pathlib import Path

import penstock.celery  # noqa: F401
from celery.backends.filesystem import FilesystemBackend
from celery.exceptions import Reject
from celery.worker import state as worker_state
from celery.worker.request import Request
from kombu import Exchange, Queue
from kombu.common import Broadcast

from celery import Celery, shared_task, signals


class Files(FilesystemBackend):
    """Celery's own backend lets a reader see half of a result."""

    def set(self, key, value):
        draft = os.urandom(8).hex().encode()
        super().set(draft, value)
        os.replace(self._filename(draft), self._filename(key))


def create_app(config):
    app = Celery("shop")
    app.conf.update(config)
    if config.get("with_exchanges"):
        orders = Queue("orders", Exchange("shop", "topic"), "order.#")
        app.conf.task_queues = [Queue("celery"), orders, Broadcast("everyone")]
    return app


app = create_app(json.loads(os.environ.get("SHOP_CONFIG", '{"broker_url": "memory://"}')))


@shared_task
def add(a, b):
    return a + b


@shared_task
def total(numbers):
    return sum(numbers)


@shared_task
def record(name):
    with open("runs", "a") as file:
        file.write(f"{name}\n")


@shared_task
def hold(name, busy=False):
    """Runs until the test creates a file with this name. If `busy`, it never yields to other greenlets."""
    record(name)
    while not Path(name).exists():
        if not busy:
            time.sleep(0.02)
    return name


@shared_task(acks_late=True)
def hold_late(name, busy=False):
    return hold(name, busy)


@shared_task(acks_late=True)
def record_late(name):
    record(name)


@shared_task
def require(name):
    if not Path(name).exists():
        raise LookupError(f"{name} is out of stock")


@shared_task(bind=True)
def retry_once(self):
    if not self.request.retries:
        raise self.retry(countdown=0.1)
    return "retried"


@shared_task(bind=True)
def hold_then_retry(self, name):
    hold(name)
    raise self.retry(countdown=86_400)


@shared_task(bind=True)
def replace_with_hold(self, name):
    return self.replace(hold.s(name) | add.s("!").set(reply_to=self.request.reply_to))


@shared_task
def repeat(text, count):
    return text * count


@shared_task(bind=True, acks_late=True)
def requeue_once(self):
    if not self.request.delivery_info["redelivered"]:
        raise Reject(requeue=True)
    return "redelivered"


@shared_task(bind=True)
def header(self, name):
    return self.request.get(name)


def acknowledging_strategy(task, app, consumer):
    """Like the strategy of celery-batches, it announces its requests but does not execute them."""

    def handle(message, body, ack, reject, callbacks):
        request = Request(message, on_ack=ack, on_reject=reject, app=app, task=task)
        signals.task_received.send(sender=consumer, request=request)
        record("acknowledged")
        request.acknowledge()

    return handle


@shared_task(Strategy="shop:acknowledging_strategy")
def acknowledge_only():
    pass


@signals.worker_process_init.connect
def hold_new_process(**_):
    if Path("holds_processes").exists():
        hold("process")


@signals.task_received.connect
def quit_during_write(sender, request, **_):
    """Starts a cold shutdown when only the length of the job is in the child's pipe."""
    if not request.request_dict.get("quit_during_write"):
        return
    [child] = sender.pool._pool._pool
    send = child.send_job_offset

    def send_and_quit(*arguments):
        count = send(*arguments)
        if not worker_state.should_terminate:
            signal.raise_signal(signal.SIGQUIT)
        return count

    child.send_job_offset = send_and_quit


@shared_task
def crash():
    record("crash")
    os.kill(os.getpid(), signal.SIGKILL)
