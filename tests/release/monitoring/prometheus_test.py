"""The dashboard's queries and the alert rules, in a real Prometheus that scrapes real brokers and a worker."""

import json
import re
import shutil
import unittest
from typing import Any

from dashboard import DASHBOARD, queries
from files import MONITORING, ROOT, alert_rules, load
from harness.waiting import until
from installation import PROMETHEUS, InstallationCase
from prometheus_api import Prometheus

# These depend on the speed of the test machine.
LOAD_ALERTS = {"PenstockCommitsSlow", "PenstockMetricsIncomplete", "PenstockReplicationLag"}
CLUSTER_PANELS = {"Partitions led", "Cluster problems", "Replication lag", "etcd latency (p99)"}
# These need a finding, TLS, an access file, a finished scrub or a rejected connection.
CONDITIONAL_METRICS = {
    "penstock_backup_offsite_stale",
    "penstock_finding",
    "penstock_tls_certificate_left_seconds",
    "penstock_access_file_valid",
    "penstock_access_issuer_up",
    "penstock_access_token_left_seconds",
    "penstock_quota_rejected_total",
    "penstock_scrub_damaged_files",
    "penstock_connections_refused_total",
}


class Scraping(InstallationCase):
    def start_prometheus(self, config: dict[str, Any], **labels: str) -> None:
        config["global"] |= {"scrape_interval": "2s", "evaluation_interval": "1s"}
        targets = {"127.0.0.1:7421": self.broker_targets, "127.0.0.1:7424": [self.worker_target]}
        for job in config["scrape_configs"]:
            [group] = job["static_configs"]
            group |= {"targets": targets[group["targets"][0]], "labels": labels}
        (self.directory / "prometheus.yaml").write_text(json.dumps(config))
        shutil.copy(MONITORING / "prometheus/alerts.yaml", self.directory)
        address = self.cluster.address("a", PROMETHEUS)
        options = ["--config.file=prometheus.yaml", "--storage.tsdb.path=tsdb", f"--web.listen-address={address}"]
        self.launch("prometheus", ["prometheus", *options])
        self.prometheus = Prometheus(f"http://{address}")
        self.prometheus.await_values("sum(up)", len(self.broker_targets) + 1)

    def run_workload(self) -> None:
        self.penstock("throttle", "create", "breaker", "--queue=unused", "--circuit-breaker")
        self.penstock("schedule", "create", "rare", "other", "succeed", "x", "--every=8760h")
        self.penstock("backup", "create")
        # A rate needs two samples that differ.
        for _ in range(2):
            self.penstock("enqueue", "mail", "succeed", "x", "--wait")
            self.prometheus.await_data("penstock_type_run_seconds_count")
            self.prometheus.await_data("penstock_worker_handler_seconds_count")

    def await_panels(self, panels: dict[str, list[str]]) -> None:
        # A healthy broker has no findings.
        for title in panels.keys() - {"Findings"}:
            for expression in panels[title]:
                self.prometheus.await_data(expression)

    def await_alerts(self, *names: str) -> None:
        wanted = {f"Penstock{name}" for name in names}
        until(f"{wanted} are active", lambda: wanted <= self.prometheus.active_alerts())
        self.assertNotIn("error expanding template", json.dumps(self.prometheus.rules()))

    def await_no_alerts(self) -> None:
        until("every rule evaluates", lambda: {rule["health"] for rule in self.prometheus.rules()} == {"ok"})
        until("no alert is active", lambda: self.prometheus.active_alerts() <= LOAD_ALERTS)

    def test_standalone(self) -> None:
        self.start_standalone()
        self.start_worker("mail")
        self.start_prometheus(load("prometheus/prometheus.yaml"))
        self.await_alerts("BackupMissing")
        self.run_workload()
        panels = queries(self.prometheus)
        self.await_panels({title: panels[title] for title in panels.keys() - CLUSTER_PANELS})
        self.await_no_alerts()

        for _ in range(10):
            self.penstock("enqueue", "mail", "fail", "x", "--max-attempts=1")
        self.penstock("enqueue", "orphan", "succeed", "x")
        self.await_alerts("DeadTasks", "HighFailureRate", "NoWorker")
        self.prometheus.await_values(panels["Dead tasks"][0], 10)
        self.prometheus.await_data(panels["Findings"][0])
        self.prometheus.await_values(queries(self.prometheus, queue="orphan")["Dead tasks"][0], 0)
        self.penstock("queue", "pause", "orphan")
        self.await_alerts("QueuePaused")
        self.prometheus.await_values('penstock_finding{code="no-worker", severity="notice", subject="orphan"}', 1)
        self.cluster.end("a")
        self.await_alerts("BrokerDown", "WorkerDisconnected")

    def test_partitions_and_failover(self) -> None:
        self.start_cluster("--cluster.partitions=mail", "--limits.memory=2GiB")
        self.start_worker("mail")
        labels = {"cluster": "east", "namespace": "prod"}
        self.start_prometheus(load("prometheus/prometheus.yaml"), **labels)
        self.run_workload()
        panels = queries(self.prometheus)
        self.await_panels(panels)
        self.await_panels(queries(self.prometheus, **labels, queue="mail", worker_job="penstock-worker"))
        self.await_no_alerts()

        used = {name for rule in alert_rules() for name in re.findall(r"penstock_\w+", rule["expr"])}
        of_relay = {name for name in used if name.startswith("penstock_relay_")}
        for name in of_relay:
            self.assertIn(f"`{name}`", (ROOT / "docs/reference/connectors.md").read_text())
        for name in used - of_relay - CONDITIONAL_METRICS:
            self.prometheus.await_data(name)
        for name in CONDITIONAL_METRICS:
            self.assertIn(f"`{name}`", (ROOT / "docs/reference/metrics.md").read_text())

        self.penstock("enqueue", "mail", "fail", "x", "--max-attempts=1")
        self.await_alerts("DeadTasks")
        active_since = 'ALERTS_FOR_STATE{alertname="PenstockDeadTasks"}'
        [before] = until("the alert is stored", lambda: self.prometheus.values(active_since))
        leader = self.cluster.await_well(partition=1)
        self.cluster.end(leader)
        self.await_alerts("BrokerDown", "ClusterDegraded")
        self.prometheus.await_values(panels["Brokers up"][0], 2)
        self.prometheus.await_values(panels["Dead tasks"][0], 1)
        self.assertEqual(self.prometheus.values(active_since), [before])

    def test_the_scrape_configuration_of_the_collector(self) -> None:
        self.start_standalone()
        self.start_worker("mail")
        self.start_prometheus(load("opentelemetry/collector.yaml")["receivers"]["prometheus"]["config"])
        self.prometheus.await_values('penstock_build_info{job="penstock-broker"}', 1)
        self.prometheus.await_values('penstock_worker_connected{job="penstock-worker"}', 1)


class Provisioning(unittest.TestCase):
    def test_the_data_source_is_a_variable(self) -> None:
        """An export for sharing refers to ${DS_PROMETHEUS}, which only the import dialog resolves."""
        source, *variables = DASHBOARD["templating"]["list"]
        self.assertEqual((source["name"], source["type"]), ("datasource", "datasource"))
        for item in [*variables, *DASHBOARD["panels"]]:
            if item["type"] != "row":
                self.assertEqual(item["datasource"], {"type": "prometheus", "uid": "${datasource}"})


if __name__ == "__main__":
    unittest.main()
