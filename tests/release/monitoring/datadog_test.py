"""Datadog's OpenMetrics check with our configuration. Datadog's aggregator stub stands in for the Agent."""

import re
import unittest
from typing import Any

from datadog_checks.base import OpenMetricsBaseCheckV2
from datadog_checks.base.stubs import aggregator

from files import load
from harness.waiting import until
from installation import InstallationCase
from local_cluster import HTTP
from prometheus_api import get

BROKER, WORKER = load("datadog/conf.yaml")["instances"]
QUEUES = [f"q{number}" for number in range(200)]


def create_check(instance: dict[str, Any], target: str) -> Any:
    endpoint = re.sub(r"127\.0\.0\.1:\d+", target, instance["openmetrics_endpoint"])
    overrides = {"openmetrics_endpoint": endpoint, "skip_proxy": True, "timeout": 120}
    return OpenMetricsBaseCheckV2("openmetrics", {}, [instance | overrides])


def total(name: str, *tags: str) -> float:
    return float(sum(metric.value for metric in aggregator.metrics(name) if set(tags) <= set(metric.tags)))


class Datadog(InstallationCase):
    def collect(self, check: Any, name: str, value: float, *tags: str) -> list[str]:
        """Runs the check until the metric has the value. Returns the check's warnings."""

        def has_value() -> bool:
            aggregator.reset()
            self.assertEqual(check.run(), "")
            return total(name, *tags) == value

        until(f"{name} is {value}", has_value)
        return list(check.get_warnings())

    def test_nothing_is_dropped_at_200_queues(self) -> None:
        self.start_standalone()
        self.start_worker(*QUEUES)
        for queue in QUEUES:
            self.penstock("enqueue", queue, "succeed", "x")
            self.penstock("schedule", "create", queue, queue, "succeed", "x", "--every=8760h")
        [target] = self.broker_targets
        check = create_check(BROKER, target)
        self.collect(check, "penstock.type_run_seconds.count", 200)
        series = re.findall(r"^\w+\b(?<!_bucket)", get(f"http://{target}/metrics"), re.M)
        self.assertEqual(self.collect(check, "penstock.tasks_finished.rate", 200, "outcome:completed"), [])
        submitted = sum(len(aggregator.metrics(name)) for name in aggregator.metric_names)
        print(f"the check submitted {submitted} series")
        self.assertGreaterEqual(submitted, len(series))
        for queue in QUEUES:
            self.assertEqual(total("penstock.task_run_seconds.count", f"queue:{queue}"), 1)
        self.assertGreater(total("penstock.disk_free_bytes"), 0)
        aggregator.assert_metric_has_tag_prefix("penstock.build_info", "penstock_version:")
        aggregator.assert_service_check("penstock.openmetrics.health", check.OK)
        aggregator.assert_no_duplicate_metrics()

        with self.subTest("Datadog's default limit drops series, but not those of the disk"):
            instance = {key: value for key, value in BROKER.items() if key != "max_returned_metrics"}
            warnings = self.collect(create_check(instance, target), "penstock.queues", 200)
            self.assertIn("exceeded limit of 2000", "".join(warnings))
            self.assertGreater(total("penstock.disk_free_bytes"), 0)

        check = create_check(WORKER, self.worker_target)
        self.assertEqual(self.collect(check, "penstock.worker.attempts.count", 200, "outcome:completed"), [])
        self.assertEqual(total("penstock.worker.connected"), 1)

    def test_a_new_leader_does_not_count_old_tasks_again(self) -> None:
        self.start_cluster()
        self.start_worker("mail")
        checks = {name: create_check(BROKER, self.cluster.address(name, HTTP)) for name in self.cluster.brokers}
        self.penstock("enqueue", "mail", "succeed", "x", "--wait")
        self.penstock("enqueue", "mail", "fail", "x", "--max-attempts=1")
        leader = self.cluster.await_well()
        self.collect(checks.pop(leader), "penstock.queue_tasks", 1, "state:dead")
        for check in checks.values():
            self.collect(check, "penstock.cluster_role", 1, "role:follows")

        self.cluster.end(leader)
        self.collect(checks[self.cluster.await_well(*checks)], "penstock.queue_tasks", 1, "state:dead")
        # The Agent reports the first value of such a series as new events.
        recounted = [
            metric
            for name in aggregator.metric_names
            for metric in aggregator.metrics(name)
            if "queue:mail" in metric.tags and metric.type == aggregator.MONOTONIC_COUNT and metric.value
        ]
        self.assertEqual(recounted, [])
        aggregator.assert_metric("penstock.tasks_enqueued.rate", 2, metric_type=aggregator.RATE)


if __name__ == "__main__":
    unittest.main()
