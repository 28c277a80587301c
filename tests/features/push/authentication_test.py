"""Secrets per group, tokens, SigV4 and TLS."""

import html
import json
import ssl
import subprocess
import time
from urllib.parse import parse_qsl, quote, unquote

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from standardwebhooks import Webhook

from harness.broker import b64
from harness.messages import Json
from harness.paths import BIN
from harness.tiers import main
from push_case import OTHER_SECRET, SECRET, PushCase, Request, retries


def aws_authorization(request: Request) -> str:
    """What botocore would send for the headers that the request has signed."""
    names = request.headers["authorization"].split("SignedHeaders=")[1].split(",")[0].split(";")
    path, _, query = request.target.partition("?")
    headers = {name: request.headers[name] for name in names}
    parameters = parse_qsl(query, keep_blank_values=True)
    signed = AWSRequest("POST", f"http://{request.headers['host']}{path}", headers, request.body, parameters)
    signed.context["timestamp"] = request.headers["x-amz-date"]
    signer = SigV4Auth(Credentials("id", "key"), "lambda", "eu-west-1")
    signature = signer.signature(signer.string_to_sign(signed, signer.canonical_request(signed)), signed)
    fields = f"Credential={signer.scope(signed)}, SignedHeaders={';'.join(sorted(names))}, Signature={signature}"
    return f"AWS4-HMAC-SHA256 {fields}"


class Authentication(PushCase):
    def setUp(self) -> None:
        super().setUp()
        self.with_clock()

    def test_each_group_has_its_own_secret(self) -> None:
        self.push(secret_dir=str(self.files))
        for group, secret in (("a", SECRET), ("b", OTHER_SECRET)):
            self.write(group, secret)
            request = self.deliver(group=group)
            Webhook(secret).verify(request.body, request.headers)
        for group in ("", f"../{self.files.name}/a"):
            self.assertEqual(self.error_types(self.send(group=group)), ["http request"])
        self.assertEqual(self.error_types(self.send(group="new")), ["http credentials"] * 2)

    def test_a_token_file_is_reread_and_never_shown(self) -> None:
        worker = self.push(url=self.endpoint.url + "fn?code=hush", token_file=self.write("token", "hush-1\n"))
        self.assertEqual(self.deliver().headers["authorization"], "Bearer hush-1")
        self.write("token", "hush-2")
        task = self.send()
        request = self.endpoint.next()
        request.respond(422, f"{request.target} {request.headers['authorization']}".encode())
        self.assertEqual(request.headers["authorization"], "Bearer hush-2")
        errors = self.errors(task)
        self.assertEqual(errors[0]["detail"], "(redacted) Bearer (redacted)")
        worker.terminate()
        worker.wait()
        logs = (self.files / "worker.log").read_text() + "".join(self.b.log)
        self.assertNotIn("hush", json.dumps(errors) + logs)
        self.assertNotIn("/hooks/fn", errors[0]["message"])

    def test_an_error_shows_no_part_of_the_url_or_a_configured_header(self) -> None:
        path, query = "/hooks/hushhush1/x", "?a=1&key=hushhush2%2Bhushhush3"
        origin = self.endpoint.url.removesuffix("/hooks/")
        self.push(url=origin + path + query, headers={"X-Key": "hushhush4"}, callback="1h")
        for body in [
            f"Cannot POST {path}",
            html.escape(path + query),
            quote(origin + path + query, safe=""),
            unquote(query),
            path.replace("/", "\\/"),
            "invalid key hushhush4",
            "." * 1000 + path + "." * 100,
            path * 20 + "." * 653 + path,  # crosses the end of the excerpt
        ]:
            task = self.send()
            self.endpoint.next().respond(410, body.encode())
            detail = self.errors(task)[0]["detail"]
            self.assertIn("(redacted)", detail)
            self.assertNotIn("hush", detail)
        task = self.send()
        request = self.endpoint.next()
        token = request.headers["penstock-callback"].rpartition(".")[2]
        request.respond(410, f"unknown {token}".encode())
        self.assertEqual(self.errors(task)[0]["detail"], "unknown (redacted)")

        for location, shown in [
            (f"https://a.test{path}{query}", "https://a.test:443 with the same path"),
            (f"{path}/", f"{origin} with the same path plus a trailing slash"),
            ("hushhush5#hush", f"{origin} with another path"),
            ("//hush:hush@a.test/hush", "http://a.test:80 with another path"),
            ("hush://[hush", "that is not an HTTP URL"),
        ]:
            task = self.send(retryPolicy=retries(1))
            self.endpoint.next().respond(308, location.encode(), location=location)
            (error,) = self.errors(task)
            self.assertIn(f"Location {shown};", error["message"])
            self.assertNotIn("hush", str(error))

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

    def test_configuration_failures_are_logged_once_per_minute_and_handler(self) -> None:
        self.with_clock("--web.address", "")
        self.b.web = self.b.grpc
        started = time.monotonic()
        handlers: dict[str, Json] = {
            "secret": {"secret_file": self.write("secret", SECRET)},
            "token": {"token_file": self.write("token", "hush")},
            "command": {"token_command": ["sh", "-c", "echo hush; echo hush >&2; exit 3"]},
            "callback": {"callback": "1h"},
            "t": {},
        }
        worker = self.start_worker({name: {"url": self.endpoint.url + "?hush", **h} for name, h in handlers.items()})
        task = self.send(retryPolicy=retries(1))
        self.endpoint.next().respond(500)
        self.errors(task)
        self.write("secret", "hush")
        (self.files / "token").unlink()
        causes = {"secret": "whsec_", "token": "token_file", "command": "exit code 3", "callback": "web.address"}
        for name in causes:
            self.assertEqual(len(self.errors(self.send(type=name))), 2)
        worker.terminate()
        worker.wait()
        log = (self.files / "worker.log").read_text()
        self.assertNotIn("hush", log)
        warnings = [line for line in log.splitlines() if "cannot push tasks" in line]
        self.assertNotIn("type=t ", str(warnings))
        for name, cause in causes.items():
            lines = [line for line in warnings if f"type={name} " in line]
            self.assertRegex(lines[0], f"(?i)warn.*{cause}")
            self.assertLessEqual(len(lines), 1 + (time.monotonic() - started) // 60)

    def test_sigv4_agrees_with_botocore(self) -> None:
        credentials = json.dumps({"AccessKeyId": "id", "SecretAccessKey": "key", "SessionToken": "session"})
        http = {
            "allow": [self.endpoint.url],
            "allow_networks": ["127.0.0.1"],
            "aws": {"region": "eu-west-1"},
            "token_file": self.write("aws", credentials),
            "secret_file": self.write("secret", SECRET),
            "forward_headers": ["X-Amz-Meta", "x-amz-meta-id"],
        }
        self.start_worker({"t": http})
        for payload, suffix, headers in [
            (b"a\0b", "", {}),
            (b"", "", {"x-amz-meta": "a", "x-amz-meta-id": "b"}),  # curl #14370: one name is a prefix of another
            (b"", "", {"x-amz-meta": "", "x-amz-meta-id": " a  \t b "}),
            (b"", "?sort=b&size=1&size-max=2&sort=a&flag&e=", {}),  # curl #9717: unsorted parameters
            (b"", "a%20b//c:d~/?q=a+b%2fc:%7E=", {}),
        ]:
            with self.subTest(suffix=suffix, headers=headers):
                request = self.deliver(payload, headers={"penstock-url": self.endpoint.url + suffix, **headers})
                self.assertEqual(request.headers["x-amz-security-token"], "session")
                self.assertEqual(request.headers["authorization"], aws_authorization(request))
                for name in ("host", "x-amz-date", "x-amz-security-token", *headers):
                    self.assertRegex(request.headers["authorization"], f"[=;]{name}[;,]")

    def certificate(self, name: str) -> tuple[str, str]:
        cert, key = str(self.files / f"{name}.pem"), str(self.files / f"{name}.key")
        command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
        subprocess.run([*command.split(), "-out", cert, "-keyout", key], check=True, capture_output=True)
        return cert, key

    def test_a_changed_ca_file_applies_to_the_next_request(self) -> None:
        (cert, key), (other, _) = self.certificate("server"), self.certificate("other")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(cert, key)
        server, ca = self.new_endpoint(tls), self.files / "ca"
        ca.symlink_to(other)
        proxied = {"url": self.endpoint.url, "proxy": f"https://127.0.0.1:{server.port}", "tls": {"proxy_ca": str(ca)}}
        self.start_worker({"direct": {"url": server.url, "tls": {"ca": str(ca)}}, "proxied": proxied})
        self.assertEqual(self.error_types(self.send(type="direct")), ["http connection"] * 2)
        for trusted in (cert, other):
            ca.unlink()
            ca.symlink_to(trusted)
            for name in ("direct", "proxied"):
                self.ends(self.send(type=name), "completed" if trusted == cert else "dead")
        self.assertEqual([server.next().target for _ in range(2)], ["/hooks/", self.endpoint.url])

    def test_both_sides_verify_certificates(self) -> None:
        cert, key = self.certificate("both")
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
            ({"secret_file": self.write("short", "whsec_" + b64("a" * 23))}, {}, "24 to 64"),
            ({"secret_file": self.write("long", "whsec_" + b64("a" * 65))}, {}, "24 to 64"),
            ({"token_file": self.write("token", "hush\nhush")}, {}, "one nonempty line"),
            ({"secret_file": "whsec_hush"}, {}, "secret_file must be a path"),
            ({"secret_dir": "whsec_hush"}, {}, "secret_dir must be a path"),
            ({"tls": {"cert": "c", "key": "-----BEGIN PRIVATE KEY-----\nhush"}}, {}, "tls.key must be a path"),
            ({"token_file": "hush"}, {}, "cannot read token_file"),
            ({"token_command": [str(self.files / "missing")]}, {}, "cannot run"),
            ({"trace_headers": ["x-tenant"]}, {}, "expected traceparent"),
            ({"tls": {"proxy_ca": self.write("ca", "")}}, {}, "requires a proxy"),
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
