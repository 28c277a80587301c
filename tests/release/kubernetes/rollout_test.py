"""Upgrades clusters with the real StatefulSet controller and real brokers. Start it with `run rollout`."""

import os
import re
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from fixture import KubernetesTest
from harness.old_build import old_worker_build
from release import WAIT, Release
from tools import (
    CHART,
    PLAINTEXT,
    RELEASED,
    ROOT,
    TIMEOUT_SECONDS,
    WITHOUT_ROLLOUT_CONTROLLER,
    CommandError,
    eventually,
    plaintext_for,
    released_chart,
    run,
    settings,
)

BROKERS = ["penstock-2", "penstock-1", "penstock-0"]


def replaced(release: Release, component: str = "broker") -> list[str]:
    return [pod.name for pod in release.history(component)[3:]]


class Rollout(KubernetesTest):
    def assert_safe_and_complete(self, release: Release) -> None:
        for component, name in (("broker", "penstock"), ("etcd", "penstock-etcd")):
            pods = release.history(component)
            self.assertLessEqual({pod.ready_peers for pod in pods}, {None, 2})
            revision = release.get(f"statefulset/{name}")["status"]["updateRevision"]
            self.assertEqual([pod.labels["controller-revision-hash"] for pod in pods if pod.ready], [revision] * 3)

    def stop(self, release: Release, name: str) -> None:
        self.kubelet.down.add(name)
        eventually(f"{name} is down", lambda: not release.pods(name)[0].ready)

    def test_upgrade_from_the_released_chart_while_members_are_down(self) -> None:
        old_worker_build(RELEASED)  # now, so that it does not delay a pod
        with self.release("released") as release:
            release.chart = released_chart(release.directory)
            release.upgrade("small", "cluster", "workers", f"image.tag={RELEASED},workerDefaults.image.tag={RELEASED}")
            release.chart = CHART
            with self.no_task_is_lost(release), ThreadPoolExecutor() as pool:
                members = ("penstock-etcd-0", "penstock-0")
                for name in members:
                    self.stop(release, name)
                changes = "image.tag=next,cluster.etcd.resources.requests.cpu=300m"
                upgrade = pool.submit(release.upgrade, changes)
                eventually("both are replaced", lambda: replaced(release) and replaced(release, "etcd"))
                for name in members:
                    release.expect_log("rollout", f"{name} is not running")
                    self.assertEqual(replaced(release), ["penstock-0"])
                    self.assertFalse(upgrade.done())
                    self.kubelet.down.remove(name)
                upgrade.result()
                self.assert_safe_and_complete(release)

    def test_a_bad_upgrade_stops_one_broker_until_the_rollback(self) -> None:
        with self.release("bad") as release:
            release.upgrade("small", "cluster")
            release.upgrade("broker.env[0].name=PENSTOCK_LIMITS__MEMORY,broker.env[0].value=plenty", wait=False)
            eventually("a broker fails twice", lambda: release.history("broker")[-1].exit_codes[:2] == [78, 78])
            release.expect_log("rollout", "penstock-2 is not running")
            self.stop(release, "penstock-1")
            release.expect_log("rollout", "penstock-1 is down, and keeps its revision")
            self.kubelet.down.clear()
            eventually("the broker is back", lambda: release.pods("penstock-1")[0].ready)
            release.enqueue("mail", "meanwhile")
            run("helm", "rollback", "penstock", *WAIT)
            self.assert_safe_and_complete(release)
            self.assertEqual(replaced(release), ["penstock-2"] * 2)

    def test_an_upgrade_repairs_a_cluster_that_never_became_ready(self) -> None:
        with self.release("unready") as release:
            release.upgrade("small", "cluster", "cluster.etcd.endpoints={127.0.0.1:2379}", wait=False)
            release.expect_log("rollout", "is not ready")
            release.upgrade("cluster.etcd.endpoints=null")
            release.penstock("cluster", "status")

    def test_a_namespace_administrator(self) -> None:
        with self.release("tenant") as release, mock.patch.dict(os.environ, HELM_KUBEASUSER="ann"):
            run("kubectl", "create", "rolebinding", "ann", "--clusterrole=admin", "--user=ann")
            release.chart = released_chart(release.directory, WITHOUT_ROLLOUT_CONTROLLER)
            release.upgrade("small", "cluster")
            release.chart = CHART
            with self.assertRaisesRegex(CommandError, "statefulsets/status"):
                release.upgrade()
            self.assertEqual([one["metadata"]["generation"] for one in release.get("statefulsets")["items"]], [1, 1])

            self.stop(release, "penstock-0")
            eventually("Kubernetes knows", lambda: release.get("sts/penstock")["status"].get("readyReplicas") == 2)
            with self.assertRaisesRegex(CommandError, "would stop a second one"):
                release.upgrade("cluster.rollout.enabled=false")
            self.kubelet.down.clear()

            only = "--show-only=templates/cluster/rollout-rbac.yaml"
            run(
                "kubectl",
                "apply",
                "--filename=-",
                stdin=run("helm", "template", "penstock", CHART, only, *settings(PLAINTEXT, "cluster")),
            )
            release.upgrade("cluster.rollout.createRbac=false")
            self.assert_safe_and_complete(release)

    def test_the_documented_restart_waits_and_spares_a_pod_that_only_looks_down(self) -> None:
        page = (ROOT / "docs/operations/kubernetes.md").read_text()
        restart, wait = (re.findall(rf"(?m)^kubectl rollout {verb} [^#\n]*", page)[0] for verb in ("restart", "status"))
        with self.release("misreported") as release:
            release.upgrade("small", "cluster")
            [failed], [serving] = release.pods("penstock-0"), release.pods("penstock-2")
            failed.silent = True
            self.stop(release, failed.name)
            serving.misreport(started=False)
            run(*restart.split())
            with self.assertRaisesRegex(CommandError, "timed out"):
                run(*wait.split(), "--timeout=1s")
            release.expect_log("rollout", "penstock-2 is running, although")
            serving.misreport(started=True)
            release.expect_log("rollout", "penstock-0 fails its readiness probe")
            self.assertEqual(replaced(release), [])

            serving.report_again()
            failed.report_again()
            eventually("the failed pod is replaced", lambda: replaced(release))
            self.kubelet.down.clear()
            run(*wait.split(), f"--timeout={TIMEOUT_SECONDS}s")
            self.assertEqual(replaced(release), ["penstock-0", "penstock-2", "penstock-1"])
            self.assert_safe_and_complete(release)

    def test_kubectl_apply_and_restart(self) -> None:
        def apply(*items: str, chart: Path = CHART) -> None:
            flags = settings(*plaintext_for(chart), "small", "cluster", *items)
            manifest = run("helm", "template", "penstock", chart, *flags)
            run("kubectl", "apply", "--filename=-", stdin=manifest)

        def wait(resource: str = "deployment/penstock-rollout") -> None:
            run("kubectl", "rollout", "status", resource, f"--timeout={TIMEOUT_SECONDS}s")

        with self.release("applied") as release:
            apply(chart=released_chart(release.directory))
            wait("statefulset/penstock")
            wait("statefulset/penstock-etcd")
            apply("podDisruptionBudget.maxUnavailableBrokers=0")
            wait()
            self.assertEqual(replaced(release), BROKERS)

            # Kubernetes has not noticed yet that a node has failed.
            apply()
            [failed] = release.pods("penstock-0")
            failed.silent = True
            self.stop(release, failed.name)
            run("kubectl", "rollout", "restart", "statefulset/penstock")
            release.expect_log("rollout", "penstock-0 fails its readiness probe")

            run("kubectl", "patch", "pdb/penstock", '--patch={"spec": {"maxUnavailable": 0}}')
            self.kubelet.down.clear()
            eventually("the broker is back", lambda: failed.ready)
            failed.silent = False
            release.expect_log("rollout", "disruption budget")
            self.assertEqual(replaced(release), BROKERS)
            apply()
            wait()
            self.assertEqual(replaced(release), BROKERS * 2)
            self.assert_safe_and_complete(release)


if __name__ == "__main__":
    unittest.main()
