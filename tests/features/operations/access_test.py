#!/usr/bin/python3
"""Deployments in which callers get more permissions than the access file suggests."""

import json
import os
import ssl
import subprocess
import tempfile
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path

import grpc

from harness.broker import Case, GrpcStream, path_of
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT

BROKER = BIN / "penstock-broker"
CHOICE = "penstock-proxy-certificate"


class Access(Case):
    def refusal(self, *command: str | Path) -> str:
        done = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)
        self.assertEqual(done.returncode, 78, done.stderr)
        return done.stderr

    def test_the_certificate_of_a_proxy(self) -> None:
        tls = Path(self.enterContext(tempfile.TemporaryDirectory())) / "tls"
        subprocess.run([BIN / "penstock", "tls", "init", tls, "--client", "proxy"], check=True, capture_output=True)
        options = (f"--tls.cert={tls}/broker.pem", f"--tls.key={tls}/broker.key", f"--tls.client-ca={tls}/ca.pem")
        broker = self.broker(*options, access=[{"who": ["cert:proxy", "ann"], "queues": ["*"], "rights": ["read"]}])
        context = ssl.create_default_context(cafile=tls / "ca.pem")
        context.load_cert_chain(tls / "proxy.pem", tls / "proxy.key")

        def caller(headers: dict[str, str]) -> str:
            """The principal, or the error code."""
            with closing(HTTPSConnection("127.0.0.1", broker.web_port, context=context, timeout=LIMIT)) as connection:
                connection.request("GET", path_of("GetCaller"), headers=headers)
                response = json.load(connection.getresponse())
                return str(response.get("name") or response["code"])

        self.assertEqual(caller({}), "cert:proxy")
        self.assertEqual(caller({CHOICE: "ignore"}), "unauthenticated")
        for name in ("x-forwarded-for", "x-forwarded-host", "x-forwarded-proto", "x-real-ip", "forwarded", "via"):
            self.assertEqual(caller({name: "proxy"}), "unauthenticated", name)
            self.assertEqual(caller({name: "proxy", CHOICE: "share"}), "cert:proxy", name)
            self.assertEqual(caller({name: "proxy", "authorization": "Bearer ann"}), "ann", name)

        files = [(tls / name).read_bytes() for name in ("ca.pem", "proxy.key", "proxy.pem")]
        target, credentials = f"127.0.0.1:{broker.grpc_port}", grpc.ssl_channel_credentials(*files)
        channel = self.enterContext(grpc.secure_channel(target, credentials, [("grpc.enable_http_proxy", 0)]))
        for header in ((CHOICE, "ignore"), ("x-forwarded-for", "192.0.2.1")):
            with GrpcStream(channel, "ListQueues", None, [header]) as call:
                call.say({})
                call.say(None)
                self.refused("unauthenticated", next, call)

    def test_an_access_file_must_not_be_a_mount_point(self) -> None:
        unshare = ["unshare", "--mount", *(["--map-root-user"] if os.geteuid() else [])]
        if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("mount namespaces are unavailable")
        path = Path(self.enterContext(tempfile.TemporaryDirectory())) / "access.yaml"
        path.write_text('rules: [{who: [anonymous], queues: ["*"], rights: [read]}]')

        def check_with(mount: Path) -> list[str | Path]:
            script = 'mount --bind "$0" "$0" && exec "$@"'
            return [*unshare, "sh", "-c", script, mount, BROKER, "--check-config", "--access.file", path]

        self.assertIn("mount its directory", self.refusal(*check_with(path)))
        subprocess.run(check_with(path.parent), capture_output=True, check=True)

    def test_data_that_had_an_access_file_is_not_served_without_one(self) -> None:
        for audit in ((), ("--audit.retention", "0")):
            broker = self.broker(*audit, access=[{"who": ["ann"], "queues": ["*"], "rights": ["all"]}])
            task = broker.enqueue("q", "ann")
            broker.stop()
            del broker.options[broker.options.index("--access.file") :]
            for flags in ((), ("--insecure-allow-plaintext",), ("--paused-fork",)):
                self.assertIn("access.file is not set", self.refusal(BROKER, *broker.options, *flags))
            broker.options.append("--insecure-allow-unauthenticated")
            broker.start()
            self.assertEqual(broker.web("GetTask", {"taskId": task})["task"]["taskId"], task)


if __name__ == "__main__":
    main()
