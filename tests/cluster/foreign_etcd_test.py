#!/usr/bin/env python3
"""An etcd member that returns as a cluster of its own is ignored, and a real loss of etcd can still be rebuilt."""

import itertools
import socket
import socketserver
import threading
import unittest
from contextlib import suppress

from harness.cluster_case import PATIENT
from harness.waiting import until
from local_cluster import ETCD_PEERS
from status_case import StatusCase

IGNORED = "is ignored, because its etcd cluster does not respond at most of these addresses"


class Balancer(socketserver.ThreadingTCPServer):
    """Passes connections to the ports in turn. `rotate` closes those that are open, and starts over."""

    daemon_threads = True

    def __init__(self, ports):
        super().__init__(("127.0.0.1", 0), None)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.connections = []
        self.rotate(ports)

    def rotate(self, ports):
        self.ports = itertools.cycle(ports)
        for connection in list(self.connections):
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def finish_request(self, request, client_address):
        self.connections.append(request)
        with suppress(OSError), socket.create_connection(("127.0.0.1", next(self.ports))) as member:
            threading.Thread(target=self.pump, args=(member, request), daemon=True).start()
            self.pump(request, member)

    @staticmethod
    def pump(source, target):
        with suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


class ForeignCase(StatusCase):
    """The stray member is etcd-a, which every broker tries first."""

    def addresses(self):
        return ",".join(map(self.etcd_address, self.cluster.members))

    def start_stray(self, snapshot=None):
        cluster = self.cluster
        cluster.lose_disk("etcd-a")
        peer = f"http://{cluster.address('etcd-a', ETCD_PEERS)}"
        alone = ("--initial-cluster", f"etcd-a={peer}")
        if snapshot:
            member = ("--name", "etcd-a", "--initial-advertise-peer-urls", peer, "--data-dir", cluster.data("etcd-a"))
            self.etcdctl("snapshot", "restore", snapshot, *member, *alone)
        self.restart("etcd-a", *alone)
        until("the stray member responds", lambda: self.try_etcdctl("get", "health").returncode == 0)

    def save_snapshot(self):
        snapshot = self.cluster.folder / "snapshot.db"
        self.etcdctl("snapshot", "save", snapshot)
        return snapshot

    def assert_nothing_to_recover(self):
        for command in (["rebuild"], ["rebuild", "--accept-loss"], ["begin"]):
            self.assertNotEqual(self.cluster.penstock("cluster", *command).returncode, 0, command)
        for name in self.cluster.brokers:
            self.assertNotIn("cluster rebuild", self.cluster.log(name))


class Basics(ForeignCase):
    def test_running_and_starting_brokers_ignore_an_empty_member(self):
        cluster = self.begin(members=3)
        task = self.enqueue()
        self.start_stray()
        cluster.end("etcd-b", "etcd-c")
        self.restart("c")
        for name in cluster.brokers:
            self.await_problem(f"{self.etcd_address()} {IGNORED}", at=name)
        self.assert_nothing_to_recover()

        cluster.start("etcd-b", "etcd-c")
        self.restart("b")
        cluster.await_well()
        self.has(task, self.enqueue())
        self.assert_nothing_to_recover()
        self.assertEqual(self.etcdctl("get", "--prefix", "/penstock/"), "")


class InDepth(ForeignCase):
    def test_an_old_snapshot_is_ignored_until_the_brokers_list_only_its_member(self):
        cluster = self.begin(members=3)
        snapshot = self.save_snapshot()
        tasks = [self.enqueue(), self.enqueue()]
        cluster.end()
        self.start_stray(snapshot)
        cluster.start(*cluster.brokers)
        for name in cluster.brokers:
            self.await_problem(IGNORED, at=name)
        cluster.start("etcd-b", "etcd-c")
        tasks.append(self.enqueue())
        self.assert_nothing_to_recover()

        cluster.lose_disk("etcd-b", "etcd-c")
        cluster.end(*cluster.brokers)
        for name in cluster.brokers:
            self.restart(name, replace={self.addresses(): self.etcd_address()})
        for name in cluster.brokers:
            self.await_problem("etcd has outdated metadata", at=name)
        self.ok("cluster", "rebuild")
        self.has(*tasks)

    def test_a_restarted_broker_keeps_its_etcd_after_that_has_shrunk_to_one_member(self):
        cluster = self.begin(members=3)
        task = self.enqueue()
        cluster.end(*cluster.brokers)
        # etcd-a keeps only the entries that it has recorded as committed, which it does with a later entry.
        for _ in range(2):
            self.etcdctl("put", "padding", "x")
        cluster.end(*cluster.members)
        self.restart("etcd-a", "--force-new-cluster")
        cluster.start(*cluster.brokers)
        self.has(task, self.enqueue())

    def test_a_new_broker_cannot_bootstrap_in_a_stray_member(self):
        cluster = self.begin(*PATIENT, members=3)
        self.start_stray()
        cluster.lose_disk("c")
        cluster.start("c")
        self.await_etcd("c")
        self.assertNotEqual(cluster.penstock("cluster", "begin", at="c").returncode, 0)
        self.assertEqual(self.etcdctl("get", "--prefix", "/penstock/"), "")

    def test_running_brokers_follow_a_new_etcd_at_most_addresses(self):
        cluster = self.begin(members=3)
        task = self.enqueue()
        cluster.lose_disk("etcd-b", "etcd-c")
        for member in ("etcd-b", "etcd-c"):
            self.restart(member, "--initial-cluster-token", "new", replace=self.without_the_first_peer())
        for name in cluster.brokers:
            self.await_problem("etcd has lost the metadata", at=name)
        self.ok("cluster", "rebuild")
        self.has(task, self.enqueue())

    def without_the_first_peer(self):
        peers = self.cluster.command("etcd-b")[-1]
        return {peers: peers.split(",", 1)[1]}

    def test_a_broker_starts_although_it_reaches_only_one_member(self):
        cluster = self.begin(*PATIENT, members=3)
        follower = self.others(cluster.await_well())[0]
        closed = [cluster.address(name, 9) for name in "ab"]
        self.restart(follower, replace={self.addresses(): ",".join([*closed, self.etcd_address("etcd-c")])})
        until("it has read the record", lambda: cluster.view(follower)["data"].get("state") == "STATE_FITS")

    def test_one_address_behind_a_load_balancer(self):
        cluster = self.make(members=3)
        ports = [int(self.etcd_address(member).split(":")[1]) for member in cluster.members]
        balancer = self.enterContext(Balancer(ports))
        threading.Thread(target=balancer.serve_forever).start()
        self.addCleanup(balancer.shutdown)
        cluster.start(*cluster.members)

        def restart_brokers():
            for name in cluster.brokers:
                self.restart(name, replace={self.addresses(): balancer.address})

        restart_brokers()
        cluster.begin()
        snapshot = self.save_snapshot()
        tasks = [self.enqueue()]
        self.start_stray(snapshot)
        for _ in range(3):
            balancer.rotate(ports)
            tasks.append(self.enqueue())
        restart_brokers()
        tasks.append(self.enqueue())

        # While the stray member is all that they reach, it looks like a restored etcd.
        balancer.rotate(ports[:1])
        for name in cluster.brokers:
            self.await_problem("etcd has outdated metadata", at=name)
        balancer.ports = itertools.cycle(ports)
        cluster.await_well()
        self.has(*tasks, self.enqueue())


if __name__ == "__main__":
    unittest.main(verbosity=2)
