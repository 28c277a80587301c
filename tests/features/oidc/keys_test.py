#!/usr/bin/python3
"""Key rotation, expiry, and issuers that are down or misconfigured."""

import os
import ssl
import subprocess
import time

from harness.issuer import Key
from harness.paths import BIN
from harness.scrape import scrape
from harness.tiers import main, slow
from harness.waiting import LIMIT, until
from machine_admin.certificates import issue, new_ca
from oidc_case import OidcCase


class Rotation(OidcCase):
    def enqueue_with_cli(self, token):
        command = [BIN / "penstock", "--endpoint", f"127.0.0.1:{self.b.grpc_port}", "enqueue", "q", "t", "x"]
        subprocess.check_output(command, env={"PENSTOCK_TOKEN": token}, timeout=LIMIT)

    def test_the_first_call_with_a_new_key_succeeds_on_every_transport(self):
        self.start()
        self.assertEqual(self.who(self.issuer.token()), "oidc:corp:ann")
        for call in (
            lambda token: self.b.grpc("Enqueue", {"task": {"queue": "q", "type": "t"}}, token),
            lambda token: self.b.enqueue(token=token),
            self.enqueue_with_cli,
            lambda token: self.b.worker("q", token=token).close(),
            self.follow,
        ):
            self.issuer.keys.append(Key())
            call(self.issuer.token())

    def test_a_key_that_is_replaced_under_the_same_id_loses_its_tokens_and_streams(self):
        self.start()
        old = self.issuer.token()
        stream = self.follow(old)
        self.issuer.keys = [Key(kid=self.issuer.keys[0].jwk["kid"])]
        self.assertEqual(self.who(self.issuer.token()), "oidc:corp:ann")
        self.closes(stream)
        self.rejects(old, "signature")

    @slow
    def test_a_withdrawn_key_is_noticed_without_a_new_token(self):
        self.start()
        stream = self.follow(self.issuer.token())
        self.issuer.keys = [Key()]
        self.closes(stream)

    def test_unknown_keys_cause_at_most_one_fetch_per_second(self):
        started = time.monotonic()
        self.start()
        tokens = [Key().sign(self.issuer.claims()) for _ in range(40)]
        for call in [self.enterContext(self.b.grpc_stream("GetCaller", token=token)) for token in tokens]:
            self.refused("unauthenticated", next, call)
        self.assertLessEqual(self.issuer.requests.count("/keys"), 1 + time.monotonic() - started)

    @slow
    def test_expiry_ends_streams_and_waits(self):
        self.start()
        task = {"taskId": self.b.enqueue("idle", "root"), "timeout": "60s"}
        token = self.issuer.token(exp=time.time() + 10)
        for stream in (
            self.follow(token),
            self.b.worker("q", token=token),
            self.b.web_stream("FollowAudit", token=token),
            self.b.grpc_stream("WaitTask", task, token),
        ):
            with stream:
                self.closes(stream)
        self.rejects(token, "expired")

    @slow
    def test_tokens_work_after_they_leave_the_cache(self):
        self.start()
        tokens = [self.issuer.token(sub=str(number), padding="x" * 9000) for number in range(3000)]
        for number in (*range(3000), 0, 1500, 2999):
            self.assertEqual(self.who(tokens[number]), f"oidc:corp:{number}")


class Outage(OidcCase):
    def await_notice(self, words):
        def reported():
            self.who(Key().sign(self.issuer.claims()))  # hastens the next fetch
            return words in str(self.b.grpc("GetStatus", token="root"))

        until(f"the status says '{words}'", reported)

    def test_a_broker_starts_without_its_issuer_and_recovers(self):
        self.issuer.failure = (503, b"")
        self.start()
        token = self.issuer.token()
        self.rejects(token, "keys of issuer 'corp'", "unavailable")
        self.rejects(self.issuer.token(exp=1), "expired")
        self.await_notice("HTTP 503")
        self.assertEqual(scrape(self.b).values("access_issuer_up", issuer="corp"), [0])
        self.issuer.failure = None
        until(lambda: self.who(token) == "oidc:corp:ann")
        until(lambda: scrape(self.b).values("access_issuer_up") == [1])

    def test_known_keys_outlast_an_outage_and_a_reload(self):
        self.start()
        self.assertEqual(self.who(self.issuer.token()), "oidc:corp:ann")
        for body, words in ((b"<html>", "JSON object"), (b" " * (2 << 20), "1 MiB"), (b'{"issuer":"x"}', "exactly")):
            self.issuer.failure = (200, body)
            self.await_notice(words)
        self.configure(self.issuer.entry(audiences=["new"]))
        self.assertEqual(self.who(self.issuer.token(aud="new")), "oidc:corp:ann")
        self.assertEqual(self.who(Key().sign(self.issuer.claims(aud="new"))), "unavailable")

    def test_stored_keys_serve_a_restart_only_during_an_outage(self):
        def restart():
            self.b.stop()
            self.b.start()

        self.start()
        withdrawn = self.issuer.token()
        self.assertEqual(self.who(withdrawn), "oidc:corp:ann")
        self.issuer.keys = [Key()]
        restart()
        self.assertEqual(self.who(withdrawn), "unauthenticated")
        self.issuer.failure = (503, b"")
        restart()
        self.assertEqual(self.who(self.issuer.token()), "oidc:corp:ann")
        self.assertEqual(self.who(withdrawn), "unavailable")
        self.await_notice("known keys keep working")
        [stored] = self.b.folder.glob("data/jwks-*.json")
        for spoil in (lambda: os.utime(stored, (0, time.time() - 8 * 86400)), lambda: stored.write_text("{")):
            spoil()
            restart()
            self.assertEqual(self.who(self.issuer.token()), "unavailable")
            self.await_notice("has no keys")

    def test_a_hanging_issuer_blocks_neither_other_callers_nor_shutdown(self):
        self.issuer.responsive.clear()
        self.start()
        token = self.issuer.token()
        methods = ("GetCaller", "FollowAudit", "Work") * 10
        calls = [self.enterContext(self.b.grpc_stream(method, token=token)) for method in methods]
        self.assertEqual(self.who("root"), "root")
        for call in calls[:15]:
            call.close()
        self.b.enqueue(token="root")
        self.assertEqual(self.b.process.stop(), 0)
        for call in calls[15:]:
            self.closes(call)

    def test_calls_may_be_cancelled_while_they_wait_for_keys(self):
        self.issuer.responsive.clear()
        self.start()
        token = self.issuer.token()
        for method in ("GetCaller", "FollowAudit", "Work", "EnqueueStream"):
            with self.b.grpc_stream(method, token=token):
                self.b.enqueue(token="root")
        self.issuer.responsive.set()
        until(lambda: self.who(token) == "oidc:corp:ann")

    def test_https_needs_a_trusted_ca_and_rereads_its_files(self):
        ca = new_ca("issuer")
        server = issue(ca, "issuer", ["127.0.0.1"])
        pem, ca_file, token_file = (self.directory / name for name in ("pem", "ca", "token"))
        pem.write_text(server.certificate + server.key)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(pem)
        plain, self.issuer = self.issuer, self.new_issuer(tls)
        self.issuer.required_token = "new"
        ca_file.write_text(new_ca("other").certificate)
        token_file.write_text("old\n")
        self.start(ca_file=str(ca_file), token_file=str(token_file))
        self.await_notice("check ca_file")
        ca_file.write_text(ca.certificate)
        self.await_notice("HTTP 401")
        token_file.write_text("new\n")
        until(lambda: self.who(self.issuer.token()) == "oidc:corp:ann")
        self.issuer.discovery["jwks_uri"] = f"{plain.url}/keys"
        self.await_notice("uses HTTPS")
        self.assertEqual(plain.requests, [])


if __name__ == "__main__":
    main()
