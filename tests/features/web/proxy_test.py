#!/usr/bin/python3
"""Reverse proxies, other host names, single sign-on, and sessions. The dashboard's tests use a real nginx."""

import contextlib
import http.client
import json
import signal
import subprocess
from collections.abc import Iterable
from typing import Any
from urllib.parse import urlsplit

from harness.broker import Broker, Case, SharedBroker, WebStream, envelope, path_of
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT

RULES = [
    {"who": ["root", "ann@example.com"], "queues": ["*"], "rights": ["all"]},
    {"who": ["bob", "anonymous"], "queues": ["*"], "rights": ["read"]},
]
PROXY = "127.0.0.2"
DASHBOARD = {"Penstock-Client": "dashboard"}
ANN = ("X-Forwarded-User", "ann@example.com")


def sign_in(broker: Broker, token: str = "bob", **headers: str) -> dict[str, str]:
    response = broker.http("POST", "/session", headers=headers, token=token)
    return {"Cookie": response.headers["Set-Cookie"].partition(";")[0]}


def call_from(broker: Broker, source: str, method: str, headers: Iterable[tuple[str, str]], **request: Any) -> Any:
    """Unlike Broker.web, it chooses the source address and can repeat a header."""
    body = json.dumps(request).encode()
    lines = [*headers, ("Content-Type", "application/json"), ("Content-Length", str(len(body)))]
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", broker.web_port, LIMIT, (source, 0))) as connection:
        connection.putrequest("POST", path_of(method), skip_host="Host" in dict(lines))
        for name, value in lines:
            connection.putheader(name, value)
        connection.endheaders(body)
        return json.load(connection.getresponse())


def caller(broker: Broker, headers: dict[str, str]) -> str:
    """The principal, or the error code."""
    response = call_from(broker, "127.0.0.1", "GetCaller", headers.items())
    return response.get("name") or response["code"]


class TrustedProxies(SharedBroker):
    ACCESS = RULES
    OPTIONS = (
        *("--web.trusted-proxies", f"{PROXY},10.0.0.0/9,fd00::/8", "--web.user-header", "X-Forwarded-User"),
        *("--web.origins", "https://app.example"),
    )

    def test_the_user_header_counts_only_from_a_trusted_proxy_and_the_own_origin(self) -> None:
        for source, headers, expected in [
            (PROXY, [ANN], "ann@example.com"),
            (PROXY, [ANN, ("Authorization", "Bearer eyJ.of.proxy")], "ann@example.com"),
            (PROXY, [ANN, ("Authorization", "Bearer bob")], "bob"),
            (PROXY, [ANN, ("Authorization", "Bearer pst_revoked")], "unauthenticated"),
            (PROXY, [("X-Forwarded-User", "root"), ANN], "unauthenticated"),
            (PROXY, [("X-Forwarded-User", "cert:root")], "unauthenticated"),
            (PROXY, [("X_Forwarded_User", "root")], "anonymous"),
            ("127.0.0.1", [ANN, ("X-Forwarded-For", PROXY)], "anonymous"),
            (PROXY, [ANN, ("Origin", "https://other.example")], "permission_denied"),
            (PROXY, [ANN, ("Sec-Fetch-Site", "cross-site")], "permission_denied"),
            (PROXY, [ANN, ("Host", "other.example")], "permission_denied"),
            (PROXY, [ANN, ("Host", "other.example"), ("Authorization", "Bearer x")], "permission_denied"),
            (PROXY, [ANN, ("Origin", "https://app.example")], "anonymous"),
        ]:
            with self.subTest(source=source, headers=headers):
                response = call_from(self.b, source, "GetCaller", headers)
                self.assertEqual(response.get("name") or response["code"], expected)

    def test_the_audit_log_has_the_last_untrusted_address(self) -> None:
        self.b.enqueue(self.queue, "root")
        for source, values, expected in [
            (PROXY, ["192.0.2.1, 192.0.2.2, 10.127.0.1"], "192.0.2.2"),
            (PROXY, ["192.0.2.1, 10.128.0.1"], "10.128.0.1"),
            (PROXY, ["192.0.2.1", "192.0.2.3:4711"], "192.0.2.3"),
            (PROXY, ["[2001:db8::1]:4711, fd00::1"], "2001:db8::1"),
            (PROXY, ["192.0.2.1, unknown"], PROXY),
            ("127.0.0.1", ["192.0.2.1"], "127.0.0.1"),
        ]:
            with self.subTest(values):
                headers = [("Penstock-Token", "root"), *(("X-Forwarded-For", value) for value in values)]
                call_from(self.b, source, "PauseQueue", headers, name=self.queue)
                entries = self.b.web("ListAuditEntries", {"filter": {"queue": self.queue}}, "root")["entries"]
                self.assertEqual(entries[0]["address"], expected)


class Addresses(SharedBroker):
    ACCESS = RULES

    def test_a_proxys_authorization_header_does_not_hide_the_user(self) -> None:
        for value in ("Basic b3A6cHc=", "Bearer eyJ.of.proxy", "Negotiate YII="):
            with self.subTest(value):
                proxy = {"Authorization": value}
                response = self.b.http("POST", "/session", '{"token": "bob"}', proxy)
                self.assertEqual(response.status, 204)
                self.assertEqual(caller(self.b, proxy | {"Cookie": response.headers["Set-Cookie"]}), "bob")
                self.assertEqual(caller(self.b, proxy | {"Penstock-Token": "root"}), "root")
                self.assertEqual(caller(self.b, proxy | DASHBOARD), "anonymous")

    def test_an_unknown_host_needs_a_token(self) -> None:
        host = {"Host": "penstock:7423"}
        self.assertEqual(caller(self.b, host | {"Authorization": "Bearer bob"}), "bob")
        self.assertEqual(caller(self.b, host | sign_in(self.b, **host)), "bob")
        self.assertEqual(caller(self.b, host | {"Authorization": "Bearer wrong"}), "unauthenticated")
        self.assertEqual(caller(self.b, host | DASHBOARD | {"Authorization": "Bearer wrong"}), "permission_denied")
        self.assertEqual(caller(self.b, host), "permission_denied")
        self.assertEqual(self.b.http("GET", "/", headers=host).status, 200)

    def test_urls_and_cookies_follow_the_request(self) -> None:
        request = {"taskId": self.b.enqueue(self.queue, "root")}
        for scheme in ("http", "https"):
            headers = {"Host": "localhost:9000", "Origin": f"{scheme}://localhost:9000"}
            url = self.b.web("CreateResultLink", request, "root", headers=headers)["url"]
            self.assertRegex(url, f"^{scheme}://localhost:9000/links/")
            self.assertEqual(self.b.http("GET", urlsplit(url).path).status, 202)
            cookie = self.b.http("POST", "/session", headers=headers, token="bob").headers["Set-Cookie"]
            self.assertEqual("; Secure" in cookie, scheme == "https")

    def test_wildcard_hosts_without_an_access_file(self) -> None:
        broker = self.broker("--web.hosts", "*.svc.Local", dev=True)
        for host, status in [
            ("a.b.svc.local:80", 200),
            ("svc.local", 403),
            ("xsvc.local", 403),
            ("a.svc.local.x", 403),
        ]:
            for path in ("/", path_of("GetStatus")):
                self.assertEqual(broker.http("GET", path, headers={"Host": host}, token="x").status, status, host)

    def test_a_prefix_may_look_like_a_route(self) -> None:
        for prefix in ("/tasks", "/links"):
            broker = self.broker("--web.url", f"https://ops.example{prefix}/", dev=True)
            task = broker.enqueue()
            link = urlsplit(broker.web("CreateResultLink", {"taskId": task})["url"]).path.removeprefix(prefix)
            for path, status in [(f"/tasks/{task}/result", 202), (link, 202), ("/", 200), ("/readyz", 200)]:
                self.assertEqual([broker.http("GET", at + path).status for at in ("", prefix)], [status] * 2, path)

    def test_health_checks_and_metrics(self) -> None:
        for path in ("/readyz", "/servingz"):
            self.assertEqual(self.b.http("GET", path, headers={"Host": "any.example"}).status, 200)
        self.assertEqual(self.b.http("POST", "/session", token="wrong").status, 401)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.b.http_port, LIMIT)) as connection:
            connection.request("GET", "/metrics")
            metrics = connection.getresponse().read().decode()
        self.assertIn('penstock_web_requests_total{route="probe",code="200"} 2\n', metrics)
        self.assertIn('penstock_web_requests_total{route="sign_in",code="401"} 1\n', metrics)

    def test_invalid_options_are_rejected(self) -> None:
        options = {"trusted-proxies": "10.0.0.0/33", "user-header": "X:", "hosts": "a*", "environment-color": "url(x)"}
        flags = [f"--web.{name}={value}" for name, value in options.items()]
        command = [BIN / "penstock-broker", "--check-config", "--data-dir", self.b.folder, *flags]
        errors = subprocess.run(command, capture_output=True, text=True, check=False).stderr
        for text in ("invalid address", "invalid header name", "access.file", "invalid host", "invalid color"):
            self.assertIn(text, errors)


class Sessions(Case):
    def test_two_brokers_with_one_url_keep_their_cookies_apart(self) -> None:
        one, two = (self.broker("--web.url", "http://localhost:7423", access=RULES, dev=True) for _ in range(2))
        jar = dict(sign_in(*each, Host="localhost")["Cookie"].split("=", 1) for each in [(one, "bob"), (two, "root")])
        cookies = {"Cookie": "; ".join(map("=".join, jar.items()))}
        self.assertEqual([caller(one, cookies), caller(two, cookies)], ["bob", "root"])

    def test_signing_out_revokes_one_cookie_durably_and_is_audited(self) -> None:
        broker = self.broker(access=RULES[:1])
        kept, revoked = sign_in(broker, "root"), sign_in(broker, "root")
        self.assertEqual(broker.http("POST", "/session", headers=kept).status, 401)
        headers = revoked | {"Content-Type": "application/connect+json"}
        request = envelope({"taskId": broker.enqueue(token="root")})
        with WebStream(broker.send("POST", path_of("WatchTask"), request, headers)) as stream:
            next(stream)
            for _ in range(2):
                self.assertEqual(broker.http("DELETE", "/session", headers=revoked).status, 204)
            self.assertEqual(caller(broker, revoked), "unauthenticated")
            self.refused("unavailable", next, stream)
        broker.stop(signal.SIGKILL)
        broker.start()
        self.assertEqual([caller(broker, kept), caller(broker, revoked)], ["root", "unauthenticated"])
        entries = broker.web("ListAuditEntries", {"filter": {"who": "root"}}, "root")["entries"]
        self.assertEqual([entry["method"] for entry in entries], ["SignOut", "SignIn", "SignIn"])

    def test_many_sign_outs_revoke_older_cookies_of_that_token_only(self) -> None:
        broker = self.broker(access=RULES, dev=True)
        other, oldest = sign_in(broker, "root"), sign_in(broker)
        cookies = [sign_in(broker) for _ in range(105)]
        for cookie in cookies:
            broker.http("DELETE", "/session", headers=cookie)
        self.assertEqual({caller(broker, cookie) for cookie in [oldest, *cookies]}, {"anonymous"})
        self.assertEqual([caller(broker, other), caller(broker, sign_in(broker))], ["root", "bob"])


if __name__ == "__main__":
    main()
