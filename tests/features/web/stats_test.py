#!/usr/bin/python3
"""docs/operations/monitoring.md, with a real standalone broker."""

import json
import signal
import subprocess
from datetime import datetime
from typing import Any

from harness.broker import Broker, Case
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until

Json = dict[str, Any]
HOUR = 3600
WEEK = {"window": "604800s"}


def run(broker: Broker, queue: str, *tasks: tuple[str, float, str], token: str | None = None) -> None:
    """Enqueues and runs tasks, each given as type, run time in seconds and outcome."""
    specs = [{"queue": queue, "type": name, "retryPolicy": {"maxAttempts": 1}} for name, _, _ in tasks]
    results = broker.web("EnqueueMany", {"tasks": specs}, token)["results"]
    pending = {result["taskId"]: task for result, task in zip(results, tasks, strict=True)}
    types = [{"type": name} for name in {name for name, _, _ in tasks}]
    hello = {"workerName": "w", "queues": [queue], "types": types, "concurrency": len(tasks), "lease": "3600s"}
    with broker.grpc_stream("Work", {"hello": hello}, token) as work:
        next(work)
        work.say({"credit": len(tasks)})
        outcomes = []
        while pending:
            for task in next(work).get("deliveries", []):
                _, duration, outcome = pending.pop(task["taskId"])
                lease = {"taskId": task["taskId"], "fencingToken": task["fencingToken"]}
                outcomes.append({**lease, "runDuration": f"{duration}s", outcome: {}})
        work.say({"frameNumber": 1, "outcomes": outcomes, "goodbye": True})
        list(work)


def done(name: str = "t", duration: float = 0.5) -> tuple[str, float, str]:
    return name, duration, "completed"


def completed(broker: Broker, request: Json, token: str | None = None) -> int:
    return int(broker.web("GetStats", request, token)["total"].get("completed", 0))


def cli(broker: Broker, *words: str) -> subprocess.CompletedProcess[str]:
    environment = {"PENSTOCK_ENDPOINT": f"127.0.0.1:{broker.grpc_port}", "PENSTOCK_TIMEOUT": "5m"}
    return subprocess.run([BIN / "penstock", *words], env=environment, capture_output=True, text=True)


class Statistics(Case):
    def test_figures_by_type_in_the_api_and_the_cli(self) -> None:
        broker = self.broker(dev=True)
        run(broker, "mail", *(done("send", n) for n in range(1, 101)), done("flaky"), ("flaky", 0.5, "failed"))
        run(broker, "sms", done("send"))
        send, flaky, _ = (row["stats"] for row in broker.web("GetStats")["rows"])
        self.assertAlmostEqual(float(send["runTime"]["p50"][:-1]), 50, delta=1)
        self.assertAlmostEqual(float(send["runTime"]["p95"][:-1]), 95, delta=1)
        self.assertEqual((flaky["failureRate"], flaky["dead"], flaky["runTime"]["p95"]), (0.5, "1", "0.500s"))
        self.assertRegex(cli(broker, "stats").stdout, r"mail +flaky +1 +\S+ +1 +50.0% +1 .* 500ms +500ms\n")
        top = cli(broker, "stats", "--by", "type", "--limit", "1").stdout
        self.assertRegex(top, r"\nsend +101 .*\n\(other\) +1 .*\n\(all\) +102 ")
        points = json.loads(cli(broker, "stats", "--queue", "mail", "--history", "-o", "json").stdout)["points"]
        self.assertEqual(sum(int(point.get("enqueued", 0)) for point in points), 102)
        broker.web("DeleteQueue", {"name": "sms"})
        self.assertEqual(completed(broker, {"queue": "sms", "type": "send"}), 1)

    def test_invalid_requests_are_rejected(self) -> None:
        broker = self.broker(dev=True)
        invalid = {"queue": "*", "type": "a b", "window": "604801s", "limit": -1, "end_time": "2001-01-01T00:00:00Z"}
        for field, value in invalid.items():
            self.assertIn(field, self.refused("invalid_argument", broker.web, "GetStats", {field: value}))
        self.assertIn("7 days", cli(broker, "stats", "--since", "8d").stderr)
        self.assertIn("before --until", cli(broker, "stats", "--since", "1h", "--until", "2h").stderr)

    def test_wait_time_excludes_the_delay_and_history_lasts_a_week(self) -> None:
        broker = self.broker(dev=True)
        broker.enqueue(delay=f"{5 * HOUR}s")
        broker.advance(7 * HOUR)
        broker.finish("q", {"completed": {}})
        then = broker.web("GetStats")
        self.assertEqual(round(float(then["total"]["waitTime"]["p50"][:-1]) / HOUR), 2)
        broker.advance(167 * HOUR)
        self.assertEqual(completed(broker, {"window": "86400s"}), 0)
        self.assertEqual(completed(broker, {"endTime": then["endTime"]}), 1)
        week = broker.web("GetStats", {**WEEK, "includePoints": True})
        self.assertAlmostEqual(week["total"]["throughput"] * 168 * HOUR, 1, delta=0.01)
        times = [datetime.fromisoformat(point["time"]) for point in week["points"]]
        self.assertEqual((times[-1] - times[0]).days // 6, 1)
        self.assertLessEqual(len(times), 4, "the skipped hours are a gap")
        broker.advance(3 * HOUR)
        self.assertEqual(completed(broker, WEEK), 0)

    def test_excess_types_are_counted_and_other_teams_stay_hidden(self) -> None:
        rules = [
            {"who": ["root"], "queues": ["*"], "rights": ["all"]},
            {"who": ["ann"], "queues": ["mail"], "rights": ["read"]},
        ]
        broker = self.broker(access=rules, dev=True)
        run(broker, "secret", *(done(f"secret{n}") for n in range(230)), token="root")
        run(broker, "mail", done(), token="root")
        everything = broker.web("GetStats", {"limit": 1000}, "root")
        self.assertEqual((len(everything["rows"]), everything["other"]["completed"]), (201, "30"))
        self.assertEqual(completed(broker, {"queue": "secret"}, "root"), 230)
        own = broker.web("GetStats", {"includePoints": True}, "ann")
        self.assertNotRegex(str(own), "secret|other")
        self.assertEqual(own["total"]["completed"], "1")
        self.assertEqual(sum(int(point.get("enqueued", 0)) for point in own["points"]), 1)
        self.refused("permission_denied", broker.web, "GetStats", {"queue": "secret"}, "ann")

    def test_history_survives_a_crash_a_restart_and_a_repair(self) -> None:
        broker = self.broker()
        run(broker, "q", done())
        # Wait for StatsIntervalRecord.Type{name: "t", completed: 1, wait: ...} in the write-ahead log.
        logs = broker.folder / "data/db"
        until(lambda: any(b"\n\x01t\x10\x01\x32" in log.read_bytes() for log in logs.glob("*.log")))
        broker.stop(signal.SIGKILL)
        broker.start()
        self.assertEqual(completed(broker, {}), 1)
        run(broker, "q", done())
        broker.stop()
        data, repaired = str(broker.folder / "data"), str(broker.folder / "repaired")
        for action in (["--verify"], ["--repair", "--to", repaired]):
            subprocess.run([BIN / "penstock-broker", "--data-dir", data, *action], check=True, capture_output=True)
        broker.options[broker.options.index(data)] = repaired
        broker.options.append("--paused-fork")
        broker.start()
        for window in ("900s", "3600s", "86400s", "604800s"):
            stats = broker.web("GetStats", {"window": window, "includePoints": True})
            self.assertEqual(stats["total"]["completed"], "2")
            self.assertEqual(sum(int(point.get("enqueued", 0)) for point in stats["points"]), 2)

    def test_late_threshold(self) -> None:
        broker = self.broker()
        broker.enqueue()
        self.assertRegex(cli(broker, "queue", "get", "q").stdout, "late after +1m")
        cli(broker, "queue", "update", "q", "--late-threshold", "1ms").check_returncode()
        self.assertRegex(cli(broker, "status").stdout, r"\blate\b")
        cli(broker, "queue", "update", "q", "--late-threshold", "0s").check_returncode()
        broker.stop()
        broker.start()
        self.assertNotRegex(cli(broker, "status").stdout, r"\blate\b")
        self.assertRegex(cli(broker, "queue", "get", "q").stdout, "late after +never")
        reset = broker.web("UpdateQueue", {"queue": {"name": "q"}, "updateMask": "settings.lateThreshold"})
        self.assertEqual(reset["queue"]["settings"]["lateThreshold"], "60s")


if __name__ == "__main__":
    main()
