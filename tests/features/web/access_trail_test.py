#!/usr/bin/python3
"""Tokens from creation to revocation, and the trace that access leaves in the audit log, metrics, status and log."""

import hashlib
import http.client
import json
import signal
import subprocess
import tempfile
from contextlib import closing
from pathlib import Path

from harness.broker import Broker, Case
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until

ROOT = {"who": ["root"], "queues": ["*"], "rights": ["all"]}
ANN = {"who": ["ann"], "queues": ["mail"], "rights": ["read"]}


def sha256(token: str) -> str:
    return hashlib.sha256(token.encode()).hexdigest()


def trail(b: Broker) -> list[str]:
    entries = b.web("ListAuditEntries", {}, "root").get("entries", [])
    return [" ".join([e["method"], *e.get("queues", []), e.get("result", "")]).strip() for e in reversed(entries)]


def metrics(b: Broker) -> str:
    with closing(http.client.HTTPConnection("127.0.0.1", b.http_port, timeout=LIMIT)) as connection:
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()


class Tokens(Case):
    def setUp(self) -> None:
        self.file = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="penstock_web_"))) / "access.yaml"

    def run_program(self, program: str, *arguments: str, code: int = 0) -> subprocess.CompletedProcess[str]:
        run = subprocess.run(
            [BIN / program, *arguments], env={}, capture_output=True, text=True, timeout=LIMIT, check=False
        )
        self.assertEqual(run.returncode, code, run.stderr)
        return run

    def token(self, *arguments: str, code: int = 0) -> str:
        run = self.run_program("penstock", "access", "token", *arguments, "--file", str(self.file), code=code)
        return run.stderr if code else run.stdout.strip()

    def test_a_new_token_works_when_its_command_returns(self) -> None:
        self.file.write_text("rules:\n- {who: ann, queues: q, rights: all}\n")
        b = self.broker("--access.file", str(self.file), dev=True)
        for _ in range(2):
            self.assertEqual(b.grpc("GetCaller", {}, self.token("create", "ann"))["name"], "ann")
            self.assertEqual(b.web("GetCaller", {}, self.token("create", "ann"))["name"], "ann")
            b.worker("q", token=self.token("create", "ann")).close()

    def test_list_and_revoke_preserve_the_rest_of_the_file(self) -> None:
        head, tail = "# Ours.\r\ntokens:\r\n", "\r\n# Reviewed.\r\nrules: []\r\n"
        block = f"-\r\n  who: bob\r\n  sha256: {sha256('bob')}\r\n  ends: 2020-01-01\r\n"
        self.file.write_bytes((head + block + tail).encode())
        secrets = [self.token("create", "ann") for _ in range(4)]
        listed = json.loads(self.token("list", "-o", "json"))["items"]
        self.assertEqual([(t["who"], t["expired"]) for t in listed], [("ann", False)] * 4 + [("bob", True)])
        self.assertIn("--all", self.token("revoke", "ann", code=2))
        self.assertNotIn("pst_secret", self.token("revoke", "pst_secret", code=3))
        self.token("revoke", secrets[0])
        self.token("revoke", sha256(secrets[1])[:12])
        self.assertCountEqual(self.token("list", "ann", "-o", "name").split(), [sha256(s)[:12] for s in secrets[2:]])
        self.token("revoke", "ann", "--all")
        self.token("revoke", "bob")
        self.assertEqual(self.file.read_bytes(), (head + tail).encode())

        one_line = json.dumps({"tokens": [{"who": w, "sha256": sha256(w), "ends": "2999-01-01"} for w in "ab"]})
        self.file.write_text(one_line)
        self.assertIn("editor", self.token("revoke", "a", code=2))
        self.assertEqual(self.file.read_text(), one_line)

    def test_check_config_warns_about_names_that_do_not_match(self) -> None:
        def warnings(*options: str) -> str:
            return self.run_program(
                "penstock-broker", "--access.file", str(self.file), "--check-config", *options
            ).stderr

        self.file.write_text("rules:\n- {who: [Ann, bob, 'cert:x', anonymous], queues: q, rights: all}\n")
        self.token("create", "ann")
        self.assertRegex(warnings(), r"warning: .*:2: the rule names 'Ann'.*did you mean 'ann'.*\n.*'bob'.*\n.*:4: ")
        with_sso = warnings("--web.trusted-proxies", "127.0.0.1", "--web.user-header", "X-User")
        self.assertEqual(("'Ann'" in with_sso, "'bob'" in with_sso), (True, False))
        self.file.write_text(self.file.read_text().replace("Ann, bob", "ann"))
        self.assertEqual(warnings(), "")


class Trail(Case):
    def test_changes_of_the_file_are_audited_once_even_across_downtime(self) -> None:
        b = self.broker(access=[ROOT])
        b.enqueue("q", "root")
        token = f"who=ann token={sha256('ann')[:12]}"

        def expect(*events: str) -> None:
            """An audited call returns after the entries before its own are stored."""
            b.web("PauseQueue", {"name": "q"}, "root")
            b.enqueue("q", "root")
            expected.extend([*events, "PauseQueue q"])
            self.assertEqual(trail(b), expected)

        expected: list[str] = []
        b.write_access([ROOT, ANN])
        b.web("GetCaller", {}, "ann")
        expect("GrantPermissions mail who=ann rights=read", f"AddToken {token}")
        for rules, events in [
            ([ANN, ROOT], []),
            ([ROOT, ANN | {"rights": ["operate"]}], ["GrantPermissions mail who=ann rights=operate"]),
            ([ROOT], ["RevokePermissions mail who=ann rights=operate,read", f"RevokeToken {token}"]),
        ]:
            b.stop(signal.SIGKILL)
            b.write_access(rules)
            b.start()
            expect(*events)
        b.stop()
        b.options[b.options.index("--access.file") :] = ["--insecure-allow-unauthenticated"]
        b.start()
        expect("DisableAccessControl")

    def test_only_enqueues_from_the_dashboard_are_audited(self) -> None:
        for access in ([ROOT], None):
            b = self.broker(access=access, dev=True)
            b.enqueue("q", "root")
            request = {"task": {"queue": "q", "type": "t", "payloadText": "secret"}}
            task = b.web("Enqueue", request, "root", headers={"Penstock-Client": "dashboard"})
            self.assertEqual(trail(b), [f"Enqueue q task_id={task['result']['taskId']}"])
            self.assertNotIn("payload", json.dumps(b.web("ListAuditEntries", {}, "root")))

    def test_rejected_callers_appear_in_metrics_status_and_log(self) -> None:
        worker = {"who": ["wim"], "queues": ["mail"], "rights": ["work"]}
        b = self.broker(access=[ROOT, ANN | {"who": ["gone"]}], dev=True)
        b.write_access([ROOT, ANN | {"who": ["ann", "old"]}, worker], {"old": "2020-01-01"})
        for call in (b.grpc, b.web):
            self.refused("permission_denied", call, "GetQueue", {"name": "bills"}, "ann")
            self.refused("permission_denied", b.worker, "bills", token="wim")
            for token in ("old", "gone", "pst_unknown", None):
                self.refused("unauthenticated", call, "GetStatus", {}, token)
        text = metrics(b)
        for who, reason in [
            ("ann", "permission_denied"),
            ("wim", "permission_denied"),
            ("old", "expired_token"),
            ("gone", "revoked_token"),
            ("", "unknown_token"),
            ("", "no_token"),
        ]:
            self.assertIn(f'penstock_access_denied_total{{principal="{who}",reason="{reason}"}} 2\n', text)
            line = f"who={who or '(unknown)'} reason={reason} caller=127.0.0.1"
            until(lambda line=line: line in "".join(b.log))
        self.assertIn('penstock_access_token_left_seconds{principal="old"} -', text)
        self.assertIn("old from 127.0.0.1 (expired token)", json.dumps(b.web("GetStatus", {}, "root")))
        self.assertNotIn("pst_unknown", "".join(b.log))
        b.replace_access("rules: 1\n")
        until(lambda: "penstock_access_file_valid 0\n" in metrics(b))


if __name__ == "__main__":
    main()
