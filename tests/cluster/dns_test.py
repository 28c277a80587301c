#!/usr/bin/python3
"""Channels follow a host name to a new address. Runs in its own network and mount namespaces."""

import os
import signal
import socketserver
import subprocess
import sys
import threading
import time
import types
import unittest

from harness.cluster_case import PATIENT, ClusterCase
from harness.paths import BIN
from harness.waiting import until
from local_cluster import ETCD_CLIENTS, GRPC, LINK
from program_case import ECHO, TIMEOUT, ProgramCase
from steady_load import SteadyLoad

# Recovery takes about 2 s. With gRPC's defaults it takes about 30 s.
RECOVERY_LIMIT = 20


class NoSuchName(socketserver.BaseRequestHandler):
    """A DNS server that responds with NXDOMAIN, so that only /etc/hosts resolves names."""

    def handle(self):
        query, server = self.request
        server.sendto(query[:2] + b"\x81\x83" + query[4:], self.client_address)


def resolve_by_hosts_file(test, folder, hosts):
    """Returns the file that is /etc/hosts during the test."""
    dns = test.enterContext(socketserver.UDPServer(("127.0.0.1", 53), NoSuchName))
    threading.Thread(target=dns.serve_forever, daemon=True).start()
    test.addCleanup(dns.shutdown)
    for name, text in (("resolv.conf", "nameserver 127.0.0.1\n"), ("hosts", hosts)):
        (folder / name).write_text(text)
        subprocess.run(["mount", "--bind", folder / name, f"/etc/{name}"], check=True)
        test.addCleanup(subprocess.run, ["umount", f"/etc/{name}"], check=True)
    return folder / "hosts"


class SilentConnection(ProgramCase):
    """The old broker is frozen, so its connections stay open and nothing responds."""

    def setUp(self):
        super().setUp()
        self.hosts = resolve_by_hosts_file(self, self.folder, "127.0.0.1 broker.test\n")
        self.environment["PENSTOCK_ENDPOINT"] = "broker.test:7420"
        self.old, _ = self.start_broker(name="old", address="127.0.0.1:7420")
        self.start_broker(name="new", address="127.0.0.2:7420")
        self.start_worker(ECHO, "--broker=broker.test:7420")
        self.run_task("echo")

    def test_the_worker_and_the_cli_follow_the_name(self):
        waiting = self.start("waiting", BIN / "penstock", "enqueue", "q", "unhandled", "x", "--wait")
        until("the CLI waits", lambda: "unhandled" in self.run_program("penstock", "task", "list", "--queue=q"))
        self.old.send_signal(signal.SIGSTOP)
        self.hosts.write_text("127.0.0.2 broker.test\n")
        moved_at = time.monotonic()
        self.run_task("echo")
        self.assertEqual(waiting.wait(TIMEOUT), 3, "the new broker does not have the task")
        print(f"the worker and the CLI moved within {time.monotonic() - moved_at:.1f} s")
        self.assertIn("another IP address", self.log("worker"))

    def test_a_slow_broker_keeps_its_connections_if_the_name_is_unchanged(self):
        self.old.send_signal(signal.SIGSTOP)
        self.run_program("penstock", "queue", "list", "--timeout=3s", code=5)
        self.old.send_signal(signal.SIGCONT)
        self.run_task("echo")
        self.assertNotIn("another IP address", self.log("worker"))


class NewAddress(ClusterCase):
    def move(self, name, host, *options):
        """Restarts the process at 127.0.0.2. Like a pod's, its name does not resolve while it is down."""
        hosts = self.hosts.read_text()
        self.hosts.write_text(hosts.replace(f"127.0.0.1 {host}\n", ""))
        self.cluster.end(name)
        if name in self.cluster.members:
            self.await_problem("etcd", at="a")
        self.cluster.launch(name, [*self.cluster.command(name), *options])
        self.cluster.await_start(name)
        self.hosts.write_text(hosts.replace(f"127.0.0.1 {host}", f"127.0.0.2 {host}"))
        moved_at = time.monotonic()
        self.load.await_flow()
        self.assertLess(time.monotonic() - moved_at, RECOVERY_LIMIT)

    def test_brokers_follow_etcd_and_clients_follow_the_broker(self):
        cluster = self.make(brokers=1)
        self.hosts = resolve_by_hosts_file(self, cluster.folder, "127.0.0.1 etcd.test\n127.0.0.1 broker.test\n")
        etcd_port, broker_port = cluster.port("a", ETCD_CLIENTS), cluster.port("a", GRPC)
        command = cluster.command
        by_name = {cluster.address("a", ETCD_CLIENTS): f"etcd.test:{etcd_port}"}
        cluster.command = lambda name: [by_name.get(word, word) for word in command(name)]
        cluster.start()
        cluster.begin()
        self.load = SteadyLoad(types.SimpleNamespace(folder=cluster.folder, endpoints=f"broker.test:{broker_port}"))
        self.addCleanup(self.load.close)
        self.move("etcd-a", "etcd.test", "--listen-client-urls", f"http://127.0.0.2:{etcd_port}")
        self.move("a", "broker.test", "--grpc.address", f"127.0.0.2:{broker_port}")

    def test_brokers_follow_their_peers_through_a_rolling_restart(self) -> None:
        cluster = self.make(*PATIENT)
        ips = dict.fromkeys(cluster.brokers, "127.0.0.1")
        hosts = resolve_by_hosts_file(self, cluster.folder, "")

        def publish() -> None:
            hosts.write_text("".join(f"{ip} {name}.test\n" for name, ip in ips.items()))

        def start(name: str) -> None:
            link = f"{ips[name]}:{cluster.port(name, LINK)}"
            options = ["--cluster.host", f"{name}.test", "--cluster.address", link, "--backup.dir", f"backups-{name}"]
            cluster.launch(name, [*cluster.command(name), *options])
            cluster.await_start(name)

        def reaches_backups(name: str) -> bool:
            return cluster.penstock("backup", "list", "--on", name, "--timeout=2m").returncode == 0

        publish()
        for name in cluster.brokers:
            start(name)
        cluster.start()
        cluster.begin()
        for name in cluster.brokers:
            del ips[name]
            publish()
            cluster.end(name, how=signal.SIGTERM)
            cluster.await_well(*self.others(name))
            self.assertFalse(reaches_backups(name))
            ips[name] = "127.0.0.2"
            start(name)
            until("the broker knows its cluster", lambda at=name: cluster.view(at).get("leader"))
            publish()
            self.assertTrue(reaches_backups(name), "the failed lookup is not cached")
            cluster.await_well()
        for name in cluster.brokers:
            until("the broker reaches the leader", lambda at=name: self.http(at, "/demand?queue=q")[0] == 200)


if __name__ == "__main__":
    if sys.argv[1:] != ["--inside"]:
        unshare = ["unshare", "--net", "--mount", *(["-r"] if os.geteuid() else [])]
        if subprocess.run([*unshare, "true"]).returncode != 0:
            print("skipped: this machine cannot create namespaces")
            sys.exit(77)
        os.execvp("unshare", [*unshare, sys.executable, __file__, "--inside"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    unittest.main(argv=sys.argv[:1])
