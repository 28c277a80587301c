"""Stands in for the kubelets of four nodes: runs scheduled pods, probes them and reports their status."""

import re
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from http.client import HTTPConnection, HTTPException
from pathlib import Path

import volumes
from control_plane import API_SERVICE, ApiError, ControlPlane
from network import GATEWAY, Network
from runtime import Container, Sandbox
from tools import CommandError, Json

ZONES = {"node-a": "east", "node-b": "west", "node-c": "north", "node-d": "east"}


def http_status(address: str, port: int, path: str, timeout: float = 60) -> int | None:
    try:
        with closing(HTTPConnection(address, port, timeout=timeout)) as connection:
            connection.request("GET", path)
            return connection.getresponse().status
    except (OSError, HTTPException):
        return None


class Probe:
    """A probe that the container does not define always passes."""

    def __init__(self, container: Json, kind: str, address: str) -> None:
        self._spec, self._address = container.get(kind), address
        self._ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
        self._due, self._failures = 0.0, 0
        self.passing, self.failed = self._spec is None, False

    def poll(self) -> None:
        if self._spec is None or time.monotonic() < self._due:
            return
        self._due = time.monotonic() + self._spec["periodSeconds"]
        request = self._spec["httpGet"]
        status = http_status(self._address, self._ports[request["port"]], request["path"], self._spec["timeoutSeconds"])
        self._failures = 0 if status == 200 else self._failures + 1
        self.failed = self._failures >= self._spec["failureThreshold"]
        self.passing = status == 200 or (self.passing and not self.failed)


class Pod:
    def __init__(self, api: ControlPlane, pod: Json, directory: Path, down: set[str]) -> None:
        self._api, self._uid, self._down = api, pod["metadata"]["uid"], down
        self.spec: Json = pod["spec"]
        self.name: str = pod["metadata"]["name"]
        self.namespace: str = pod["metadata"]["namespace"]
        self.labels: dict[str, str] = pod["metadata"]["labels"]
        self.directory = directory / f"{self.namespace}.{self.name}.{self._uid}"
        self.directory.mkdir(parents=True)
        (self.directory / "log").touch()
        self.deleted = threading.Event()
        self.address = ""
        self.ready = False
        self._started = False
        self._since = datetime.now(UTC)
        # Like the pod of a failed node, it keeps its last status.
        self.silent = False
        # If it was deleted while it was ready: how many other pods of its component were ready then.
        self.ready_peers: int | None = None
        self.exit_codes: list[int] = []
        self._container: Container | None = None

    def execute(self, *command: str) -> str:
        if self._container is None:
            raise CommandError(f"{self.name} has not started")
        return self._container.execute(*command)

    def run(self, network: Network) -> None:
        main, *sidecars = self.spec["containers"]
        with network.sandbox() as (netns, self.address), ExitStack() as stack:
            self._write_resolver_files()
            sandbox = Sandbox(self.directory, self.spec, self.name, netns, self._mount_volumes())
            self._report("Running", ready=False)
            succeeded = all(self._run_container(sandbox, one) for one in self.spec.get("initContainers", []))
            if succeeded:
                for sidecar in sidecars:
                    stack.callback(self._start(sandbox, sidecar).stop, self.spec["terminationGracePeriodSeconds"])
                succeeded = self._run_container(sandbox, main)
        self._report("Succeeded" if succeeded else "Failed", ready=False)
        self.deleted.wait()
        self._change("DELETE", "", {"gracePeriodSeconds": 0, "preconditions": {"uid": self._uid}})

    def _write_resolver_files(self) -> None:
        domain = f"{self.namespace}.svc.cluster.local"
        search = f"search {domain} svc.cluster.local cluster.local"
        (self.directory / "resolv.conf").write_text(f"nameserver {GATEWAY}\n{search}\noptions ndots:5\n")
        full_name = f"{self.name}.{self.spec['subdomain']}.{domain}" if "subdomain" in self.spec else ""
        (self.directory / "hosts").write_text(f"127.0.0.1 localhost\n{self.address} {full_name} {self.name}\n")

    def _mount_volumes(self) -> dict[str, Path]:
        paths = {}
        for volume in self.spec.get("volumes", []):
            if claim := volume.get("persistentVolumeClaim"):
                path = volumes.attach(self._api, self.namespace, claim["claimName"], self.spec["securityContext"])
            else:
                assert volume.keys() & {"emptyDir", "projected"}, f"unsupported volume: {volume}"
                path = self.directory / volume["name"]
                path.mkdir()
                path.chmod(0o777)
            paths[volume["name"]] = path
        self.update_projected_volumes()
        return paths

    def update_projected_volumes(self) -> None:
        """A real kubelet does this about once per minute."""
        for volume in self.spec.get("volumes", []):
            if "projected" in volume:
                account = self.spec["serviceAccountName"]
                volumes.project(
                    self._api, self.namespace, account, volume["projected"], self.directory / volume["name"]
                )

    def _start(self, sandbox: Sandbox, spec: Json) -> Container:
        environment = {"KUBERNETES_SERVICE_HOST": API_SERVICE, "KUBERNETES_SERVICE_PORT": "443"}

        def expand(text: str) -> str:
            return re.sub(r"\$\((\w+)\)", lambda match: environment.get(match[1], match[0]), text)

        for source in spec.get("envFrom", []):
            path = f"namespaces/{self.namespace}/configmaps/{source['configMapRef']['name']}"
            environment |= self._api.call("GET", path)["data"]
        for variable in spec.get("env", []):
            if "valueFrom" in variable:
                fields = {"metadata.name": self.name, "spec.nodeName": self.spec["nodeName"]}
                environment[variable["name"]] = fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
            else:
                environment[variable["name"]] = expand(variable["value"])
        return Container(sandbox, spec, [expand(word) for word in spec["command"]], environment)

    def _run_container(self, sandbox: Sandbox, spec: Json) -> bool:
        policy = self.spec["restartPolicy"]
        if policy == "Always" and spec not in self.spec["containers"]:
            policy = "OnFailure"
        while True:
            while self.name in self._down:
                if self.deleted.wait(0.2):
                    return False
            self._container = self._start(sandbox, spec)
            try:
                self._probe_until_end(self._container, spec)
            finally:
                code = self._container.stop(self.spec["terminationGracePeriodSeconds"])
            self.exit_codes.append(code)
            self._report("Running", ready=False)
            if policy == "Never" or (policy == "OnFailure" and code == 0) or self.deleted.wait(3):
                return code == 0

    def _probe_until_end(self, container: Container, spec: Json) -> None:
        startup, live, ready = (
            Probe(spec, f"{kind}Probe", self.address) for kind in ("startup", "liveness", "readiness")
        )
        while container.process.poll() is None and not (startup.failed or live.failed or self.deleted.wait(0.2)):
            if self.name in self._down:
                return
            for probe in (live, ready) if startup.passing else (startup,):
                probe.poll()
            state = (startup.passing and live.passing and ready.passing, startup.passing)
            if spec in self.spec["containers"] and state != (self.ready, self._started):
                self._report("Running", *state)

    def _report(self, phase: str, ready: bool, started: bool = False) -> None:
        if ready != self.ready:
            self._since = datetime.now(UTC)
        self.ready, self._started = ready, started
        status = {
            "phase": phase,
            "podIP": self.address,
            "podIPs": [{"ip": self.address}],
            "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": self._since.isoformat()}],
            "containerStatuses": [{"name": self.spec["containers"][0]["name"], "ready": ready, "started": started}],
        }
        if not self.silent:
            self._change("PATCH", "/status", {"metadata": {"uid": self._uid}, "status": status})

    def misreport(self, started: bool) -> None:
        """Reports the running container as unready until `report_again`, as a restarted kubelet does."""
        self.silent = True
        status = {
            "conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": self._since.isoformat()}],
            "containerStatuses": [{"name": self.spec["containers"][0]["name"], "ready": False, "started": started}],
        }
        self._change("PATCH", "/status", {"status": status})

    def report_again(self) -> None:
        self.silent = False
        self._report("Running", self.ready, self._started)

    def _change(self, method: str, subresource: str, body: Json) -> None:
        try:
            self._api.call(method, f"namespaces/{self.namespace}/pods/{self.name}{subresource}", body)
        except ApiError as error:
            if error.code not in (404, 409):  # The pod is gone, or a new one has its name.
                raise


class Kubelet:
    def __init__(self, api: ControlPlane, network: Network, directory: Path) -> None:
        self._api, self._network, self._directory = api, network, directory
        self._pods: dict[str, Pod] = {}
        self._closed = threading.Event()
        self._threads = ThreadPoolExecutor(100)
        # The containers of pods with these names stop, and do not start.
        self.down: set[str] = set()
        for name in ZONES:
            metadata = {"name": name, "labels": {"kubernetes.io/hostname": name}}
            capacity = {"cpu": "8", "memory": "32Gi", "pods": "100"}
            api.call("POST", "nodes", {"metadata": metadata, "status": {"capacity": capacity}})
        self._runs: list[Future[None]] = []
        self._loop = self._threads.submit(self._sync)

    def history(self, namespace: str) -> list[Pod]:
        """Every pod that has run, oldest first."""
        return [pod for pod in list(self._pods.values()) if pod.namespace == namespace]

    def close(self) -> None:
        """Stops all pods, and raises any exception of the kubelet's threads."""
        self._closed.set()
        self._threads.shutdown()
        for future in [self._loop, *self._runs]:
            future.result()

    def _sync(self) -> None:
        try:
            while not self._closed.wait(1):
                volumes.provision(self._api, self._directory / "volumes")
                self._network.sync()
                self._sync_pods()
        finally:
            for pod in self._pods.values():
                pod.deleted.set()

    def _sync_pods(self) -> None:
        scheduled = {pod["metadata"]["uid"]: pod for pod in self._api.items("pods") if "nodeName" in pod["spec"]}
        for uid in scheduled.keys() - self._pods.keys():
            self._pods[uid] = Pod(self._api, scheduled[uid], self._directory / "pods", self.down)
            self._runs.append(self._threads.submit(self._pods[uid].run, self._network))
        for uid, pod in self._pods.items():
            if uid not in scheduled or "deletionTimestamp" in scheduled[uid]["metadata"]:
                self._delete(pod)

    def _delete(self, pod: Pod) -> None:
        if pod.ready and not pod.deleted.is_set():
            label = "app.kubernetes.io/component"
            peers = [one for one in self.history(pod.namespace) if one.labels[label] == pod.labels[label]]
            pod.ready_peers = sum(one.ready and not one.deleted.is_set() for one in peers if one is not pod)
        pod.deleted.set()
