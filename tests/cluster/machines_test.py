#!/usr/bin/env python3
"""Follows docs/operations/cluster-machines.md with real brokers and etcd, with TLS and under load."""

import itertools
import os
import shutil
import unittest
from pathlib import Path

from harness.waiting import until
from machine_admin.directory import ROLES, MachineDirectory, ca_stem
from machines import enter_own_network
from machines_case import PORTS, MachinesCase, commands

RELEASE = "ded253e"


class Basics(MachinesCase):
    def test_a_machine_is_replaced_at_its_address(self):
        self.create()
        self.restart_clients()
        old = self.keep_files()
        self.refused("replace c", "still running")
        self.provision(c="10.0.0.3")
        self.refused("install", "deploy/cluster replace c")
        self.follow("Same address")
        self.assert_members()
        self.assert_new_certificates(old, "c")
        self.hosts.kill("10.0.0.1")
        self.assert_nothing_lost()

    def test_invalid_requests_change_nothing(self):
        self.refused("renew", "set --dir")
        self.configure()
        self.refused("add d=nowhere", "IPv4 address")
        self.refused("add client=10.0.0.4", "reserved")
        self.refused("add d=10.0.0.1", "address of machine a")
        self.refused("add a=10.0.0.4", "replace a=10.0.0.4")
        self.refused("replace z", "no machine z")
        self.refused("remove a", "needs three machines")
        self.refused("rotate-ca finish", "rotate-ca trust")
        self.refused("restore-etcd penstock-machines/a/api.pem", "snapshot failed")
        self.assertIn("another deploy/cluster", self.shell("flock penstock-machines deploy/cluster renew").stderr)

    def test_the_next_command_completes_an_interrupted_renewal(self):
        self.configure()
        # This write fails after the certificate was replaced.
        obstacle = self.files / "b/api.key"
        obstacle.unlink()
        obstacle.mkdir()
        self.assertIn("api.key", self.shell("deploy/cluster renew --host queue.example").stderr)
        obstacle.rmdir()
        self.ok("deploy/cluster rotate-ca trust")
        for name in "abc":
            stem = self.files / name / "api"
            self.ok(f"openssl verify -CAfile $PENSTOCK_TLS_CA -verify_hostname queue.example {stem}.pem")
            self.ok(f'[ "$(openssl pkey -in {stem}.key -pubout)" = "$(openssl x509 -in {stem}.pem -pubkey -noout)" ]')


class Membership(MachinesCase):
    def interrupt(self, command, after):
        """Kills the command as soon as etcd has applied this membership change."""
        wrapper = self.folder / "interrupting/etcdctl"
        wrapper.parent.mkdir(exist_ok=True)
        etcdctl = shutil.which("etcdctl")
        wrapper.write_text(f'#!/bin/sh\n{etcdctl} "$@" || exit\n[ "$2" != {after} ] || kill -KILL $PPID\n')
        wrapper.chmod(0o755)
        result = self.shell(f"TMPDIR={self.folder} PATH={wrapper.parent}:$PATH {command}")
        self.assertIn(result.returncode, (-9, 137), result.stderr)

    def test_a_released_cluster_recovers_from_already_bootstrapped_and_renews(self):
        self.create_with_release(RELEASE)
        self.restart_clients()
        self.provision(c="10.0.0.3")
        self.hosts.run("10.0.0.3", self.files / "c/install")
        until(
            "etcd exits", lambda: self.hosts.run("10.0.0.3", "systemctl", "is-active", "etcd", check=False).returncode
        )
        self.assertIn("already been bootstrapped", self.hosts.log("10.0.0.3", "etcd"))
        self.refused("verify", "deploy/cluster replace c")
        self.follow("Same address")
        self.assert_members()
        self.assert_survives_without("a")

        # The release's CAs expire together with its certificates. The clients keep their old files here.
        old = self.keep_files()
        self.follow("Renew certificates")
        self.assert_new_certificates(old)
        self.ok(f"openssl x509 -in 10.0.0.1/etc/penstock-etcd/cluster-ca.pem -checkend {1900 * 86400}")
        self.assert_survives_without("b")
        self.assert_nothing_lost()

    def test_interrupted_changes_are_completed_by_repeating_them(self):
        self.ok(commands("Create a cluster")[0] + " --host queue.example")
        self.ok("""sed -i 's/^cluster:/&\\n  partitions: ["steady1"]/' penstock-machines/*/broker.yaml""")
        self.create()
        self.restart_clients()
        old = self.keep_files()
        self.hosts.kill("10.0.0.2")
        self.provision(b="10.0.0.5")
        self.interrupt(commands("New address")[0], after="remove")
        self.refused("install", "repeat the interrupted")
        self.interrupt(commands("New address")[0], after="add")
        self.hosts.destroy("10.0.0.2")
        self.follow("New address")
        self.assert_members()
        self.assert_new_certificates(old, "b")
        self.restart_clients()
        self.assert_survives_without("c")

        self.provision(d="10.0.0.4")
        self.interrupt(commands("Add a machine")[0], after="add")
        self.refused("add e=10.0.0.9", "d has not joined")
        self.assert_survives_without("a")
        self.interrupt("deploy/cluster install", after="promote")
        self.follow("Add a machine")
        self.assert_members()
        self.ok("openssl verify -CAfile $PENSTOCK_TLS_CA -verify_hostname queue.example penstock-machines/d/api.pem")
        self.refused(f"verify --dir {old}", "latest copy")

        self.hosts.kill("10.0.0.3")
        self.refused("remove a", "would lose its quorum")
        self.hosts.start("10.0.0.3")
        self.interrupt(commands("Remove a machine")[0], after="remove")
        self.follow("Remove a machine")
        self.ok(commands("Remove a machine")[0])
        del self.addresses["a"]
        self.assert_members()
        self.assert_survives_without("c")
        self.assert_nothing_lost()

    def test_two_of_five_machines_are_lost_with_etcd_authentication(self):
        self.ok(commands("Create a cluster")[0] + " d=10.0.0.4 e=10.0.0.5")
        self.provision(d="10.0.0.4", e="10.0.0.5")
        self.create()
        for user in ("root", *self.addresses):
            self.ok(f"deploy/cluster etcdctl user add {user} --no-password")
            self.ok(f"deploy/cluster etcdctl user grant-role {user} root")
        self.ok("deploy/cluster etcdctl auth enable")
        self.restart_clients()
        self.hosts.kill(self.addresses.pop("e"))
        self.provision(c="10.0.0.3")
        self.refused("replace c", "e is down")
        self.ok("deploy/cluster remove e")
        self.follow("Same address")
        # A machine that never starts can be removed again.
        self.ok("deploy/cluster add e=10.0.0.5")
        self.ok("deploy/cluster remove e")
        self.assert_members()
        self.assert_survives_without("a")
        self.assert_nothing_lost()

    def test_the_quorum_the_only_copy_and_local_edits_are_protected(self):
        self.create()
        self.ok("echo '# local edit' >> 10.0.0.1/etc/penstock/broker.yaml")
        self.refused("install", "has edits")
        self.hosts.kill("10.0.0.3", "penstock-broker")
        self.refused("install a --overwrite", "too few brokers are in sync")
        self.hosts.kill("10.0.0.3")
        self.refused("install a --overwrite", "would lose its quorum")
        self.refused("add d=10.0.0.4", "c is down")
        self.ok("deploy/cluster install --overwrite")
        self.ok("echo '# central edit' >> penstock-machines/a/broker.yaml")
        self.follow("Change settings")
        self.ok("cmp penstock-machines/a/broker.yaml 10.0.0.1/etc/penstock/broker.yaml")

        self.eventually("penstock cluster lead c")
        for address in ("10.0.0.1", "10.0.0.2"):
            self.hosts.kill(address, "penstock-broker")
        self.eventually("penstock cluster copies 1")
        task = self.ok("penstock enqueue q t x -o name --timeout 2m")
        self.hosts.kill("10.0.0.3")
        for address in ("10.0.0.1", "10.0.0.2"):
            self.hosts.start(address)
        self.refused("replace c", "only copy of some commits: partition 0 has no leader")
        self.hosts.kill("10.0.0.2")
        self.refused("replace c", "no quorum")
        for address in ("10.0.0.2", "10.0.0.3"):
            self.hosts.start(address)
        self.ok("deploy/cluster verify")
        self.ok(f"penstock task get {task}")


class Certificates(MachinesCase):
    def expire(self, with_cas):
        with MachineDirectory(self.files) as directory:
            directory.load()
            directory.issue_client(days=0)
            for name, role in itertools.product(self.addresses, ROLES):
                directory.issue_machine(name, role, directory.hosts(name, role), days=0)
            for stem in map(ca_stem, ROLES if with_cas else ()):
                ca = self.files / stem
                directory.write(f"{stem}.pem", self.ok(f"openssl x509 -in {ca}.pem -key {ca}.key -days 0"))
            directory.write_bundles()
            directory.commit()
        self.eventually("! openssl verify -CAfile penstock-machines/c/cluster-ca.pem penstock-machines/c/cluster.pem")

    def test_renewal_restarts_nothing(self):
        self.create()
        self.restart_clients()
        old, pids = self.keep_files(), self.hosts.pids()
        self.follow("Renew certificates")
        self.assert_new_certificates(old)
        self.assertEqual(self.hosts.pids(), pids)
        self.assert_survives_without("a")
        self.assert_nothing_lost()

    def test_expired_certificates_and_cas_are_renewed(self):
        self.create()
        task = self.ok("penstock enqueue q t x -o name --timeout 2m")
        for with_cas in (False, True):
            self.expire(with_cas)
            for address in self.addresses.values():
                self.hosts.kill(address)
            self.ok("deploy/cluster install --force")
            self.refused("verify", "expired certificates")
            old = self.keep_files()
            self.follow("Expired certificates")
            self.assert_new_certificates(old)
            self.ok(f"penstock task get {task}")
        self.restart_clients()
        self.assert_survives_without("a")
        self.assert_nothing_lost()

    def test_a_rotation_locks_the_old_cas_out(self):
        self.create_with_release(RELEASE)
        self.restart_clients()
        old = Path(self.keep_files())
        for heading, premature, reason in (
            ("1. Trust the new CAs", "rotate-ca issue", "of c does not trust the new CA"),
            ("2. Issue new certificates", "rotate-ca finish", "of c still presents an old certificate"),
            ("3. Distrust the old CAs", "verify", "of c still trusts the old CA"),
        ):
            self.ok(commands(heading)[0])
            self.ok("deploy/cluster install a b")
            self.refused(premature, reason)
            files = self.contents()
            self.follow(heading)
            self.assertEqual(self.contents(), files)
            self.restart_clients()
        self.assert_new_certificates(old)
        for name, port in itertools.product(self.addresses, PORTS):
            self.assertNotEqual(self.handshake(name, port, old).returncode, 0, f"port {port} of {name}")
        self.assert_survives_without("a")
        self.assert_nothing_lost()


class Recovery(MachinesCase):
    def test_etcd_is_restored_from_a_snapshot(self):
        self.create()
        self.restart_clients()
        self.ok("deploy/cluster etcdctl user add kept --no-password")
        self.follow("Take an etcd snapshot")
        self.refused("restore-etcd etcd.db", "has a quorum")
        self.load.await_flow()
        for address in ("10.0.0.2", "10.0.0.3"):
            self.hosts.kill(address, "etcd")
            shutil.rmtree(self.folder / address / "lib/etcd/penstock")
        self.ok(commands("Restore etcd")[0])
        self.ok("deploy/cluster install --force b")
        self.follow("Restore etcd")
        self.ok("deploy/cluster etcdctl user get kept")
        self.assert_members()
        self.assert_survives_without("a")
        self.assert_nothing_lost()

    def test_a_stray_member_is_not_taken_for_etcd(self):
        self.create()
        self.assertIn("ETCD_AUTO_COMPACTION_RETENTION=5m", (self.folder / "10.0.0.1/etc/default/etcd").read_text())
        self.hosts.kill("10.0.0.1", "etcd")
        shutil.rmtree(self.folder / "10.0.0.1/lib/etcd/penstock")
        with (self.folder / "10.0.0.1/etc/default/etcd").open("a") as settings:
            settings.write("ETCD_INITIAL_CLUSTER=a=https://10.0.0.1:2380\n")
        self.hosts.start("10.0.0.1")
        until("it is reported", lambda: "different etcd cluster" in self.shell("penstock cluster status").stdout)
        self.assertIn("/penstock/", self.ok("deploy/cluster etcdctl get --prefix /penstock/ --keys-only"))

    def test_two_lost_machines_are_replaced(self):
        self.create()
        task = self.ok("penstock enqueue q t x -o name --timeout 2m")
        self.ok("deploy/cluster verify a")
        for address in ("10.0.0.2", "10.0.0.3"):
            self.hosts.destroy(address)
        self.provision(b="10.0.0.6", c="10.0.0.7")
        self.follow("Two machines are lost")
        self.assert_members()
        self.restart_clients()
        self.assert_survives_without("a")
        self.ok(f"penstock task get {task}")
        self.assert_nothing_lost()


if __name__ == "__main__":
    enter_own_network()
    os.umask(0o022)  # the services do not run as root
    unittest.main(verbosity=2)
