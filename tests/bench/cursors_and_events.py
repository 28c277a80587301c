#!/usr/bin/env python3
"""Measures the broker's CPU time per task for plain batches, with a source cursor, and with events.

Needs the Python package penstock.
"""

import argparse

import penstock

from bench_broker import Broker

BATCH = [{"queue": "q", "type": "t"}] * 1000


def complete_batch(client: penstock.Client) -> None:
    left = len(BATCH)
    while left > 0:
        leased = client.call("WorkerService.Lease", {"queues": ["q"], "maxTasks": left, "wait": "60s"})["deliveries"]
        outcomes = [{"taskId": one["taskId"], "fencingToken": one["fencingToken"], "completed": {}} for one in leased]
        client.call("WorkerService.Finish", {"queue": "q", "outcomes": outcomes})
        left -= len(leased)


def cpu_seconds(client: penstock.Client) -> float:
    return float(client.call("AdminService.GetStatus")["broker"]["cpuTime"].removesuffix("s"))


def measure(programs: str, batches: int, mode: str) -> float:
    with Broker(programs) as broker, penstock.Client(broker.address) as client:
        client.queues.create("events")
        client.queues.create("q", events={"queue": "events"} if mode == "events" else None)
        version = "0"
        start = cpu_seconds(client)
        for _ in range(batches):
            if mode == "cursor":
                request = {"queue": "q", "name": "bench", "expectedVersion": version, "tasks": BATCH}
                version = client.call("SourceService.AdvanceCursor", request)["version"]
            else:
                client.call("TaskService.EnqueueMany", {"tasks": BATCH})
            complete_batch(client)
        return (cpu_seconds(client) - start) / (batches * len(BATCH))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", default="build/dev/bin")
    parser.add_argument("--batches", type=int, default=200)
    arguments = parser.parse_args()
    for mode in "plain", "cursor", "events":
        print(f"{mode:<7} {measure(arguments.bin, arguments.batches, mode) * 1e6:.1f} broker CPU µs per task")


if __name__ == "__main__":
    main()
