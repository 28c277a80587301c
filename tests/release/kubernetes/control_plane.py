"""A real Kubernetes control plane on the loopback interface of the test's network namespace."""

import json
import os
import secrets
import ssl
import subprocess
from contextlib import ExitStack, closing
from http.client import HTTPSConnection
from pathlib import Path

from machine_admin.certificates import issue, new_ca
from tools import Json, eventually, run

API_SERVICE = "10.96.0.1"
CONTROLLERS = (
    "statefulset,deployment,replicaset,job,disruption,endpointslice,garbagecollector,serviceaccount,"
    "persistentvolume-binder,pvc-protection,root-ca-cert-publisher,clusterrole-aggregation"
)


class ApiError(Exception):
    def __init__(self, status: Json) -> None:
        super().__init__(status["message"])
        self.code: int = status["code"]


def start_server(stack: ExitStack, directory: Path, program: str, *flags: str) -> subprocess.Popen[bytes]:
    with (directory / f"{program}.log").open("w") as log:
        process = stack.enter_context(subprocess.Popen([program, *flags], cwd=directory, stdout=log, stderr=log))
    stack.callback(process.kill)
    return process


class ControlPlane:
    """Also points helm and kubectl at itself. The servers end with `stack`."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        assert len(json.loads(run("ip", "-json", "route"))) == 0, "start this test with tests/release/kubernetes/run"
        run("ip", "link", "set", "lo", "up")
        self._token = secrets.token_hex(16)
        self._write_credentials(directory)
        self._tls = ssl.create_default_context(cafile=directory / "ca.crt")
        start_server(stack, directory, "etcd", "--unsafe-no-fsync")
        server = start_server(
            *(stack, directory, "kube-apiserver"),
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            "--advertise-address=10.244.0.1",
            "--endpoint-reconciler-type=none",
            "--watch-cache=false",  # It needs progress notifications, which etcd 3.4.23 lacks.
            "--service-cluster-ip-range=10.96.0.0/16",
            "--tls-cert-file=tls.crt",
            "--tls-private-key-file=tls.key",
            "--authorization-mode=RBAC",
            "--token-auth-file=tokens.csv",
            "--service-account-issuer=https://127.0.0.1:6443",
            "--service-account-key-file=tls.crt",
            "--service-account-signing-key-file=tls.key",
            "--disable-admission-plugins=TaintNodesByCondition",
        )
        eventually("the API server is ready", lambda: server.poll() or run("kubectl", "get", "--raw=/readyz"))
        assert server.returncode is None, (directory / "kube-apiserver.log").read_text()
        flags = ("--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0")
        start_server(
            stack, directory, "kube-controller-manager", *flags, "--root-ca-file=ca.crt", f"--controllers={CONTROLLERS}"
        )
        start_server(stack, directory, "kube-scheduler", *flags)

    def _write_credentials(self, directory: Path) -> None:
        ca = new_ca("kubernetes")
        server = issue(ca, "apiserver", ["127.0.0.1", API_SERVICE, "kubernetes.default.svc"])
        cluster = {"server": "https://127.0.0.1:6443", "certificate-authority": "ca.crt"}
        kubeconfig = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self._token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        (directory / "ca.crt").write_text(ca.certificate)
        (directory / "tls.crt").write_text(server.certificate)
        (directory / "tls.key").write_text(server.key)
        (directory / "tokens.csv").write_text(f"{self._token},test,test,system:masters\n")
        (directory / "kubeconfig").write_text(json.dumps(kubeconfig))
        os.environ.update(KUBECONFIG=str(directory / "kubeconfig"), KUBECACHEDIR=str(directory / "cache"))

    def call(self, method: str, path: str, body: Json | None = None) -> Json:
        """A relative path belongs to the core API."""
        content_type = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": content_type}
        with closing(HTTPSConnection("127.0.0.1", 6443, context=self._tls)) as connection:
            connection.request(method, os.path.join("/api/v1", path), json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            result: Json = json.load(response)
        if response.status >= 400:
            raise ApiError(result)
        return result

    def items(self, path: str) -> list[Json]:
        return list(self.call("GET", path)["items"])
