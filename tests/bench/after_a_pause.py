#!/usr/bin/env python3
"""How long calls take that come when the broker has had nothing to do for a second, which is when gRPC's threads would
sleep for 100 ms (common/grpc/grpc_threads.h). Each is a `penstock queue list`; its program's start is part of the time."""

import argparse
import random
import statistics
import time

from bench_broker import Broker


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bin", help="folder of the programs, for instance build/release/bin")
    parser.add_argument("--calls", type=int, default=40)
    arguments = parser.parse_args()
    times = []
    with Broker(arguments.bin) as broker:
        broker.penstock("queue", "list")
        for _ in range(arguments.calls):
            # From the answer on: into the 100 ms after a second, and a little beyond on both sides.
            time.sleep(random.uniform(0.95, 1.1))
            began = time.monotonic()
            broker.penstock("queue", "list")
            times.append((time.monotonic() - began) * 1000)
    median = statistics.median(times)
    slow = sum(1 for each in times if each > median + 20)
    print(f"median {median:.0f} ms, longest {max(times):.0f} ms, {slow} of {len(times)} more than 20 ms above the median")


if __name__ == "__main__":
    main()
