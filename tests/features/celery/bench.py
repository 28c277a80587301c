"""Compares throughput with Redis (appendfsync always), and measures worker memory with a million scheduled tasks.

Usage: run VERSION bench.py [-k throughput | -k memory]. TASKS, ROUNDS and SCHEDULED in the environment set the sizes.
"""

import os
import statistics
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


def resident_mib(process):
    return int(Path(f"/proc/{process.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE") >> 20


class Benchmark(CeleryCase):
    def await_count(self, count):
        until(lambda: (self.directory / "runs").stat().st_size >= 2 * count, interval=0.01)
        return time.monotonic()

    def enqueue_all(self):
        (self.directory / "runs").write_text("")
        start = time.monotonic()
        for _ in range(TASKS):
            shop.record.delay("x")
        return start

    def measure(self, url, acks_late):
        self.connect(url, result_backend=None, task_acks_late=acks_late)
        start = self.enqueue_all()
        rates = {"enqueue": TASKS / (time.monotonic() - start)}
        worker = self.celery("worker", "-c", "4", "--without-mingle")
        start = self.await_count(1)
        rates["drain"] = TASKS / (self.await_count(TASKS) - start)
        start = self.enqueue_all()
        rates["end to end"] = TASKS / (self.await_count(TASKS) - start)
        worker.terminate()
        worker.wait()
        self.app.control.purge()
        return rates

    def test_throughput(self):
        self.serve()
        urls = {"Penstock": self.url(), "Redis": self.start_redis()}
        for acks_late in (False, True):
            rounds = [{name: self.measure(url, acks_late) for name, url in urls.items()} for _ in range(ROUNDS)]
            for name in urls:
                for phase in rounds[0][name]:
                    rates = [round(one[name][phase]) for one in rounds]
                    print(f"{acks_late=} {name} {phase}: {statistics.median(rates)} tasks/s, the median of {rates}")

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
    main()
