#!/usr/bin/python3
"""The relay's command line and --check-config, which connects to nothing."""

import subprocess
from pathlib import Path

from harness.tiers import main
from relay_case import RELAY, RelayCase

SQLITE = {"name": "shop", "sqlite": {"path": "shop.db"}}


class Config(RelayCase):
    def test_example_is_valid(self) -> None:
        subprocess.check_output([RELAY, "--check-config", "-c", Path(__file__).parents[3] / "deploy/relay.yaml"])

    def test_url_forms(self) -> None:
        urls = [
            ("postgres", "postgres://u:p%40@127.0.0.1:1,[::1]:2/shop?sslmode=verify-full"),
            ("postgres", "host=127.0.0.1 password='a@b/c'"),
            ("mysql", "mariadb://u:p%40@[::1]:1/shop?tls=true"),
            ("mysql", "mysql://u@localhost/shop?socket=/nonexistent"),
        ]
        sources = [{"name": f"s{i}", kind: {"url_file": self.file(url)}} for i, (kind, url) in enumerate(urls)]
        checked = self.check_config(*sources)
        self.assertEqual(checked.returncode, 0, checked.stderr)

    def test_all_errors_are_reported_without_secrets(self) -> None:
        cases = [
            ({}, "set exactly one of postgres, mysql, sqlite"),
            ({"postgresql": {"url": "x"}}, "set exactly one of .*, not 'postgresql'"),
            (SQLITE | {"name": "s0"}, "used twice"),
            (SQLITE | {"name": ""}, "name: is required"),
            (SQLITE | {"queue": "q"}, "unknown option"),
            ({"sqlite": {}}, "path: is required"),
            ({"sqlite": {"path": "x", "table": 'x"; DROP TABLE y'}}, "expected NAME"),
            ({"mysql": {"url": "mysql://u@127.0.0.1/shop?tls=verify_ca"}}, "requires tls_ca"),
            ({"postgres": {}}, "set either url or url_file"),
            ({"postgres": {"url_file": "host=127.0.0.1 password=hunter2"}}, "cannot read the file in url_file"),
            ({"mysql": {"url": "mysql://u@127.0.0.1/shop", "password_file": "hunter2"}}, "file in password_file"),
        ]
        for kind in ("postgres", "mysql"):
            url = f"{kind}://u:hunter2@127.0.0.1/shop"
            cases += [({kind: {"url": url}}, "must not contain a password"), ({kind: {"url_file": url}}, "got a URL")]
            for invalid in (url + "?hunter2=1", *(url.replace("hunter2", f"x{c}hunter2") for c in "@/%")):
                cases.append(({kind: {"url_file": self.file(invalid)}}, "invalid URL"))
        checked = self.check_config(*({"name": f"s{i}"} | source for i, (source, _) in enumerate(cases)))
        self.assertEqual(checked.returncode, 78)
        for i, (_, problem) in enumerate(cases):
            self.assertRegex(checked.stderr, rf"relay.yaml:\d+: sources\[{i}\].*{problem}")
        self.assertNotIn("hunter2", checked.stdout + checked.stderr)

    def test_program_options_are_checked(self) -> None:
        checked = self.check_config(queues=["q"], health_address="x", token_file="hunter2", tls={"key": "hunter2"})
        for option in ("sources", "queues", "health_address", "token_file", "tls.key"):
            self.assertIn(f" {option}: ", checked.stderr)
        self.assertNotIn("hunter2", checked.stderr)

    def test_schema_rejects_invalid_arguments(self) -> None:
        for arguments in ([], ["oracle"], ["mysql", "--table"], ["mysql", "--table=a`b"]):
            done = subprocess.run([RELAY, "schema", *arguments], capture_output=True)
            self.assertEqual((done.returncode, done.stdout), (64, b""))


if __name__ == "__main__":
    main()
