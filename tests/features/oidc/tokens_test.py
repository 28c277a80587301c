#!/usr/bin/python3
"""Which JWTs a broker accepts, and what their principals may do."""

import json
import subprocess
import time

from harness.issuer import MANY_GROUPS, Key, base64url, pyjwt
from harness.paths import BIN
from harness.scrape import scrape
from harness.tiers import main
from harness.waiting import LIMIT, until
from oidc_case import OidcCase


class Tokens(OidcCase):
    def test_every_asymmetric_algorithm_works(self):
        self.issuer.keys = [Key(f"{family}{bits}") for family in ("RS", "PS", "ES") for bits in (256, 384, 512)]
        self.start()
        for key in self.issuer.keys:
            self.assertEqual(self.who(key.sign(self.issuer.claims())), "oidc:corp:ann", key.algorithm)
        without_key_id = pyjwt.encode(self.issuer.claims(), self.issuer.keys[-1].private, "ES512")
        self.assertEqual(self.b.web("GetCaller", headers={"penstock-token": without_key_id})["name"], "oidc:corp:ann")

    def test_claims_are_checked(self):
        self.start(sign_in={"client_id": "dashboard"})
        now = time.time()
        self.assertEqual(self.who(self.issuer.token(aud=["x", "penstock"], nbf=now + 30)), "oidc:corp:ann")
        for claim, values, words in (
            ("iss", (self.issuer.url + "/", None, [self.issuer.url]), "is not trusted"),
            ("aud", ("penstock2", "dashboard", None, [], {"a": "penstock"}), "is not accepted"),
            ("exp", (now - 1,), "expired"),
            ("exp", (None, "9999999999", now * 1000), "'exp'"),
            ("nbf", (now + 3600,), "not valid yet"),
            ("sub", (None, 7, ["ann"]), "'sub'"),
            ("sub", ("", "ann\n", "ann\0", "a" * 300), "invalid principal"),
            ("padding", ("x" * 11_000,), "14 KiB"),
        ):
            for value in values:
                with self.subTest(claim=claim, value=value):
                    self.rejects(self.issuer.token(**{claim: value}), words)
        metrics = scrape(self.b)
        self.assertEqual(metrics.values("access_denied_total", principal="oidc:corp:ann", reason="expired_token"), [2])
        self.assertTrue(metrics.values("access_denied_total", principal="", reason="invalid_jwt"))
        self.assertNotIn("eyJ", "".join(self.b.log))

    def test_malformed_tokens_and_other_algorithms_are_rejected(self):
        self.start()
        claims, key = self.issuer.claims(), self.issuer.keys[0]
        self.rejects(pyjwt.encode(claims, None, "none"), "algorithm 'none'")
        self.rejects(pyjwt.encode(claims, key.jwk["x"], "HS256", {"kid": key.jwk["kid"]}), "algorithm 'HS256'")
        self.rejects(key.sign(claims, crit=["x"]), "crit")
        header, payload, signature = self.issuer.token().split(".")
        # Misplaced padding fails an assertion in cjose.
        for ending in ("", "A", "A===", "AAAAA=", signature + ".x"):
            self.rejects(f"{header}.{payload}.{ending}", "well-formed")
        for text in (b"[]", b"{", b'{"a":"\xff"}', b'{"a":1e999}', b'{"a":' + b"[" * 4000 + b"]" * 4000 + b"}"):
            self.rejects(f"{header}.{base64url(text)}.{signature}", "well-formed")

    def test_the_depth_of_json_is_limited_but_not_its_width(self):
        # A parser that is quadratic in the number of objects needs many minutes for this document.
        self.issuer.discovery["padding"] = [{}] * 260_000
        self.start()
        nested = json.loads("[" * 31 + "0" + "]" * 31)
        self.assertEqual(self.who(self.issuer.token(nested=nested, text="[{" * 99)), "oidc:corp:ann")
        self.rejects(self.issuer.token(nested=[nested]), "well-formed")

    def test_the_client_of_a_cognito_service_is_its_audience(self):
        self.start(audiences=["4lq7"], sign_in={"client_id": "dashboard"})
        service = {"aud": None, "token_use": "access", "client_id": "4lq7", "sub": "4lq7"}
        self.assertEqual(self.who(self.issuer.token(**service)), "oidc:corp:4lq7")
        for change in (
            {"client_id": "other", "sub": "other"},
            {"client_id": "dashboard", "sub": "dashboard"},
            {"sub": "ann"},
            {"aud": "another-api"},
            {"aud": []},
            {"token_use": "id"},
            {"token_use": None},
        ):
            with self.subTest(change):
                self.rejects(self.issuer.token(**service | change), "is not accepted")

    def test_only_a_suitable_key_of_the_same_issuer_verifies(self):
        unsuitable = [Key("RS256", bits=1024), Key(use="enc"), Key("PS256", alg="RS256"), Key(x="A=" + "A" * 41)]
        self.issuer.keys[:0] = unsuitable
        other = self.new_issuer()
        self.start()
        self.configure(self.issuer.entry(), other.entry(name="other"))
        self.assertEqual(self.who(other.token()), "oidc:other:ann")
        token = self.issuer.token(sub="bob")
        self.assertEqual(self.who(token), "oidc:corp:bob")
        header, _, signature = token.split(".")
        claims = self.issuer.claims()
        tokens = [key.sign(claims, jwk=key.jwk) for key in (*unsuitable, *other.keys)]
        tokens += [f"{header}.{base64url(json.dumps(claims).encode())}.{signature}", token[:-4]]
        for call in [self.enterContext(self.b.grpc_stream("GetCaller", token=each)) for each in tokens]:
            self.assertIn("signature", self.refused("unauthenticated", next, call))

    def test_a_local_token_may_look_like_a_jwt(self):
        self.start()
        self.configure(self.issuer.entry(), root_token="eyJ.a.b")
        self.assertEqual(self.who("eyJ.a.b"), "root")


class Principals(OidcCase):
    def test_no_name_passes_as_another_kind_of_principal(self):
        self.start("--web.trusted-proxies", "127.0.0.1", "--web.user-header", "X-User")
        for name in ("root", "anonymous", "oidc:corp:ann", "producers", "group:corp:producers"):
            token = self.issuer.token(sub=name, groups=["root", "ann", "oidc:corp:ann"])
            self.assertEqual(self.who(token), f"oidc:corp:{name}")
            self.refused("permission_denied", self.b.enqueue, token=token)
        self.assertEqual(self.b.web("GetCaller", headers={"X-User": "ann"})["name"], "ann")
        for name in ("oidc:corp:ann", "group:corp:producers"):
            self.refused("unauthenticated", self.b.web, "GetCaller", headers={"X-User": name})
        self.configure(self.issuer.entry(), self.issuer.entry(name="other", audiences=["other"]))
        self.refused("permission_denied", self.b.enqueue, token=self.issuer.token(aud="other", groups=["producers"]))

    def test_groups_add_up_and_follow_the_file(self):
        self.start()
        token = self.issuer.token(sub="bob", groups=[*MANY_GROUPS, "producers", "CN=Readers, DC=example"])
        task = {"taskId": self.b.enqueue(token=token)}
        self.b.grpc("GetTask", task, token)
        self.refused("permission_denied", self.b.grpc, "CancelTask", task, token)
        command = [BIN / "penstock", "--endpoint", f"127.0.0.1:{self.b.grpc_port}", "access", "whoami"]
        output = subprocess.check_output(command, env={"PENSTOCK_TOKEN": token}, text=True, timeout=LIMIT)
        self.assertIn("member of group:corp:producers\n", output)
        self.configure(self.issuer.entry(), rules=[])
        until(lambda: not self.b.grpc("GetCaller", token=token).get("rules"))
        self.refused("permission_denied", self.b.enqueue, token=token)

    def test_a_group_overage_is_named_if_no_rule_applies(self):
        self.start()
        overage = {"_claim_names": {"groups": "src1"}}
        self.rejects(self.issuer.token(sub="bob", **overage), "overage claim", "permission_denied")
        self.assertEqual(self.who(self.issuer.token(sub="ann", **overage)), "oidc:corp:ann")
        self.configure(self.issuer.entry(groups_claim="roles"))
        self.assertEqual(self.who(self.issuer.token(sub="bob", **overage)), "oidc:corp:bob")

    def test_a_task_belongs_to_the_user_and_not_to_the_token_or_group(self):
        self.start()
        first, second, colleague = (self.issuer.token(sub=sub, groups="producers") for sub in ("bob", "bob", "eve"))
        task = {"taskId": self.b.enqueue(token=first)}
        self.b.grpc("CancelTask", task, "root")
        self.b.grpc("WaitTask", task, second)
        self.refused("permission_denied", self.b.grpc, "WaitTask", task, colleague)

    def test_other_claims_name_the_user_and_groups(self):
        self.start(user_claim="email", groups_claim="/realm~1access/roles")
        claims = {"email": "zoë@example.com", "realm/access": {"roles": ["a"]}, "groups": ["b"]}
        caller = self.b.web("GetCaller", token=self.issuer.token(**claims, email_verified=True))
        self.assertEqual((caller["name"], caller["groups"]), ("oidc:corp:zoë@example.com", ["group:corp:a"]))
        for verified in (False, "false"):
            self.rejects(self.issuer.token(**claims, email_verified=verified), "email_verified")


class AccessFile(OidcCase):
    def check(self, *issuers, who="root"):
        self.configure(*issuers, rules=[{"who": ["root", who], "queues": ["*"], "rights": ["all"]}])
        command = [BIN / "penstock-broker", "--access.file", self.file, "--check-config"]
        run = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)
        return f"{'invalid' if run.returncode else 'valid'}: {run.stderr}{run.stdout}".replace("\n", " ")

    def test_mistakes_are_reported(self):
        entry = self.issuer.entry
        for url in ("http://a.invalid", "http://127.0.0.1.invalid", "http://localhost@a.invalid", "a.invalid"):
            self.assertRegex(self.check(entry(url=url)), "^invalid.*https://")
        self.assertRegex(self.check(entry(name="a:b")), "^invalid.*lowercase")
        self.assertRegex(self.check({"name": "a", "url": self.issuer.url}), "^invalid.*audiences")
        self.assertRegex(self.check(entry(audience="a")), "^invalid.*unknown key")
        self.assertRegex(self.check(entry(), entry()), "^invalid.*duplicate")
        self.assertRegex(self.check(entry(), entry(name="b")), "^invalid.*same url")
        self.assertRegex(self.check(entry(), who="group:sre"), "^invalid.*group:ISSUER:GROUP")
        self.assertRegex(self.check(entry(), who="oidc:corp:*"), "^invalid.*wildcards")
        self.assertRegex(self.check(entry(), who="group:crop:sre"), "^valid.*no issuer 'crop'")
        self.assertRegex(self.check(entry(ca_file=str(self.directory / "absent"))), "^valid.*ca_file")
        self.assertEqual(self.issuer.requests, [])

    def test_changing_an_issuer_ends_its_streams_and_is_audited(self):
        self.start()
        token = self.issuer.token()
        for issuers in ([self.issuer.entry(audiences=["other"])], []):
            self.configure(self.issuer.entry())
            stream = self.follow(token)
            self.configure(*issuers)
            self.closes(stream)
            self.assertEqual(self.who(token), "unauthenticated")

        def events():
            entries = self.b.grpc("ListAuditEntries", {"filter": {"text": "audiences=other"}}, "root")
            return [entry["method"] for entry in entries.get("entries", [])]

        until(lambda: events() == ["RemoveIssuer", "AddIssuer"])


if __name__ == "__main__":
    main()
