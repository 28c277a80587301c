#!/usr/bin/env python3
"""uploads.py BIN_DIR [ROUNDS]: compares a 100 MB upload with dd, and measures its effect on small tasks."""

import os
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from bench_broker import Broker

SIZE = 100_000_000
SERIES = 10
SMALL_TASKS = ("enqueue", "--callers", 8, "--tasks", 20000, "--force")


def seconds(action):
    start = time.monotonic()
    action()
    return time.monotonic() - start


def measure(programs):
    with Broker(programs, options=("--web.address", "")) as broker:
        source = broker.folder / "source"
        source.write_bytes(os.urandom(SIZE))
        os.sync()
        copy = ["dd", f"if={source}", f"of={broker.folder / 'copy'}", "bs=1M", "conv=fsync", "status=none"]

        def upload():
            broker.penstock("enqueue", "files", "keep", "--attach", source)

        def small_rate():
            return broker.bench(*SMALL_TASKS)["tasks_per_second"]

        # The fastest of a series: a virtual machine is several times slower with memory that it has not used yet.
        dd_time = min(seconds(lambda: subprocess.run(copy, check=True)) for _ in range(SERIES))
        written = broker.written()
        upload()
        written = broker.written() - written
        # A restart flushes what is still in memory, so that this counts too.
        broker.stop()
        broker.start()
        written += broker.written()
        earlier = broker.written()
        upload_time = min(seconds(upload) for _ in range(SERIES))
        series_written = broker.written() - earlier
        alone = small_rate()
        with ThreadPoolExecutor(1) as pool:
            beside = pool.submit(small_rate)
            while not beside.done():
                upload()
        return {
            "dd, MB/s": SIZE / dd_time / 1e6,
            "upload, MB/s": SIZE / upload_time / 1e6,
            "upload / dd": dd_time / upload_time,
            "bytes written per byte": written / SIZE,
            f"bytes written per byte, {SERIES} more files": series_written / (SERIES * SIZE),
            "small tasks beside uploads / alone": beside.result() / alone,
        }


def main(programs, count="5"):
    rounds = [measure(programs) for _ in range(int(count))]
    for name in rounds[0]:
        values = [figures[name] for figures in rounds]
        print(f"{name:40} {statistics.median(values):7.2f}  ({min(values):.2f} to {max(values):.2f})")


if __name__ == "__main__":
    main(*sys.argv[1:])
