#!/usr/bin/env python3
"""Brokers with an etcd that requires authentication, and a role that is limited to the prefix /penstock/."""

import shutil
import subprocess
import unittest

from harness.cluster_case import PATIENT
from harness.waiting import until
from machine_files import make_certificate
from status_case import StatusCase

FAST_HASH = ("--bcrypt-cost", "4")
GRANT = ("role", "grant-permission", "penstock", "--prefix", "readwrite", "/penstock/")


class AuthCase(StatusCase):
    def enable_auth(self):
        self.etcdctl("user", "add", "root:root-secret")
        self.etcdctl("user", "grant-role", "root", "root")
        self.etcdctl("role", "add", "penstock")
        self.etcdctl(*GRANT)
        self.add_user("penstock:first-secret")
        self.etcdctl("auth", "enable")
        self.etcdctl_options = (*self.etcdctl_options, "--user", "root:root-secret")

    def add_user(self, login):
        self.etcdctl("user", "add", login)
        self.etcdctl("user", "grant-role", login.split(":")[0], "penstock")

    def begin_with_password(self, *etcd_options, members=1):
        """Authentication is enabled while the cluster runs."""
        cluster = self.make(
            *PATIENT, "--cluster.etcd-user", "penstock", "--cluster.etcd-password-file", "password", members=members
        )
        self.password = cluster.folder / "password"
        self.password.write_text("first-secret\r\n")
        for member in cluster.members:
            self.restart(member, *FAST_HASH, *etcd_options)
        cluster.start()
        cluster.begin()
        self.enable_auth()
        self.enqueue()
        self.await_status(0)
        return cluster


class Basics(AuthCase):
    def test_password_rotation_restart_and_permissions(self):
        cluster = self.begin_with_password()
        self.password.write_text("second-secret")
        self.assertNotIn("secret", self.await_status(1, "etcd authentication failed for user penstock"))
        self.enqueue()
        self.etcdctl("user", "passwd", "penstock", "--interactive=false", stdin="second-secret\n")
        self.enqueue()
        self.restart("etcd-a")
        self.enqueue()
        self.await_status(0)

        self.etcdctl("role", "revoke-permission", "penstock", "--prefix", "/penstock/")
        self.await_status(1, "etcd denies permission to user penstock", "etcdctl role grant-permission")
        self.etcdctl(*GRANT)
        self.enqueue()
        self.assertNotIn("secret", cluster.log("a"))

    def test_invalid_options_name_the_cause(self):
        cluster = self.make()
        (cluster.folder / "empty").write_text("\n")
        user, file = ("--cluster.etcd-user", "u"), "--cluster.etcd-password-file"
        for options, words in (
            (user, "is required with cluster.etcd_user"),
            ((file, "empty"), "is required with cluster.etcd_password_file"),
            ((*user, file, "empty"), "'empty' is empty"),
            ((*user, file, "absent"), "cannot read 'absent'"),
        ):
            ran = subprocess.run(
                [*cluster.command("a"), *options, "--check-config"], capture_output=True, text=True, cwd=cluster.folder
            )
            self.assertIn(words, ran.stderr)
            self.assertEqual(ran.returncode, 78)


class Tokens(AuthCase):
    def test_jwt_expiry_and_changes_of_other_users(self):
        # Any file serves as the HMAC key.
        cluster = self.begin_with_password("--auth-token", "jwt,sign-method=HS256,priv-key=cluster.json,ttl=5s")
        until("a token has expired", lambda: "is expired" in cluster.log("etcd-a"))
        self.enqueue()
        self.add_user("other:other")
        self.enqueue()
        self.await_status(0)
        self.etcdctl("auth", "disable")
        self.enqueue()

    def test_members_fail_in_turn(self):
        cluster = self.begin_with_password(members=3)
        for member in cluster.members:
            cluster.end(member)
            self.enqueue()
            self.await_status(1, f"{self.etcd_address(member)} is unavailable")
            cluster.start(member)
            self.await_status(0)
        self.password.unlink()
        self.await_status(1, "cannot read 'password'")

    def test_a_token_that_is_newer_than_a_restored_etcd(self):
        cluster = self.begin_with_password()
        cluster.end("etcd-a")
        shutil.copytree(cluster.data("etcd-a"), cluster.folder / "old")
        self.restart("etcd-a", *FAST_HASH)
        for _ in range(20):
            self.enqueue()
        self.etcdctl("user", "passwd", "penstock", "--interactive=false", stdin="first-secret\n")
        self.enqueue()
        self.await_status(0)
        cluster.lose_disk("etcd-a")
        shutil.copytree(cluster.folder / "old", cluster.data("etcd-a"))
        cluster.start("etcd-a")
        for name in cluster.brokers:
            self.await_status(1, "penstock cluster rebuild", at=name)


class WithoutPassword(AuthCase):
    def test_missing_credentials_come_with_their_remedy(self):
        cluster = self.begin()
        self.enable_auth()
        until(
            "callers are told",
            lambda: "requires authentication" in cluster.penstock("status", "--timeout", "1s").stderr,
        )
        self.assertNotIn("majority", self.await_status(1, "Set cluster.etcd_user"))

    def test_the_common_name_of_the_certificate_is_the_user(self):
        cluster = self.make(*PATIENT)
        make_certificate(cluster.folder / "ca", "test CA")
        make_certificate(cluster.folder / "node", "node", cluster.folder / "ca", ("127.0.0.1",))
        ca, cert, key = (str(cluster.folder / name) for name in ("ca.pem", "node.pem", "node.key"))
        cluster.setup["options"] += ["--cluster.tls.ca", ca, "--cluster.tls.cert", cert, "--cluster.tls.key", key]
        self.etcdctl_options = ("--cacert", ca, "--cert", cert, "--key", key)
        tls = ("--client-cert-auth", "--trusted-ca-file", ca, "--cert-file", cert, "--key-file", key)
        self.restart(
            "etcd-a", *FAST_HASH, *tls, replace={f"http://{self.etcd_address()}": f"https://{self.etcd_address()}"}
        )
        cluster.start()
        cluster.begin()
        self.enable_auth()
        self.await_status(1, "etcd denies permission to the user named by the common name")
        self.add_user("node:unused")
        self.enqueue()
        self.await_status(0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
