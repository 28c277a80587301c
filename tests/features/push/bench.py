"""Compares the rate of signed pushes with wrk's on the same endpoint.

Usage: [BENCH_SECONDS=5] tests/features/push/run bench.py [-k NAME]
"""

import os
import re
import subprocess
import time
from datetime import UTC, datetime
from pathlib import Path

from standardwebhooks import Webhook

from harness.broker import b64
from harness.tiers import main
from harness.waiting import until
from push_case import SECRET, PushCase, running

CONNECTIONS = 32
SECONDS = int(os.environ.get("BENCH_SECONDS", "5"))
BATCH = 1000
PAYLOAD = '{"name": "%s"}' % ("x" * 100)
TARGET = 0.5
NODE_SERVER = """
const http = require('http');
const server = http.createServer((request, response) => request.resume().on('end', () => response.end('ok')));
server.listen(0, '127.0.0.1', () => console.log(server.address().port));
"""


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class Bench(PushCase):
    def wrk_rate(self, url: str) -> float:
        now = datetime.now(UTC)
        headers = {
            "webhook-id": "id",
            "webhook-timestamp": int(now.timestamp()),
            "webhook-signature": Webhook(SECRET).sign("id", now, PAYLOAD),
        }
        script = self.write("post.lua", f"wrk.method = 'POST'\nwrk.body = '{PAYLOAD}'\n")
        options = [f"--header={name}: {value}" for name, value in headers.items()]
        report = subprocess.check_output(
            ["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{SECONDS}s", "-s", script, *options, url], text=True
        )
        self.assertNotIn("Non-2xx", report)
        return float(re.findall(r"Requests/sec:\s*(\S+)", report)[0])

    def compare(self, url: str) -> None:
        baseline = self.wrk_rate(url)
        self.on_disk()
        batches = 1 + int(baseline * SECONDS / BATCH)
        for _ in range(batches):
            self.call("EnqueueMany", tasks=[{"queue": "q", "type": "t", "payload": b64(PAYLOAD)}] * BATCH)
        start, broker_start = time.monotonic(), cpu_seconds(self.b.process.pid)
        worker = self.start_worker(
            {"t": {"url": url, "secret_file": self.write("secret", SECRET)}},
            concurrency=CONNECTIONS,
            log={"level": "warn"},
        )
        until(lambda: worker.poll() is not None or self.count("completedTotal") == batches * BATCH)
        self.assertIsNone(worker.poll(), "the worker has exited")
        rate = batches * BATCH / (time.monotonic() - start)
        self.assertEqual(self.count("failedTotal"), 0)
        print(f"\nwrk {baseline:,.0f}/s, push {rate:,.0f}/s, ratio {rate / baseline:.2f} (target {TARGET})")
        used = {"worker": cpu_seconds(worker.pid), "broker": cpu_seconds(self.b.process.pid) - broker_start}
        print("CPU per task:", ", ".join(f"{name} {cpu / batches / BATCH * 1e6:.0f} µs" for name, cpu in used.items()))

    def test_functions_framework(self) -> None:
        self.compare(self.start_function())

    def test_node(self) -> None:
        server = self.enterContext(running("node", "-e", NODE_SERVER, stdout=subprocess.PIPE))
        self.compare(f"http://127.0.0.1:{int(server.stdout.readline())}/")


if __name__ == "__main__":
    main()
