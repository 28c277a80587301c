"""Runs the application of shop.py in real Celery processes."""

import contextlib
import gc
import json
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import shop
from harness.messages import word
from harness.task_case import TaskCase
from harness.waiting import LIMIT, until

LEASE = 6
SHORT_LEASE = {"broker_transport_options": {"lease_seconds": LEASE}}


class CeleryCase(TaskCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="penstock_celery_")))
        (self.directory / "results").mkdir()
        (self.directory / "runs").touch()
        self.process_count = 0

    def serve(self, *options, access=None, **config):
        """Starts a broker that keeps its port across restarts, and connects the application to it."""
        self.on_disk("--web.address", f"127.0.0.1:{self.reserve_port()}", *options, access=access)
        self.connect(self.url(self.token), **config)

    def start_redis(self, appendfsync="always"):
        directory = Path(tempfile.mkdtemp(dir=self.directory))
        port, log = self.reserve_port(), directory / "redis.log"
        log.touch()
        command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--logfile", log, "--save", ""]
        command += ["--dir", directory, "--appendonly", "yes", "--appendfsync", appendfsync]
        self.addCleanup(self.enterContext(subprocess.Popen(command)).terminate)
        # A result unsubscribes when it is collected. It would keep retrying against a stopped Redis.
        self.addCleanup(gc.collect)
        until(lambda: "Ready to accept" in log.read_text())
        return f"redis://127.0.0.1:{port}"

    def url(self, token=None):
        return f"penstock://{f':{token}@' if token else ''}127.0.0.1:{self.b.web_port}"

    def connect(self, url, **config):
        self.config = {"broker_url": url, "result_backend": f"shop:Files+file://{self.directory}/results"} | config
        self.app = shop.create_app(self.config)
        self.addCleanup(self.app.close)

    def celery(self, *arguments, **config):
        self.process_count += 1
        log = self.directory / f"{self.process_count}.log"
        environment = os.environ | {"SHOP_CONFIG": json.dumps(self.config | config), "C_FORCE_ROOT": "1"}
        with log.open("w") as file:
            process = subprocess.Popen(
                [sys.executable, "-m", "celery", "-A", "shop", *arguments],
                cwd=self.directory,
                env=environment,
                stdout=file,
                stderr=file,
                start_new_session=True,
            )
        process.log = log.read_text
        self.addCleanup(self._end, process)
        return process

    def worker(self, pool="prefork", *options, concurrency=1, mingle=False, **config):
        options += ("-P", pool, "-c", str(concurrency), "-n", f"w{self.process_count + 1}@test", "-l", "info")
        worker = self.celery("worker", *options, *([] if mingle else ["--without-mingle"]), **config)
        self.await_log(worker, "@test ready.")
        return worker

    def await_log(self, process, text):
        until(f"the log has {text!r}", lambda: text in process.log() or process.poll() is not None)
        self.assertIn(text, process.log())

    def kill(self, process):
        if process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        process.wait(LIMIT)

    def _end(self, process):
        self.kill(process)
        result = self._outcome.result
        if any(getattr(test, "test_case", test) is self for test, _ in result.errors + result.failures):
            print(process.log()[-5_000:], file=sys.stderr)

    def value(self, result):
        return result.get(LIMIT, interval=0.05)

    def runs(self):
        return (self.directory / "runs").read_text().split()

    def await_runs(self, *names):
        until(f"{names} have started", lambda: set(names) <= set(self.runs()))

    def allow(self, *names):
        for name in names:
            (self.directory / name).touch()

    def task_of(self, result, **selection):
        """Finds the task by Celery's ID, as the dashboard's search does."""
        page = {"nextPageToken": ""}
        while "tasks" not in page:  # a page can be empty without being the last
            self.assertIn("nextPageToken", page, f"no task matches {result.id}")
            page = self.call("SearchTasks", filter={"text": result.id, **selection}, pageToken=page["nextPageToken"])
        return page["tasks"][0]["taskId"]

    def error_of(self, result):
        return self.ends(self.task_of(result), "dead")["attempts"][-1]["error"]

    def assert_ran_once(self, result, **selection):
        task = self.ends(self.task_of(result, **selection), "completed")
        self.assertEqual([word(attempt["outcome"]) for attempt in task["attempts"]], ["completed"])

    def pass_seconds(self, seconds):
        """Gives a worker the time to do what it must not."""
        task = self.start({"queue": "timer", "type": "t", "retryPolicy": {"maxAttempts": 1}})
        self.call("Lease", queues=["timer"], duration=f"{seconds}s", wait="60s")
        self.ends(task, "dead")

    def outlast_lease(self):
        """Returns once a lease that nobody renews has expired."""
        self.pass_seconds(LEASE + 1)
