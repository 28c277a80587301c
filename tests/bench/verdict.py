#!/usr/bin/env python3
"""Measures what findings cost a broker with 10,000 queues, as a share of one core. Usage: verdict.py BIN_DIR [QUEUES]

Each queue has a waiting task without a worker, so each has a problem. It takes two minutes.
"""

import http.client
import json
import sys
import time
from collections.abc import Callable
from urllib.parse import urlsplit

from bench_broker import Broker

SECONDS = 30
BATCH = 500


def share_of_core(broker: Broker, interval: float, poll: Callable[[], object]) -> float:
    """Calls `poll` at each interval, and returns the broker's CPU time as a percentage of the elapsed time."""
    start, cpu = time.monotonic(), broker.cpu()
    for tick in range(1, round(SECONDS / interval) + 1):
        poll()
        time.sleep(max(start + tick * interval - time.monotonic(), 0))
    return 100 * (broker.cpu() - cpu) / (time.monotonic() - start)


def main() -> None:
    queues = int(sys.argv[2]) if len(sys.argv) > 2 else 10_000
    with Broker(sys.argv[1], options=["--web.address", "127.0.0.1:0", "--limits.queues", str(queues)]) as broker:
        url = json.loads(broker.penstock("status", "-o", "json"))["broker"]["web_url"]

        def call(method: str, request: object) -> bytes:
            connection = http.client.HTTPConnection(urlsplit(url).netloc)
            headers = {"Content-Type": "application/json"}
            connection.request("POST", f"/penstock.v1.{method}", json.dumps(request), headers)
            response = connection.getresponse()
            body = response.read()
            if response.status != 200:
                raise SystemExit(f"{method}: {body.decode()}")
            return body

        def status() -> int:
            return int(json.loads(call("AdminService/GetStatus", {}))["problemCount"])

        for first in range(0, queues, BATCH):
            tasks = [{"queue": f"q{number}", "type": "t"} for number in range(first, min(first + BATCH, queues))]
            call("TaskService/EnqueueMany", {"tasks": tasks})
        if status() != queues:
            raise SystemExit(f"expected {queues} problems, got {status()}")
        print(f"{queues} queues, nobody asks      {share_of_core(broker, SECONDS, lambda: None):5.2f} % of a core")
        for interval in (15, 5, 2):
            share = share_of_core(broker, interval, status)
            print(f"{queues} queues, a status per {interval:2} s {share:5.2f} % of a core")


if __name__ == "__main__":
    main()
