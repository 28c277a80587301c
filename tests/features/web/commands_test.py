#!/usr/bin/python3
"""penstock access, audit, task link and tls init, as an operator types them; and TLS on both ports."""

import http.client
import json
import os
import socket
import ssl
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from harness.broker import Case, b64, path_of
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until


class Commands(Case):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="penstock_web_")))
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("PENSTOCK_")}

    def run_cli(self, *words, **variables):
        return subprocess.run(
            [BIN / "penstock", *words],
            cwd=self.folder,
            env=self.environment | variables,
            capture_output=True,
            text=True,
            timeout=LIMIT,
            check=False,
        )

    def cli(self, *words, code=0, **variables):
        run = self.run_cli(*words, **variables)
        self.assertEqual(run.returncode, code, run.stdout + run.stderr)
        return run.stdout if code in (0, 1) else run.stderr

    def start(self, *options):
        broker = self.broker(*options, dev=True)
        self.environment["PENSTOCK_ENDPOINT"] = f"localhost:{broker.grpc_port}"
        return broker

    def test_a_token_from_its_making_to_the_audit(self):
        file = self.folder / "access.yaml"
        text = "# Ours.\r\nrules:\r\n- {who: ann, queues: mail-*, rights: all}\r\n"
        text += "- {who: root, queues: '*', rights: administer}\r\n"
        file.write_bytes(b"\xef\xbb\xbf" + text.encode())
        file.chmod(0o640)
        ann, root = (
            self.cli("access", "token", "create", who, "--file", "access.yaml").strip() for who in ("ann", "root")
        )
        self.assertIn(text.encode(), file.read_bytes())
        self.assertEqual((file.stat().st_mode & 0o777, ann in file.read_text()), (0o640, False))
        broker = self.start("--access.file", str(file))
        self.assertIn("--token-file", self.cli("status", code=4))
        (self.folder / "ann.token").write_bytes((ann + "\r\n").encode("utf-8-sig"))
        self.environment["PENSTOCK_TOKEN_FILE"] = "ann.token"
        self.assertRegex(self.cli("access", "whoami"), r"(?s)ann, token expires on .*mail-\*")
        task = self.cli("enqueue", "mail-out", "t", "-o", "name").strip()
        self.assertIn("ann lacks the enqueue permission for queue 'bills'", self.cli("enqueue", "bills", "t", code=4))
        broker.finish("mail-out", {"completed": {"result": b64("report")}}, ann)
        link = json.loads(self.cli("task", "link", task, "--for", "1h", "-o", "json"))["url"]
        self.assertEqual(broker.http("GET", urlsplit(link).path).body, b"report")
        as_root = {"PENSTOCK_TOKEN_FILE": "", "PENSTOCK_TOKEN": root}
        self.assertIn("read-payloads", self.cli("task", "result", task, code=4, **as_root))
        for where in ([], ["--file", "access.yaml"]):
            self.assertRegex(
                self.cli("access", "check", "ann", "purge", "mail-*", *where, **as_root), r"(?s)yes.*3 +ann +mail-\*"
            )
            self.assertIn(
                "no rule grants ann the administer permission",
                self.cli("access", "check", "ann", "purge", "m*", *where, code=1, **as_root),
            )
            self.cli("access", "check", "ann", "backup", "mail-a", *where, code=1, **as_root)
            self.assertRegex(
                self.cli("access", "check", "anybody", "purge", "mail-a", *where, **as_root), "(?s)ann.*root"
            )
        self.cli("queue", "pause", "mail-out")
        self.assertRegex(
            self.cli("audit", "--since", "1h", "--text", "pause"), r"ann +127.0.0.1 \(grpc\) +PauseQueue +mail-out +ok"
        )
        self.assertNotIn("PauseQueue", self.cli("audit", "--until", "1h"))
        self.assertIn("PauseQueue", self.cli("audit", "--until", "2200-01-01T00:00:00Z"))
        for form, read in [("json", json.loads), ("jsonl", json.loads), ("yaml", yaml.safe_load)]:
            for words, field in [
                (["access", "token", "create", "bob"], "token"),
                (["access", "check", "ann", "read", "mail-a", "--file", "access.yaml"], "rules"),
                (["access", "whoami"], "name"),
                (["audit", "--limit", "1"], "method" if form == "jsonl" else "items"),
                (["tls", "init", form], "ca"),
            ]:
                self.assertIn(field, read(self.cli(*words, "-o", form)))
        command = [BIN / "penstock", "audit", "--follow", "--after", "1", "-o", "jsonl"]
        with subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=subprocess.PIPE) as follower:
            try:
                self.assertEqual(json.loads(follower.stdout.readline())["method"], "PauseQueue")
                self.cli("queue", "resume", "mail-out")
                self.assertEqual(json.loads(follower.stdout.readline())["method"], "ResumeQueue")
            finally:
                follower.kill()

    def test_tokens_that_are_made_at_once_are_all_kept(self):
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda n: self.cli("access", "token", "create", f"p{n}", "--file", "new.yaml"), range(8)))
        self.assertEqual((self.folder / "new.yaml").read_text().count("sha256"), 8)

    def test_a_certificate_has_the_names_and_the_life_that_were_asked_for(self):
        self.cli("tls", "init", "tls", "--name", "queue.example", "--name", "192.0.2.7", "--for", "2d")
        self.assertIn("without a port", self.cli("tls", "init", "other", "--name", "queue.example:7420", code=2))
        broker = self.start("--tls.cert", f"{self.folder}/tls/broker.pem", "--tls.key", f"{self.folder}/tls/broker.key")
        context = ssl.create_default_context(cafile=self.folder / "tls/ca.pem")

        def certificate_for(name):
            with context.wrap_socket(socket.socket(), server_hostname=name) as connection:
                connection.connect(("127.0.0.1", broker.web_port))
                return connection.getpeercert()

        for name in ("queue.example", "192.0.2.7", "localhost"):
            days_left = (ssl.cert_time_to_seconds(certificate_for(name)["notAfter"]) - time.time()) / 86_400
            self.assertEqual(round(days_left), 2)
        self.assertRaises(ssl.SSLCertVerificationError, certificate_for, "other.example")

    def test_certificates_name_their_callers_and_are_renewed_without_a_restart(self):
        for name in ("old", "new"):
            self.cli("tls", "init", name, "--client", "billing", "--client", "stranger")
        self.assertIn("no keys are overwritten", self.cli("tls", "init", "old", code=6))
        self.assertEqual((self.folder / "old/ca.key").stat().st_mode & 0o777, 0o600)
        tls = self.folder / "tls"
        tls.symlink_to("old")
        (self.folder / "access.yaml").write_text(
            "rules:\n  - {who: ['cert:billing'], queues: [bills], rights: [read]}\n"
        )
        broker = self.start(
            "--tls.cert",
            f"{tls}/broker.pem",
            "--tls.key",
            f"{tls}/broker.key",
            "--tls.client-ca",
            f"{tls}/ca.pem",
            "--access.file",
            f"{self.folder}/access.yaml",
        )

        def web(trusted, shown, method="GetCaller"):
            context = ssl.create_default_context(cafile=self.folder / trusted / "ca.pem")
            if shown:
                context.load_cert_chain(self.folder / f"{shown}.pem", self.folder / f"{shown}.key")
            connection = http.client.HTTPSConnection("127.0.0.1", broker.web_port, context=context, timeout=LIMIT)
            try:
                connection.request("GET", path_of(method))
                return json.loads(connection.getresponse().read())
            except OSError:
                return None
            finally:
                connection.close()

        def grpc(folder, name):
            files = [
                "--tls-ca",
                f"{folder}/ca.pem",
                "--tls-cert",
                f"{folder}/{name}.pem",
                "--tls-key",
                f"{folder}/{name}.key",
            ]
            return self.run_cli(*files, "--timeout", f"{LIMIT}s", "access", "whoami", "-o", "name").stdout.strip()

        self.assertEqual((web("old", "old/billing")["name"], grpc("old", "billing")), ("cert:billing", "cert:billing"))
        self.assertEqual(web("old", "old/stranger", "GetStatus")["code"], "permission_denied")
        for shown in (None, "new/billing", "old/broker"):
            self.assertIsNone(web("old", shown), shown)
        (self.folder / "next").symlink_to("new")
        (self.folder / "next").replace(tls)
        until(lambda: web("new", "new/billing"))
        until(lambda: grpc("new", "billing"))
        self.assertIsNone(web("new", "old/billing"))


if __name__ == "__main__":
    main()
