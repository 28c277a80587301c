"""Compares throughput with Redis, and measures worker memory with a million scheduled tasks.

Usage: run VERSION bench.py [-k throughput | -k memory]. TASKS, ROUNDS and SCHEDULED in the environment set the sizes.
ACKS_LATE=1 sets task_acks_late, and JSON_FILE names a file for every round's figures.
"""

import json
import os
import signal
import statistics
import sys
import time
import uuid
from pathlib import Path

from google.protobuf import json_format

import shop
from celery_case import CeleryCase
from harness.broker import METHODS, class_of, path_of
from harness.tiers import main
from harness.waiting import LIMIT, until

TASKS = int(os.environ.get("TASKS", "1500"))
ROUNDS = int(os.environ.get("ROUNDS", "3"))
SCHEDULED = int(os.environ.get("SCHEDULED", "1000000"))
ACKS_LATE = os.environ.get("ACKS_LATE") == "1"
WARMUP_TASKS = TASKS // 10 + 1


def resident_mib(process):
    return int(Path(f"/proc/{process.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") >> 20


class Benchmark(CeleryCase):
    def await_count(self, count):
        until(lambda: (self.directory / "runs").stat().st_size >= 2 * count, interval=0.01)
        return time.monotonic()

    def enqueue(self, count):
        (self.directory / "runs").write_text("")
        start = time.monotonic()
        for _ in range(count):
            shop.record.delay("x")
        return start

    def measure(self, url):
        self.connect(url, result_backend=None, task_acks_late=ACKS_LATE)
        self.enqueue(WARMUP_TASKS)
        start = self.enqueue(TASKS)
        rates = {"enqueue": TASKS / (time.monotonic() - start)}
        worker = self.celery("worker", "-c", "4", "--without-mingle")
        start = self.await_count(WARMUP_TASKS)
        rates["drain"] = TASKS / (self.await_count(WARMUP_TASKS + TASKS) - start)
        start = self.enqueue(TASKS)
        rates["end to end"] = TASKS / (self.await_count(TASKS) - start)
        worker.terminate()
        worker.wait()
        self.app.control.purge()
        return rates

    def test_throughput(self):
        self.serve()
        urls = {"penstock": self.url(), "redis": self.start_redis(), "redis-everysec": self.start_redis("everysec")}
        systems = {name: [] for name in urls}
        for number in range(ROUNDS):
            for name in reversed(urls) if number % 2 else urls:
                systems[name].append(self.measure(urls[name]))
        for name, rounds in systems.items():
            for phase in rounds[0]:
                rates = [round(one[phase]) for one in rounds]
                print(f"{name} {phase}: {statistics.median(rates)} tasks/s, the median of {rates}")
        if file := os.environ.get("JSON_FILE"):
            Path(file).write_text(json.dumps({"systems": systems}))

    def test_memory(self):
        self.serve()
        worker = self.worker()

        def report():
            self.value(shop.add.delay(1, 1))
            count = self.count("scheduled", "celery")
            print(f"{count} scheduled: worker {resident_mib(worker)} MiB, broker {resident_mib(self.b.process)} MiB")

        report()
        # Celery would need a quarter of an hour to send them, so the tasks are copies of one.
        spec = self.get(self.task_of(shop.record.apply_async(["x"], countdown=86_400)), includePayload=True)["spec"]
        request = json_format.ParseDict({"tasks": [spec] * 1_000}, class_of(METHODS["EnqueueMany"].input_type)())
        for _ in range(SCHEDULED // 1_000):
            for task in request.tasks:
                task.unique_key.key = task.tags[0] = str(uuid.uuid4())
            self.b.channel.unary_unary(path_of("EnqueueMany"))(request.SerializeToString(), timeout=LIMIT)
        report()


if __name__ == "__main__":
    # Ctrl-C then fails the case, so that its cleanups stop the workers.
    signal.signal(signal.SIGINT, lambda *_: sys.exit("interrupted"))
    main()
