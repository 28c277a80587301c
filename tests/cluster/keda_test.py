#!/usr/bin/python3
"""KEDA's own metrics-api scaler polls real brokers, with the trigger of docs/operations/autoscaling.md."""

import json
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from forwarding_test import FORWARD, HELLO, ForwardingCase
from harness.broker import GrpcStream
from harness.cluster_case import PATIENT
from harness.waiting import until
from local_cluster import HTTP

HERE = Path(__file__).resolve().parent
PAGE = (HERE.parents[1] / "docs/operations/autoscaling.md").read_text()
TRIGGER = dict(re.findall(r'^ {8}(\w+): "(.*)"$', PAGE, re.MULTILINE))


class Keda(ForwardingCase):
    def poll(self, name: str) -> subprocess.CompletedProcess[str]:
        url = re.sub("//[^/]+", f"//{self.cluster.address(name, HTTP)}", TRIGGER["url"])
        command = [self.program, json.dumps({**TRIGGER, "url": url})]
        return subprocess.run(command, env={}, capture_output=True, text=True)

    def assert_sees(self, tasks: int) -> None:
        for name in self.cluster.brokers:
            result = json.loads(until("the demand is known", lambda at=name: self.poll(at).stdout))
            self.assertEqual(result, {"active": tasks > 0, "value": tasks, "target": 8})

    def start_task(self) -> tuple[GrpcStream, dict[str, str]]:
        work, _ = self.open("a", "Work", {"hello": {**HELLO["hello"], "queues": ["videos"]}}, FORWARD)
        work.say({"credit": 1})
        task = next(frame["deliveries"][0] for frame in work if "deliveries" in frame)
        return work, {"taskId": task["taskId"], "fencingToken": task["fencingToken"]}

    def test_workers_scale_to_zero_and_back(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run([HERE / "keda/build", directory], check=True)
        self.program = directory / "poll"
        cluster = self.make(*PATIENT)
        cluster.start()
        self.assertIn("returned 503", self.poll("a").stderr, "without a leader, KEDA gets an error and not 0")
        cluster.begin()
        self.assert_sees(0)

        self.enqueue(queue="videos")
        self.assert_sees(1)
        work, lease = self.start_task()
        self.assert_sees(1)
        self.enqueue(queue="videos")
        self.assert_sees(2)
        self.ok("queue", "pause", "videos", "--timeout=2m")
        self.assert_sees(1)
        work.say({"frameNumber": 1, "outcomes": [{**lease, "completed": {}}], "goodbye": True})
        list(work)
        self.assert_sees(0)
        self.ok("queue", "resume", "videos", "--timeout=2m")
        self.assert_sees(1)


if __name__ == "__main__":
    unittest.main()
