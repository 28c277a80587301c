"""Runs random Celery applications on Redis and on Penstock, and compares what ran, the results and the order.

PENSTOCK_SEED=N with PENSTOCK_SEEDS=1 repeats one application.
"""

import contextlib
import functools
import itertools
import multiprocessing
import multiprocessing.connection
import os
import signal
import subprocess
import tempfile
from pathlib import Path

import kombu
import redis
from applications import DAY, Application, Call, Queue, generate
from comparison import differences
from journal import Journal

from harness.task_case import TaskCase
from harness.tiers import main, slow
from harness.waiting import until
from programs import Deployment, produce, work

# The default tier's seeds, 3 to 6, cover every pool and strategy, foreign bindings, expiry and large messages.
FIRST_SEED = int(os.environ.get("PENSTOCK_SEED", "3"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("PENSTOCK_SEEDS", "60")))
DEFAULT_TIER_SEEDS = 4

# Imports take most of a worker's start, so all processes are forked from one that has them.
PROCESSES = multiprocessing.get_context("forkserver")
PROCESSES.set_forkserver_preload(
    [
        *("__main__", "penstock", "kombu.transport.redis", "celery.backends.redis", "celery.bin.celery"),
        *("celery.apps.worker", "celery.worker.consumer", "celery.concurrency.prefork", "celery.app.amqp"),
    ]
)


def plant(fault):
    """Passes each task message through `fault`, which returns the messages to publish in its place."""
    publish = kombu.Producer.publish

    def publish_with_fault(producer, body, **options):
        for message in fault(options | {"body": body, "headers": dict(options["headers"])}):
            publish(producer, **message)

    kombu.Producer.publish = publish_with_fault


def lose(message):
    return [] if message["headers"]["id"] == "low-0" else [message]


def duplicate(message):
    return [message] * (2 if message["headers"]["id"] == "low-0" else 1)


def ignore_times(message):
    message["headers"] |= {"eta": None, "expires": None}
    return [message]


def reverse_priorities(message):
    return [message | {"priority": 9 - (message.get("priority") or 0)}]


def swap_queues(message):
    return [message | {"routing_key": "mail" if message["routing_key"] == "celery" else "celery"}]


def merge_queues(message):
    return [message | {"routing_key": "celery"}]


def swap_order(message):
    swapped = {"low-0": "low-1", "low-1": "low-0"}
    message["headers"]["id"] = swapped.get(message["headers"]["id"], message["headers"]["id"])
    return [message]


class DifferentialTest(TaskCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="penstock_celery_")))
        self.run_numbers = itertools.count()
        self.on_disk()
        port, log = self.reserve_port(), self.directory / "redis.log"
        log.touch()
        command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--logfile", log, "--save", ""]
        self.addCleanup(self.enterContext(subprocess.Popen(command, cwd=self.directory)).terminate)
        until("Redis is ready", lambda: "Ready to accept" in log.read_text())
        self.redis_url = f"redis://127.0.0.1:{port}"

    def compare(self, application, fault=None):
        with redis.Redis.from_url(self.redis_url) as client:
            client.flushall()
        name = f"run{next(self.run_numbers)}"
        journals = [Journal(self.directory / f"{name}-{broker}") for broker in ("redis", "penstock")]
        on_redis = Deployment(application, f"{self.redis_url}/0", f"{self.redis_url}/1", journals[0])
        url = f"penstock://127.0.0.1:{self.b.web_port}/{name}"
        on_penstock = Deployment(application, url, f"{self.redis_url}/2", journals[1], fault)
        with contextlib.ExitStack() as stack:
            running = [
                (deployment, *(stack.enter_context(self.process(program, deployment)) for program in (produce, work)))
                for deployment in (on_redis, on_penstock)
            ]
            for deployment, producer, worker in running:
                multiprocessing.connection.wait([producer.sentinel, worker.sentinel])  # the producer's waits time out
                if worker.is_alive():
                    producer.join()
                if producer.exitcode != 0:
                    logs = [deployment.log_of(program).read_text()[-3_000:] for program in (work, produce)]
                    return [f"the run on {deployment.broker_url} did not finish", *logs]
        return differences(application, *(journal.read() for journal in journals))

    @contextlib.contextmanager
    def process(self, program, deployment):
        deployment.journal.path.touch()
        deployment.log_of(program).touch()
        process = PROCESSES.Process(target=program, args=[deployment])
        process.start()
        try:
            yield process
        finally:
            process.kill()
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.join()

    def check(self, seeds):
        for seed in seeds:
            with self.subTest(seed=seed):
                application = generate(seed)
                if found := self.compare(application):
                    self.fail("\n".join([f"PENSTOCK_SEED={seed} PENSTOCK_SEEDS=1", *found, "", str(application)]))

    def test_applications_behave_as_on_redis(self):
        self.check(SEEDS[:DEFAULT_TIER_SEEDS])

    @slow
    def test_more_applications_behave_as_on_redis(self):
        self.check(SEEDS[DEFAULT_TIER_SEEDS:])

    @slow
    def test_planted_faults_are_found(self):
        low = [Call(f"low-{number}", options={"priority": 9}) for number in range(2)]
        urgent = [Call(f"{queue}-{n}", options={"queue": queue}) for queue in ("celery", "mail") for n in range(5)]
        timed = [Call("later", options={"countdown": DAY}), Call("expired", options={"expires": -DAY})]
        cases = [
            (lose, "priority", [], ["low-0 ran.*: 1 on Redis, 0 on Penstock", "low-0 is PENDING"]),
            (duplicate, "priority", [], ["low-0 ran.*: 1 on Redis, 2 on Penstock"]),
            (ignore_times, "priority", timed, ["later started .* before its ETA", "expired is SUCCESS"]),
            (reverse_priorities, "priority", [], ["low-0 .* which is more urgent"]),
            (swap_order, "priority", [], ["low-1 .* before low-0 .* which was sent earlier"]),
            (swap_queues, "priority", [], ["celery-0 .* whose queue comes first"]),
            (merge_queues, "round_robin", [], ["mail-0 .* first turn after 5 tasks"]),
        ]
        for fault, strategy, calls, patterns in cases:
            with self.subTest(fault.__name__):
                settings = {"broker_transport_options": {"queue_order_strategy": strategy}}
                queues = [Queue("celery"), Queue("mail")]
                application = Application("solo", settings, queues, ["mail", "celery"], [*low, *urgent, *calls])
                found = "\n".join(self.compare(application, functools.partial(plant, fault)))
                self.assertNotRegex(found, "(?m)^on Redis")
                for pattern in patterns:
                    self.assertRegex(found, pattern)


if __name__ == "__main__":
    main()
