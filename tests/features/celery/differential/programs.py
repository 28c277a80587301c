"""The producer and the worker of a generated application. Each runs in its own process."""

import base64
import copy
import importlib
import itertools
import os
import random
import re
import time
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

import kombu
from applications import DAY, EXCHANGE_TYPES, ROUTED_TASK_NAME, TASK_NAMES, Application, Call, calls_of
from journal import SENTINEL, Journal, key_of

import celery
from celery import signals
from harness.waiting import until

# Every task runs at least this long, which bounds the number of tasks in a share of the worker's time.
TASK_SECONDS = 0.01
_POLL_SECONDS = 0.02
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


@dataclass
class Deployment:
    application: Application
    broker_url: str
    result_backend: str
    journal: Journal
    # Runs first in each process, to plant a fault.
    plant: Callable[[], None] | None = None

    def log_of(self, program):
        return self.journal.path.with_suffix(f".{program.__name__}.log")


def work(deployment):
    """Declares the queues, as an earlier worker would have, and starts once the backlog is complete."""
    app = _start(deployment, work)
    application, journal = deployment.application, deployment.journal
    with app.connection_for_read() as connection:
        app.amqp.TaskConsumer(connection)
    journal.record("declared")
    until("the backlog is complete", lambda: journal.read().of("backlog"), interval=_POLL_SECONDS)
    options = ["-P", application.pool, "-c", "1", "-Q", ",".join(application.consumed)]
    app.worker_main(["--quiet", "worker", *options, "--without-mingle", "--without-gossip", "--without-heartbeat"])


def produce(deployment):
    """Sends the backlog, waits until nothing more can run, and records the states in the result backend."""
    app = _start(deployment, produce)
    application, journal = deployment.application, deployment.journal
    until("the queues are declared", lambda: journal.read().of("declared"), interval=_POLL_SECONDS)
    for node in application.backlog:
        try:
            _signature(app, node).apply_async()
        except kombu.exceptions.OperationalError as error:
            journal.record("refused", details=f"a send failed with {error!r}")
    journal.record("backlog")
    _drain(app, application, journal)
    for call in calls_of(application.backlog):
        meta = app.backend.get_task_meta(call.name, cache=False)
        journal.record("state", id=call.name, state=meta["status"], result=_summary(meta["result"]))


def _drain(app, application, journal):
    """Puts a sentinel behind the new messages of each queue and priority, until a round produces no new message.

    A lost message therefore shows in the comparison, without a timeout. Only countdowns are awaited individually.
    """
    names = (f"{SENTINEL}{number}" for number in itertools.count())
    covered = 0

    def queues_of(message):
        return set(application.queues_for(message.exchange, message.routing_key)) & set(application.consumed)

    def without_countdowns():
        events = journal.read()
        due = [one for one in events.of("sent") if one.eta and one.eta < one.time + DAY / 2 and not one.is_expired]
        return events.ended() >= {key_of(one) for one in due if queues_of(one)} and events

    while messages := until("all countdowns have run", without_countdowns, interval=_POLL_SECONDS).of("sent")[covered:]:
        covered += len(messages)
        sentinels = set()
        for queue, priority in sorted({(queue, one.priority) for one in messages for queue in queues_of(one)}):
            options = {"queue": queue, "exchange_type": "direct", "priority": priority}
            sentinels.add((app.tasks[TASK_NAMES[0]].apply_async(task_id=next(names), **options).id, 0))
        until("the sentinels have run", lambda keys=sentinels: journal.read().ended() >= keys, interval=_POLL_SECONDS)


def _start(deployment, program):
    os.setsid()
    with deployment.log_of(program).open("a") as log:
        os.dup2(log.fileno(), 1)
        os.dup2(log.fileno(), 2)
    os.environ["C_FORCE_ROOT"] = "1"
    if deployment.broker_url.startswith("penstock"):  # Redis runs without the transport's patches
        importlib.import_module("penstock.celery")
    if deployment.plant is not None:
        deployment.plant()
    app = celery.Celery("differential", broker=deployment.broker_url, backend=deployment.result_backend)
    app.conf.update(copy.deepcopy(deployment.application.settings), accept_content=["json", "pickle"])
    app.conf.task_queues = [
        _queue(queue) for queue in deployment.application.queues if program is work or not queue.is_foreign
    ]
    app.set_default()
    signals.before_task_publish.connect(_declare_exchange)
    _define_tasks(app, deployment.journal)
    _observe(deployment.journal)
    return app


def _declare_exchange(exchange, declare, **_):
    """On Redis, a connection treats an exchange as direct until it has declared it."""
    if exchange:
        declare.append(kombu.Exchange(exchange, EXCHANGE_TYPES[exchange]))


def _queue(queue):
    if not queue.exchange:
        return kombu.Queue(queue.name, kombu.Exchange(queue.name), queue.name)
    return kombu.Queue(queue.name, kombu.Exchange(queue.exchange, EXCHANGE_TYPES[queue.exchange]), queue.pattern)


def _define_tasks(app, journal):
    def run(
        task, *inputs, extra_seconds=0, retries=0, retry_countdown=0, is_replaced=False, fails=False, result_bytes=0
    ):
        request = task.request
        delivery = [request.delivery_info[name] for name in ("exchange", "routing_key", "priority")]
        details = f"{task.name}{_summary(inputs)} with exchange, key and priority {delivery}"
        journal.record("started", id=request.id, retries=request.retries, details=details)
        time.sleep(TASK_SECONDS + extra_seconds)
        if request.retries < retries:
            raise task.retry(countdown=retry_countdown)
        if is_replaced:
            first = task.s(*inputs).set(task_id=f"{request.id}-first")
            return task.replace(first | task.s(fails=fails, result_bytes=result_bytes))
        if fails:
            raise LookupError(request.id)
        return f"{request.id}{_summary(inputs)}{_noise(result_bytes)}"

    for name in (*TASK_NAMES, ROUTED_TASK_NAME):
        app.task(run, name=name, bind=True, throws=(LookupError,))

    @app.task(name="on_error")
    def on_error(request, error, traceback):
        journal.record("errback", details=f"an inline errback of {_summary(request.id)} with {_summary(error)}")


def _observe(journal):
    priorities = {}

    def timestamp(text):
        return text and datetime.fromisoformat(text).timestamp()

    @signals.before_task_publish.connect(weak=False)
    def on_sending(headers, properties, **_):
        priorities[headers["id"]] = properties.get("priority") or 0

    @signals.after_task_publish.connect(weak=False)
    def on_sent(headers, exchange, routing_key, **_):
        journal.record(
            "sent",
            id=headers["id"],
            retries=headers["retries"],
            exchange=exchange,
            routing_key=routing_key,
            priority=priorities[headers["id"]],
            eta=timestamp(headers["eta"]),
            is_expired=bool(headers["expires"]) and timestamp(headers["expires"]) < time.time(),
        )

    @signals.task_received.connect(weak=False)
    def on_received(request, **_):
        journal.record("received", id=request.id, retries=request.request_dict["retries"])

    @signals.task_postrun.connect(weak=False)
    def on_ended(task, **_):
        journal.record("ended", id=task.request.id, retries=task.request.retries)

    @signals.task_revoked.connect(weak=False)
    def on_revoked(request, expired, **_):
        journal.record("revoked", id=request.id, details=f"the signal task_revoked with expired={expired}")


def _signature(app, node):
    if isinstance(node, Call):
        arguments = [_noise(node.argument_bytes)] if node.argument_bytes else []
        return app.tasks[node.task].s(*arguments, **node.behavior).set(task_id=node.name, **node.options)
    parts = [_signature(app, part) for part in node.parts]
    canvas = celery.chord(parts[:-1], parts[-1]) if node.kind == "chord" else getattr(celery, node.kind)(*parts)
    if node.has_inline_errback:
        canvas.link_error(app.tasks["on_error"].s())
    if node.errback is not None:
        canvas.link_error(_signature(app, node.errback))
    return canvas


def _noise(size):
    """Text that barely compresses."""
    return base64.b64encode(random.Random(size).randbytes(size * 3 // 4)).decode()


def _summary(value):
    """A short text that differs between different values, apart from random IDs."""
    if isinstance(value, list | tuple):
        return f"({', '.join(map(_summary, value))})"
    text = _UUID.sub("UUID", repr(value) if isinstance(value, BaseException) else str(value))
    return text if len(text) <= 120 else f"{text[:60]}... {len(text)} characters, CRC {zlib.crc32(text.encode()):x}"
