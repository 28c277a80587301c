#!/usr/bin/python3
"""Failures and heartbeats of the manual's curl and jq worker. docs_pages runs the page's own example."""

import os
import re
import signal
import subprocess
from pathlib import Path

from harness.broker import b64
from harness.tiers import main, slow
from harness.waiting import LIMIT, until
from pull_case import PullCase

PAGE = Path(__file__).resolve().parents[3] / "docs/guides/pull-api.md"


class ShellWorker(PullCase):
    """Each payload is a shell script."""

    def setUp(self) -> None:
        self.with_clock()
        [script] = re.findall(r"^```bash\n(.*?)^```", PAGE.read_text(), re.M | re.S)
        url = f"http://127.0.0.1:{self.b.web_port}"
        environment = {"PATH": os.environ["PATH"], "TMPDIR": str(self.b.folder), "PENSTOCK_URL": url}
        worker = subprocess.Popen(["bash", "-c", script, "worker", "q", "sh"], env=environment, start_new_session=True)
        self.addCleanup(worker.wait, LIMIT)
        self.addCleanup(os.killpg, worker.pid, signal.SIGKILL)

    def test_results_may_be_empty_binary_or_large(self) -> None:
        for script, result in [
            ("", b""),
            (r"printf '\377\n'", b"\xff\n"),
            ("head -c 500000 /dev/zero", bytes(500_000)),
        ]:
            self.assertEqual(self.ends(self.add(payloadText=script), "completed").get("result", ""), b64(result))

    def test_a_failure_reports_the_error_output(self) -> None:
        task = self.add(payloadText="echo broken >&2; exit 3", retryPolicy={"maxAttempts": 1})
        self.assertEqual(self.ends(task, "dead")["attempts"][0]["error"], {"type": "exit", "message": "broken\n"})

    @slow
    def test_a_heartbeat_stops_a_cancelled_handler(self) -> None:
        task = self.add(payloadText="exec sleep 3600")
        until(lambda: self.state(task) == "running")
        self.call("CancelTask", taskId=task)
        self.ends(task, "cancelled")
        self.assertEqual(self.result(self.add(payloadText="echo 7")), 7)


if __name__ == "__main__":
    main()
