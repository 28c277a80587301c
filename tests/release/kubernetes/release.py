"""A Helm release in its own namespace, which enforces the restricted Pod Security Standard."""

import json
import re
from pathlib import Path

from control_plane import ControlPlane
from kubelet import Kubelet, Pod
from tools import BIN, CHART, ROOT, TIMEOUT_SECONDS, Json, eventually, plaintext_for, run, settings

WAIT = ("--wait", "--wait-for-jobs", f"--timeout={TIMEOUT_SECONDS}s")


class Release:
    def __init__(self, api: ControlPlane, kubelet: Kubelet, directory: Path) -> None:
        self._api, self._kubelet, self.directory = api, kubelet, directory
        self.namespace = directory.name
        self.service = f"penstock.{self.namespace}.svc.cluster.local"
        self.chart = CHART
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        api.call("POST", "namespaces", {"metadata": {"name": self.namespace, "labels": labels}})
        run("kubectl", "config", "set-context", "--current", f"--namespace={self.namespace}")
        directory.mkdir()

    def upgrade(self, *items: str, wait: bool = True) -> str:
        """Installs or upgrades the release, and keeps its earlier values."""
        flags = ["--install", "--reset-then-reuse-values", *settings(*plaintext_for(self.chart), *items)]
        return run("helm", "upgrade", "penstock", self.chart, *flags, *(WAIT if wait else ()))

    def use_next_version(self) -> None:
        run("helm", "package", CHART, "--version=99.0.0", "--app-version=99.0.0", "--destination", self.directory)
        self.chart = self.directory / "penstock-99.0.0.tgz"

    def uninstall(self) -> None:
        run("helm", "uninstall", "penstock", "--ignore-not-found")
        run("kubectl", "delete", "jobs,deployments,statefulsets", "--all")
        eventually("all pods are gone", lambda: not self._api.items(f"namespaces/{self.namespace}/pods"))

    def expect_log(self, component: str, text: str) -> None:
        """Waits until the last line of the component's newest pod contains the text."""

        def logs() -> list[str]:
            return [(pod.directory / "log").read_text().strip() for pod in self.history(component)[-1:]]

        eventually(f"{component} logs {text!r}", lambda: any(text in log.rpartition("\n")[2] for log in logs()))

    def create_secrets(self) -> None:
        """Runs the manual's commands."""
        page = (ROOT / "docs/operations/kubernetes.md").read_text()
        blocks = [
            block
            for block in re.findall(r"```sh\n(.*?)```", page, re.S)
            if "create secret" in block and "rclone" not in block
        ]
        script = "".join(blocks).replace(".jobs.svc", f".{self.namespace}.svc")
        run("bash", "-ec", f'cd "$1"; PATH=$2:$PATH\n{script}', "-", self.directory, BIN.resolve())

    def history(self, component: str) -> list[Pod]:
        pods = self._kubelet.history(self.namespace)
        return [pod for pod in pods if pod.labels["app.kubernetes.io/component"] == component]

    def pods(self, prefix: str) -> list[Pod]:
        pods = self._kubelet.history(self.namespace)
        return [pod for pod in pods if pod.name.startswith(prefix) and not pod.deleted.is_set()]

    def execute(self, prefix: str, *command: str) -> str:
        """Like kubectl exec."""
        pod = eventually(f"{prefix} exists", lambda: self.pods(prefix))[0]
        return pod.execute(*command)

    def penstock(self, *arguments: str) -> str:
        """Runs an idempotent command in the first broker's container, until it succeeds."""
        return eventually(f"{arguments} succeeds", lambda: [self.execute("penstock-0", "penstock", *arguments)])[0]

    def enqueue(self, queue: str, payload: str, *flags: str, task_type: str = "upper") -> str:
        return self.penstock("enqueue", queue, task_type, payload, f"--request-id={payload}", *flags).strip()

    def tasks(self, *flags: str) -> set[str]:
        return set(self.penstock("task", "list", "--limit=0", "--output=name", *flags).split())

    def curl(self, url: str, *flags: str) -> str:
        command = ("curl", "--silent", "--show-error", "--fail-with-body", *flags, url)
        return eventually(f"{url} responds", lambda: self.execute("penstock-worker-client", *command))

    def run_cron_job(self, name: str) -> None:
        run("kubectl", "create", "job", f"{name}-now", f"--from=cronjob/penstock-{name}")
        run("kubectl", "wait", f"job/{name}-now", "--for=condition=Complete", f"--timeout={TIMEOUT_SECONDS}s")

    def evict(self, pod: str) -> None:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        self._api.call("POST", f"namespaces/{self.namespace}/pods/{pod}/eviction", eviction)

    def get(self, resource: str) -> Json:
        return dict(json.loads(run("kubectl", "get", resource, "--output=json")))

    def diagnostics(self) -> str:
        logs = [
            f"--- {pod.name}, exit codes {pod.exit_codes}\n{(pod.directory / 'log').read_text()[-2000:]}"
            for pod in self._kubelet.history(self.namespace)
        ]
        return "\n".join([run("kubectl", "get", "events", "--field-selector=type=Warning"), *logs])
