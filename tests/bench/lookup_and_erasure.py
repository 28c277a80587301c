#!/usr/bin/python3
"""Measures lookups by unique key as the retained tasks grow, and the deletion of one customer's tasks among them.

Every task has a unique key, a tag and a result. Needs Debian's python3-grpcio and a build directory ($PENSTOCK_BUILD).
"""

import argparse
import random
import statistics
import subprocess
import time
from typing import Any

import grpc

from bench_broker import Broker
from harness.broker import METHODS, class_of, path_of

BATCH = 1000
FIRST_SIZE = 10_000
LOOKUPS = 3000
BASELINE_SECONDS = 5


class Api:
    """Builds messages without JSON, which would dominate the time."""

    def __init__(self, channel: grpc.Channel) -> None:
        self._methods = {
            name: (channel.unary_unary(path_of(name)), class_of(method.input_type), class_of(method.output_type))
            for name, method in METHODS.items()
        }

    def call(self, method: str, /, **fields: Any) -> Any:
        send, request, response = self._methods[method]
        return response.FromString(send(request(**fields).SerializeToString(), timeout=120))


def complete_orders(api: Api, numbers: range, customers: int) -> None:
    tasks = [
        {"queue": "orders", "type": "t", "unique_key": {"key": f"order-{n}"}, "tags": [f"customer-{n % customers}"]}
        for n in numbers
    ]
    api.call("EnqueueMany", tasks=tasks)
    left = len(tasks)
    while left > 0:
        leased = api.call("Lease", queues=["orders"], max_tasks=left, wait={"seconds": 60}).deliveries
        outcomes = [
            {"task_id": one.task_id, "fencing_token": one.fencing_token, "completed": {"result": random.randbytes(32)}}
            for one in leased
        ]
        api.call("Finish", queue="orders", outcomes=outcomes)
        left -= len(leased)


def time_lookups(api: Api, size: int) -> list[float]:
    micros = []
    for number in random.choices(range(size), k=LOOKUPS):
        start = time.perf_counter()
        task = api.call("GetTask", queue="orders", unique_key=f"order-{number}").task
        micros.append((time.perf_counter() - start) * 1e6)
        assert task.spec.unique_key.key == f"order-{number}"
    return micros


def measure_lookups(broker: Broker, api: Api, tasks: int, customers: int) -> None:
    size = 0
    medians = []
    while size < tasks:
        stored, size = size, min(tasks, max(FIRST_SIZE, 10 * size))
        for first in range(stored, size, BATCH):
            complete_orders(api, range(first, min(size, first + BATCH)), customers)
        micros = time_lookups(api, size)
        medians.append(statistics.median(micros))
        print(
            f"{size:>11,} tasks: lookup {medians[-1]:.0f} µs ({medians[-1] / medians[0]:.2f} times the first), "
            f"p99 {statistics.quantiles(micros, n=100)[-1]:.0f} µs, memory {broker.rss() >> 20} MiB",
            flush=True,
        )


def completed_beside(api: Api) -> int:
    return sum(queue.stats.completed_total for queue in api.call("ListQueues").queues if queue.name == "beside")


def delete_customer(api: Api) -> Any:
    conditions = {"queue": "orders", "tag": "customer-0", "states": ["TASK_STATE_COMPLETED"]}
    job = api.call("StartBulkJob", spec={"action": "BULK_ACTION_DELETE", "filter": conditions}).job
    while not job.HasField("end_time"):
        time.sleep(0.05)
        job = api.call("GetBulkJob", job_id=job.job_id).job
    return job


def measure_erasure(broker: Broker, api: Api, expected: int) -> None:
    command = [broker.bin / "penstock", "--broker", broker.address, "bench", "both", "--queue", "beside"]
    with subprocess.Popen([*command, "--tasks", "100000000"], stdout=subprocess.DEVNULL) as load:
        try:
            while load.poll() is None and completed_beside(api) == 0:
                time.sleep(0.1)
            first = completed_beside(api)
            time.sleep(BASELINE_SECONDS)
            second, start = completed_beside(api), time.monotonic()
            job = delete_customer(api)
            third, seconds = completed_beside(api), time.monotonic() - start
            assert load.poll() is None, "the load ended early"
        finally:
            load.kill()
    assert job.changed == expected and not job.error, job
    before, during = (second - first) / BASELINE_SECONDS, (third - second) / seconds
    print(f"deleted {job.changed:,} tasks by tag in {seconds:.1f} s")
    print(f"another queue: {before:,.0f} tasks/s before, {during:,.0f} meanwhile ({during / before:.0%})")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", default="build/dev/bin")
    parser.add_argument("--tasks", type=int, default=100_000, help="completed tasks to retain")
    parser.add_argument("--erase", type=int, default=10_000, help="tasks to delete, spread evenly among them")
    arguments = parser.parse_args()
    customers = max(1, arguments.tasks // arguments.erase)
    options = [("grpc.enable_http_proxy", 0)]
    with Broker(arguments.bin) as broker, grpc.insecure_channel(broker.address, options) as channel:
        api = Api(channel)
        measure_lookups(broker, api, arguments.tasks, customers)
        measure_erasure(broker, api, len(range(0, arguments.tasks, customers)))


if __name__ == "__main__":
    main()
