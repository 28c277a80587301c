"""Secrets per group, tokens, SigV4 and TLS."""

import json
import ssl
import subprocess

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from broker import BIN, main
from standardwebhooks import Webhook

from push_case import OTHER_SECRET, SECRET, PushCase, Request


def aws_signature(request: Request, url: str) -> str:
    names = request.headers["authorization"].split("SignedHeaders=")[1].split(",")[0].split(";")
    signed = AWSRequest("POST", url, {name: request.headers[name] for name in names}, request.body)
    signed.context["timestamp"] = request.headers["x-amz-date"]
    signer = SigV4Auth(Credentials("id", "key"), "lambda", "eu-west-1")
    return str(signer.signature(signer.string_to_sign(signed, signer.canonical_request(signed)), signed))


class Authentication(PushCase):
    def setUp(self) -> None:
        super().setUp()
        self.with_clock()

    def deliver(self, payload: bytes = b"{}", **fields: object) -> Request:
        task = self.send(payload, **fields)
        request = self.endpoint.next().respond()
        self.output(task)
        return request

    def test_each_group_has_its_own_secret(self) -> None:
        self.push(secret_dir=str(self.files))
        for group, secret in (("a", SECRET), ("b", OTHER_SECRET)):
            self.write(group, secret)
            request = self.deliver(group=group)
            Webhook(secret).verify(request.body, request.headers)
        for group in ("", f"../{self.files.name}/a"):
            self.assertEqual([error["type"] for error in self.errors(self.send(group=group))], ["http request"])
        self.assertEqual([error["type"] for error in self.errors(self.send(group="new"))], ["http credentials"] * 2)

    def test_a_token_file_is_reread_and_never_shown(self) -> None:
        worker = self.push(url=self.endpoint.url + "fn?code=hush", token_file=self.write("token", "hush-1\n"))
        self.assertEqual(self.deliver().headers["authorization"], "Bearer hush-1")
        self.write("token", "hush-2")
        task = self.send()
        request = self.endpoint.next()
        request.respond(422, f"{request.target} {request.headers['authorization']}".encode())
        self.assertEqual(request.headers["authorization"], "Bearer hush-2")
        errors = self.errors(task)
        self.assertEqual(errors[0]["detail"], "/hooks/fn(redacted) Bearer (redacted)")
        worker.terminate()
        worker.wait()
        logs = (self.files / "worker.log").read_text() + "".join(self.b.log)
        self.assertNotIn("hush", json.dumps(errors) + logs)
        self.assertNotIn("/hooks/fn", errors[0]["message"])

    def test_a_token_command_runs_again_only_after_a_rejection(self) -> None:
        self.push(
            token_command=["cat", self.write("token", "old")], token_ttl="1h", token_header="x-key", token_prefix=""
        )
        self.deliver()
        self.write("token", "new")
        task = self.send()
        self.assertEqual(self.endpoint.next().respond(401).headers["x-key"], "old")
        self.assertEqual(self.endpoint.next().respond().headers["x-key"], "new")
        self.output(task)

    def test_a_failed_token_command_sends_nothing(self) -> None:
        self.push(token_command=["sh", "-c", "echo hush; echo hush >&2; exit 3"])
        errors = json.dumps(self.errors(self.send()))
        self.assertIn("exit code 3", errors)
        self.assertNotIn("hush", errors)

    def test_sigv4_agrees_with_botocore(self) -> None:
        credentials = json.dumps({"AccessKeyId": "id", "SecretAccessKey": "key", "SessionToken": "session"})
        self.push(
            aws={"region": "eu-west-1"},
            token_file=self.write("aws", credentials),
            secret_file=self.write("secret", SECRET),
            forward_headers=["x-tenant"],
        )
        for payload, tenant in ((b"a\0b", "a"), (b"", "")):
            request = self.deliver(payload, headers={"x-tenant": tenant})
            self.assertEqual(request.headers["x-amz-security-token"], "session")
            self.assertIn(f"Signature={aws_signature(request, self.endpoint.url)}", request.headers["authorization"])

    def test_both_sides_verify_certificates(self) -> None:
        cert, key = str(self.files / "cert"), str(self.files / "key")
        command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
        subprocess.run([*command.split(), "-out", cert, "-keyout", key], check=True, capture_output=True)
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=cert)
        tls.load_cert_chain(cert, key)
        tls.verify_mode = ssl.CERT_REQUIRED
        endpoint = self.new_endpoint(tls)
        identity = {"cert": cert, "key": key}
        settings = {"t": {"ca": cert, **identity}, "untrusted": identity, "anonymous": {"ca": cert}}
        self.start_worker({name: {"url": endpoint.url, "tls": files} for name, files in settings.items()})
        self.output(self.send())
        endpoint.next()
        for name in ("untrusted", "anonymous"):
            self.assertEqual(self.errors(self.send(type=name))[0]["type"], "http connection")

    def test_check_config_names_problems_without_quoting_secrets(self) -> None:
        for http, others, problem in [
            ({"secret_file": self.write("secret", "hush")}, {}, "secret:1: expected whsec_"),
            ({"token_file": self.write("token", "hush\nhush")}, {}, "one nonempty line"),
            ({"token_command": [str(self.files / "missing")]}, {}, "cannot run"),
            ({}, {"result_max": "1KiB"}, "result_max cannot be combined with http"),
        ]:
            handler = {"type": "t", "http": {"url": self.endpoint.url, **http}, **others}
            config = self.write("worker.yaml", json.dumps({"queues": ["q"], "handlers": [handler]}))
            check = subprocess.run(
                [BIN / "penstock-worker", "--config", config, "--check-config"], capture_output=True, text=True
            )
            self.assertNotEqual(check.returncode, 0)
            self.assertIn(problem, check.stderr)
            self.assertNotIn("hush", check.stdout + check.stderr)


if __name__ == "__main__":
    main()
