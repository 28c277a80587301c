#!/usr/bin/python3
"""Service account tokens of a real kube-apiserver, which the first run downloads from conda-forge."""

import json
import ssl
import subprocess
from contextlib import closing, suppress
from http.client import HTTPSConnection
from pathlib import Path

from harness.tiers import main
from harness.waiting import LIMIT, until
from machine_admin.certificates import issue, new_ca
from oidc_case import OidcCase

CONDA_ENV = Path(__file__).resolve().parents[2] / "support/conda_env"
ACCOUNTS = "/api/v1/namespaces/shop/serviceaccounts"
WEB = "oidc:k8s:system:serviceaccount:shop:web"


class Kubernetes(OidcCase):
    def setUp(self):
        super().setUp()
        command = [CONDA_ENV, "kubernetes", "kubernetes-server=1.34", "kubernetes-client=1.34"]
        self.programs = Path(subprocess.check_output(command, text=True).strip())
        ports = [self.reserve_port() for _ in range(3)]
        self.port, self.url = ports[0], f"https://127.0.0.1:{ports[0]}"
        self.etcd, peer = (f"http://127.0.0.1:{port}" for port in ports[1:])
        ca = new_ca("kubernetes")
        server = issue(ca, "apiserver", ["127.0.0.1"])
        files = {"ca.crt": ca.certificate, "tls.crt": server.certificate, "tls.key": server.key}
        for name, text in (files | {"tokens.csv": "admin,admin,admin,system:masters\n"}).items():
            (self.directory / name).write_text(text)
        self.launch(
            "etcd",
            "--unsafe-no-fsync",
            f"--listen-client-urls={self.etcd}",
            f"--advertise-client-urls={self.etcd}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
        )

    def launch(self, *command):
        with (self.directory / "log").open("a") as log:
            process = self.enterContext(subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log))
        self.addCleanup(process.kill)
        return process

    def start_api_server(self, new_key, *old_keys):
        subprocess.run(["openssl", "genrsa", "-out", self.directory / new_key, "2048"], check=True)
        server = self.launch(
            self.programs / "kube-apiserver",
            f"--etcd-servers={self.etcd}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            f"--secure-port={self.port}",
            "--endpoint-reconciler-type=none",
            "--watch-cache=false",
            "--authorization-mode=RBAC",
            "--tls-cert-file=tls.crt",
            "--tls-private-key-file=tls.key",
            "--token-auth-file=tokens.csv",
            f"--service-account-issuer={self.url}",
            f"--service-account-signing-key-file={new_key}",
            *(f"--service-account-key-file={key}" for key in (new_key, *old_keys)),
        )

        def is_ready():
            self.assertIsNone(server.poll(), (self.directory / "log").read_text())
            with suppress(ConnectionError):
                return self.request("GET", "/readyz")[0] == 200
            return False

        until(is_ready, interval=0.5)
        return server

    def request(self, method, path, body=None):
        tls = ssl.create_default_context(cafile=self.directory / "ca.crt")
        with closing(HTTPSConnection("127.0.0.1", self.port, context=tls, timeout=LIMIT)) as connection:
            connection.request(method, path, body, {"Authorization": "Bearer admin"})
            response = connection.getresponse()
            return response.status, response.read()

    def create(self, path, **resource):
        status, body = self.request("POST", path, json.dumps(resource))
        self.assertEqual(status, 201, body)
        return json.loads(body)

    def token(self, account, *audiences):
        return self.create(f"{ACCOUNTS}/{account}/token", spec={"audiences": audiences})["status"]["token"]

    def test_service_accounts(self):
        server = self.start_api_server("first.key")
        self.create("/api/v1/namespaces", metadata={"name": "shop"})
        for account in ("broker", "web", "cron"):
            self.create(ACCOUNTS, metadata={"name": account})
        (self.directory / "token").write_text(self.token("broker"))
        rules = [
            {"who": [WEB], "queues": ["q"], "rights": ["submit"]},
            {"who": ["group:k8s:shop"], "queues": ["q"], "rights": ["read"]},
        ]
        entry = {"name": "k8s", "url": self.url, "audiences": ["penstock"], "groups_claim": "/kubernetes.io/namespace"}
        entry["ca_file"] = str(self.directory / "ca.crt")
        self.configure(entry, rules=rules)
        self.b = self.broker("--access.file", str(self.file))
        web, cron, unused = (self.token(account, "penstock") for account in ("web", "cron", "web"))
        self.assertEqual(self.who(web), "unavailable")
        self.assertIn("HTTP 403; check the issuer's token_file", "".join(self.b.log))

        entry["token_file"] = str(self.directory / "token")
        self.configure(entry, rules=rules)
        self.b.grpc("GetTask", {"taskId": self.b.enqueue(token=web)}, cron)
        self.refused("permission_denied", self.b.enqueue, token=cron)
        self.rejects(self.token("web"), "audience")

        server.kill()
        server.wait()
        self.assertEqual(self.who(unused), WEB)
        self.start_api_server("second.key", "first.key")
        rotated = self.token("web", "penstock")
        until(lambda: self.who(rotated) == WEB)
        self.assertEqual(self.who(web), WEB)

        self.configure(entry | {"jwks_url": f"{self.url}/openid/v1/jwks", "audiences": ["new"]}, rules=rules)
        self.assertEqual(self.who(self.token("web", "new")), WEB)


if __name__ == "__main__":
    main()
