"""Installs and upgrades the chart with a real control plane, and runs its pods. Start it with `run install`."""

import itertools
import json
import os
import tempfile
import threading
import unittest
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from control_plane import ApiError, ControlPlane
from kubelet import Kubelet, Pod, http_status
from network import Network
from release import Release
from tools import BIN, CommandError, eventually, run

CLUSTER_TLS = "cluster.tls.secretName=penstock-cluster-tls"


class Install(unittest.TestCase):
    directory: Path
    api: ControlPlane
    kubelet: Kubelet

    @classmethod
    def setUpClass(cls) -> None:
        os.umask(0o022)
        stack = cls.enterClassContext(ExitStack())
        cls.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="penstock_kubernetes_")))
        cls.api = ControlPlane(stack, cls.directory)
        cls.kubelet = Kubelet(cls.api, Network(stack, cls.directory, cls.api), cls.directory)
        stack.callback(cls.kubelet.close)

    @contextmanager
    def release(self, namespace: str) -> Iterator[Release]:
        release = Release(self.api, self.kubelet, self.directory / namespace)
        try:
            yield release
        except Exception as error:
            error.add_note(release.diagnostics())
            raise
        finally:
            release.uninstall()

    def hold_task(self, release: Release) -> tuple[str, Pod]:
        """Starts a task that runs until its worker has the file /tmp/go."""
        task = release.enqueue("mail", "held", "--max-attempts=1", task_type="hold")
        eventually("the task runs", lambda: release.execute("penstock-worker-mail", "cat", "/tmp/starts"))
        return task, release.pods("penstock-worker-mail")[0]

    @contextmanager
    def no_task_is_lost(self, release: Release) -> Iterator[None]:
        """Keeps one task running, and enqueues others through the Service."""
        held, worker = self.hold_task(release)
        acknowledged = {held}
        done = threading.Event()

        def produce() -> None:
            for number in itertools.count():
                command = ("penstock", "enqueue", "mail", "upper", "x", f"--request-id={number}")
                enqueue = partial(release.execute, "penstock-worker-client", *command, f"-e{release.service}:7420")
                acknowledged.add(eventually("an enqueue succeeds", enqueue).strip())
                if done.wait(1):
                    return

        with ThreadPoolExecutor() as pool:
            producer = pool.submit(produce)
            try:
                yield
            finally:
                done.set()
            producer.result()
        worker.execute("touch", "/tmp/go")
        eventually("all tasks have finished", lambda: not release.tasks("--state=available,running,retryable"))
        self.assertEqual(release.tasks("--queue=mail", "--state=completed"), acknowledged)
        self.assertEqual(worker.execute("cat", "/tmp/starts"), "started\n")
        self.assertEqual(worker.exit_codes, [])
        print(f"{len(acknowledged)} tasks were acknowledged and completed")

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
        run("kubectl", "cordon", "node-a", "node-b", "node-c")
        try:
            for name in ("penstock", "penstock-etcd"):
                allowed = "--for=jsonpath={.status.disruptionsAllowed}=1"
                eventually("a disruption is allowed", partial(run, "kubectl", "wait", f"pdb/{name}", allowed))
                release.evict(f"{name}-1")
                with self.assertRaisesRegex(ApiError, "disruption budget"):
                    release.evict(f"{name}-2")
            release.enqueue("mail-later", "during-drain", "--delay=1d")
        finally:
            run("kubectl", "uncordon", "node-a", "node-b", "node-c")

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
            release.back_up()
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
            release.back_up()

    def test_partitioned_cluster_restore(self) -> None:
        with self.release("partitions") as release:
            release.create_secrets()
            partitions = "broker.config.cluster.partitions={sms}"
            release.upgrade("small", "cluster", "secure", CLUSTER_TLS, "backup.enabled=true", partitions)
            saved = {release.enqueue(queue, "before") for queue in ("mail", "sms")}
            release.back_up()
            for queue in ("mail", "sms"):
                release.enqueue(queue, "after")
            release.upgrade("restore.enabled=true", "persistence.directory=restored")
            release.upgrade("restore.enabled=false", wait=False)
            for partition in (0, 1):
                release.penstock("cluster", "begin", "--anew", "--accept-loss", f"--partition={partition}")
            release.penstock("cluster", "status")
            self.assertEqual(release.tasks(), saved)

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
