"""Installs and upgrades the chart with a real control plane, and runs its pods. Start it with `run install`."""

import json
import os
import re
import unittest
from functools import partial
from pathlib import Path

from control_plane import ApiError
from fixture import CLUSTER_TLS, KubernetesTest
from kubelet import ZONES, http_status
from release import Release
from tools import BIN, ROOT, CommandError, eventually, run


class Install(KubernetesTest):
    def test_single_broker_upgrade(self) -> None:
        with self.release("single") as release:
            self.assertIn("WARNING: Traffic is not encrypted", release.upgrade())
            release.upgrade("small", "workers")
            for host in ("penstock", "penstock.single", "penstock.single.svc", release.service):
                release.curl(f"http://{host}:7423/penstock.v1.AdminService/ListQueues", "--json", "{}")
            with self.no_task_is_lost(release):
                release.use_next_version()
                release.upgrade("backup.enabled=true")
            self.assertEqual([pod.exit_codes for pod in release.history("broker")], [[0], [0], []])
            volume = release.get("pvc/data-penstock-0")["spec"]["volumeName"]
            self.assertEqual((self.directory / "volumes" / volume / "data").stat().st_mode & 0o777, 0o700)

            # A broker with a full disk stays in the Service, so that workers can drain it.
            release.penstock("queue", "pause", "mail")
            task = release.enqueue("mail", "waiting")
            release.upgrade("broker.config.disk.watermark=1000TiB")
            self.assertEqual(http_status(release.pods("penstock-0")[0].address, 7421, "/readyz"), 503)
            release.penstock("queue", "resume", "mail")
            self.assertEqual(release.penstock("task", "result", task).strip(), "WAITING")

            release.upgrade("broker.config.limits.memory=plenty", wait=False)
            eventually("the broker rejects the value", lambda: 78 in release.history("broker")[-1].exit_codes)
            run("helm", "rollback", "penstock")
            self.assertIn(task, release.tasks())

    def test_secure_cluster_rolling_restart(self) -> None:
        with self.release("rolling") as release:
            release.create_secrets()
            self.assertNotIn("WARNING", release.upgrade("small", "workers", "cluster", "secure", CLUSTER_TLS))
            release.penstock("cluster", "status")
            self.assertEqual(len({pod.spec["nodeName"] for pod in release.history("broker")}), 3)
            with self.no_task_is_lost(release):
                release.use_next_version()
                release.upgrade()
                self.assertEqual([pod.exit_codes for pod in release.history("broker")], [[0]] * 3 + [[]] * 3)
                self.assertEqual([pod.exit_codes[-1] for pod in release.history("bootstrap")], [0, 0])
                self.assertEqual(len(release.history("etcd")), 3)
                release.upgrade("cluster.etcd.pod.annotations.restart=now")
                self.assertEqual(len(release.history("etcd")), 6)
                self.check_disruption_budget(release)
            release.penstock("cluster", "status")
            self.check_token_rotation(release)

    def check_disruption_budget(self, release: Release) -> None:
        run("kubectl", "cordon", *ZONES)
        try:
            for name in ("penstock", "penstock-etcd"):
                allowed = "--for=jsonpath={.status.disruptionsAllowed}=1"
                eventually("a disruption is allowed", partial(run, "kubectl", "wait", f"pdb/{name}", allowed))
                release.evict(f"{name}-1")
                with self.assertRaisesRegex(ApiError, "disruption budget"):
                    release.evict(f"{name}-2")
            release.enqueue("mail-later", "during-drain", "--delay=1d")
        finally:
            run("kubectl", "uncordon", *ZONES)

    def check_token_rotation(self, release: Release) -> None:
        access = release.directory / "access.yaml"
        token = run(BIN / "penstock", "access", "token", "create", "app", "--file", access).strip()
        command = ("env", "-uPENSTOCK_TOKEN_FILE", f"PENSTOCK_TOKEN={token}", "penstock", "access", "whoami")
        with self.assertRaisesRegex(CommandError, "exited with 4"):
            release.execute("penstock-worker-client", *command)
        patch = json.dumps({"stringData": {"access.yaml": access.read_text()}})
        run("kubectl", "patch", "secret/penstock-access", "--patch", patch)
        for pod in release.history("broker"):
            pod.update_projected_volumes()
        eventually("the new token works", lambda: release.execute("penstock-worker-client", *command))

    def test_single_broker_restore(self) -> None:
        with self.release("restore") as release:
            release.upgrade("small", "backup.enabled=true", "broker.config.backup.keep_logs=2d")
            before = release.enqueue("mail", "before")
            release.run_cron_job("backup")
            after = release.enqueue("mail", "after")
            with self.assertRaisesRegex(CommandError, "needs a new persistence.directory"):
                release.upgrade("restore.enabled=true")
            release.upgrade("restore.enabled=true", "persistence.directory=failed", "restore.backup=99", wait=False)
            eventually("the restore fails", lambda: any(any(pod.exit_codes) for pod in release.history("restore")))
            with self.assertRaisesRegex(CommandError, "has not succeeded"):
                release.upgrade("restore.enabled=false")
            run("helm", "rollback", "penstock")
            self.assertEqual(release.tasks(), {before, after})

            release.upgrade("restore.enabled=true", "persistence.directory=restored", "restore.logsFrom=data")
            release.upgrade("restore.enabled=false")
            self.assertEqual(release.tasks(), {before, after})
            with self.assertRaisesRegex(CommandError, 'set it to "restored"'):
                release.upgrade("persistence.directory=data")

            # Only the backups survive.
            release.uninstall()
            run("kubectl", "delete", "pvc/data-penstock-0")
            claim = "backup.persistence.existingClaim=penstock-backups"
            release.upgrade("small", "backup.enabled=true", claim, "restore.enabled=true")
            release.upgrade("restore.enabled=false")
            self.assertEqual(release.tasks(), {before})
            release.run_cron_job("backup")

    def test_partitioned_cluster_restore(self) -> None:
        with self.release("partitions") as release:
            release.create_secrets()
            partitions = "broker.config.cluster.partitions={sms}"
            release.upgrade("small", "cluster", "secure", CLUSTER_TLS, "backup.enabled=true", partitions)
            saved = {release.enqueue(queue, "before") for queue in ("mail", "sms")}
            release.run_cron_job("backup")
            for queue in ("mail", "sms"):
                release.enqueue(queue, "after")
            release.upgrade("restore.enabled=true", "persistence.directory=restored")
            release.upgrade("restore.enabled=false", wait=False)
            release.penstock("cluster", "resume")
            release.penstock("cluster", "status")
            self.assertEqual(release.tasks(), saved)

    def test_a_new_cluster_restores_an_off_site_copy(self) -> None:
        password = run("rclone", "obscure", "secret").strip()
        config = f"--from-literal=rclone.conf=[offsite]\ntype = crypt\nremote = /bucket\npassword = {password}\n"
        values = ("small", "cluster", "offsite", "broker.config.cluster.partitions={sms}")
        with self.release("lost") as release:
            run("kubectl", "create", "secret", "generic", "rclone", config)
            release.upgrade(*values)
            eventually("a scheduled backup exists", lambda: "default" in release.penstock("backup", "list"))
            saved = {release.enqueue(queue, "before") for queue in ("mail", "sms")}
            release.run_cron_job("backup")
            release.run_cron_job("offsite")
        with self.release("recovered") as release:
            run("kubectl", "create", "secret", "generic", "rclone", config)
            release.upgrade(*values, "restore.enabled=true", "restore.offsite=latest")
            release.upgrade("restore.enabled=false", "restore.offsite=", wait=False)
            release.penstock("cluster", "resume")
            release.upgrade()
            self.assertEqual(release.tasks(), saved)
            release.run_cron_job("backup")
            release.run_cron_job("offsite")

    def test_zones(self) -> None:
        for node, zone in ZONES.items():
            run("kubectl", "label", "node", node, f"topology.kubernetes.io/zone={zone}")
        self.addCleanup(run, "kubectl", "label", "nodes", "--all", "topology.kubernetes.io/zone-")
        with self.release("zones") as release:
            release.upgrade("small", "cluster", "cluster.zones.fromNodes=true")
            for component in ("etcd", "broker"):
                zones = {pod.name: ZONES[pod.spec["nodeName"]] for pod in release.history(component)}
                self.assertCountEqual(zones.values(), ("east", "west", "north"))
            status = json.loads(release.penstock("cluster", "status", "--output=json"))
            self.assertEqual({broker["name"]: broker["zone"] for broker in status["brokers"]}, zones)

    def test_service_account_tokens_ingress_and_extra_containers(self) -> None:
        page = (ROOT / "docs/operations/kubernetes.md").read_text()
        [access] = re.findall(r"```yaml\n(# access.yaml.*?)```", page, re.S)
        issuer = self.api.call("GET", "/.well-known/openid-configuration")["issuer"]
        access = re.sub(r" url: \S+", f" url: {issuer}", access)
        with self.release("jobs") as release:
            run("kubectl", "create", "secret", "generic", "penstock-access", f"--from-literal=access.yaml={access}")
            for account in ("penstock-admin", "app"):
                run("kubectl", "create", "serviceaccount", account)
            release.upgrade("small", "workers", "service-accounts", "extras")
            self.assertEqual(release.penstock("task", "result", release.enqueue("mail", "hi")).strip(), "HI")
            with self.assertRaisesRegex(CommandError, "oidc:k8s:system:serviceaccount:jobs:app"):
                release.execute("penstock-worker-client", "penstock", "enqueue", "other", "upper", "x")

            [rule] = release.get("ingress/penstock")["spec"]["rules"]
            url = f"http://penstock:7423{rule['http']['paths'][0]['path']}/"
            self.assertIn("<title>", release.curl(url, "--header", f"Host: {rule['host']}"))
            # The init container creates the log's directory, the broker writes the file, and the sidecar prints it.
            eventually(
                "the sidecar prints",
                lambda: "resources" in (release.pods("penstock-0")[0].directory / "log").read_text(),
            )

    def test_conversion_to_a_cluster_and_lost_volumes(self) -> None:
        with self.release("convert") as release:
            release.upgrade("small")
            task = release.enqueue("mail", "standalone")
            release.upgrade("cluster", wait=False)
            eventually("a bootstrap has failed", lambda: any(any(p.exit_codes) for p in release.history("bootstrap")))
            run("kubectl", "delete", "pod/penstock-0")
            release.penstock("cluster", "status")
            self.assertEqual(release.tasks(), {task})
            with self.assertRaisesRegex(CommandError, "this release is a cluster"):
                release.upgrade("cluster.enabled=false", "broker.config.cluster=null")

            release.upgrade("cluster.etcd.initialClusterState=existing")
            member = partial(release.execute, "penstock-etcd-0", "etcdctl", "member")
            rows = [line.split(", ") for line in eventually("etcd responds", partial(member, "list")).splitlines()]
            [(identifier, _, name, url, *_)] = [row for row in rows if row[2] == "penstock-etcd-2"]
            eventually("the member is removed", partial(member, "remove", identifier))
            eventually("the member is added", partial(member, "add", name, f"--peer-urls={url}"))
            for pod in (name, "penstock-0"):
                run("kubectl", "delete", f"pvc/data-{pod}", f"pod/{pod}")
                release.penstock("cluster", "status")
            self.assertEqual(release.tasks(), {task})

    def test_autoscaling_and_scraping(self) -> None:
        crd = Path(os.environ["KEDA_SOURCE"]) / "config/crd/bases/keda.sh_scaledobjects.yaml"
        run("kubectl", "create", "--filename", crd)
        eventually("the CRD is served", lambda: run("kubectl", "get", "scaledobjects", "--output=json"))
        with self.release("scaling") as release:
            release.create_secrets()
            pool = ("workers.mail.autoscaling.enabled=true", "workers.mail.config.labels.zone=eu")
            release.upgrade("small", "workers", "secure", "metrics.annotations=true", *pool)
            scraped = ""
            for pod in release.get("pods")["items"]:
                if port := (annotations := pod["metadata"].get("annotations", {})).get("prometheus.io/port"):
                    scraped += release.curl(
                        f"http://{pod['status']['podIP']}:{port}{annotations['prometheus.io/path']}"
                    )
            self.assertIn("\npenstock_worker_slots 4", scraped)
            self.assertIn("\npenstock_build_info", scraped)

            scaled = release.get("scaledobject/penstock-worker-mail")["spec"]
            trigger, deployment = scaled["triggers"][0]["metadata"], f"deployment/{scaled['scaleTargetRef']['name']}"

            def demand() -> int:
                return int(json.loads(release.curl(trigger["url"]))[trigger["valueLocation"]])

            self.assertEqual(trigger["targetValue"], "3")
            self.assertEqual(demand(), 0)
            held, worker = self.hold_task(release)
            eventually("the running task counts", lambda: demand() == 1)
            run("kubectl", "scale", deployment, "--replicas=0")
            eventually("the worker drains", lambda: http_status(worker.address, 7424, "/readyz") == 503)
            (worker.directory / "tmp/go").touch()
            self.assertEqual(eventually("the worker has exited", lambda: worker.exit_codes), [0])
            self.assertEqual(release.tasks("--state=completed"), {held})
            eventually("there is no demand", lambda: demand() == 0)

            release.upgrade("workers.mail.concurrency=2")
            self.assertEqual(release.get(deployment)["spec"]["replicas"], 0)
            task = release.enqueue("mail", "wake", "--worker-label=zone=eu")
            eventually("the waiting task counts", lambda: demand() == 1)
            run("kubectl", "scale", deployment, "--replicas=1")
            self.assertEqual(release.penstock("task", "result", task).strip(), "WAKE")


if __name__ == "__main__":
    unittest.main()
