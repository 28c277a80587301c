"""session.py redis|penstock FILE: runs pytest on a file with servers of its own, in a new network namespace."""

import contextlib
import os
import subprocess
import sys
from pathlib import Path

from harness.broker import Broker
from harness.waiting import until

REDIS_PORT = "16379"
REDIS = f"redis://127.0.0.1:{REDIS_PORT}/0"


def main(broker_name, file):
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with contextlib.ExitStack() as stack:
        log = Path("redis.log")
        log.touch()
        command = ["redis-server", "--bind", "127.0.0.1", "--port", REDIS_PORT, "--save", "", "--logfile", log]
        stack.callback(stack.enter_context(subprocess.Popen(command)).terminate)
        until("Redis listens", lambda: "Ready to accept" in log.read_text())
        url = REDIS
        if broker_name == "penstock":
            url = f"penstock://127.0.0.1:{stack.enter_context(contextlib.closing(Broker())).web_port}"
        os.environ.update(TEST_BROKER=url, TEST_BACKEND=REDIS, REDIS_HOST="127.0.0.1", REDIS_PORT=REDIS_PORT)
        os.environ["WORKER_LOGLEVEL"] = "INFO"  # some tests read the worker's log
        os.environ["PYTHONPATH"] += f":{Path(__file__).parent}"
        options = ["-p", "celery.contrib.pytest", "-p", "selection", "--timeout", "300", "-v", "--tb", "short"]
        options += ["--deselect", "t/integration/test_worker.py::test_run_worker"]  # connects to a made-up AMQP host
        return subprocess.run([sys.executable, "-m", "pytest", *options, file]).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
