#!/usr/bin/python3
"""Channels follow a host name to a new address. Runs in its own network and mount namespaces."""

import os
import socketserver
import subprocess
import sys
import threading
import time
import types
import unittest

import cluster_paths  # noqa: F401 (sets the import path)

from cluster_case import ClusterCase
from local_cluster import ETCD_CLIENTS, GRPC
from steady_load import SteadyLoad

# Recovery takes about 2 s. With gRPC's defaults it takes about 30 s.
RECOVERY_LIMIT = 20


class NoSuchName(socketserver.BaseRequestHandler):
    """A DNS server that responds with NXDOMAIN, so that only /etc/hosts resolves names."""

    def handle(self):
        query, server = self.request
        server.sendto(query[:2] + b"\x81\x83" + query[4:], self.client_address)


class NewAddress(ClusterCase):
    def mount(self, name, text):
        path = self.cluster.folder / name
        path.write_text(text)
        subprocess.run(["mount", "--bind", path, f"/etc/{name}"], check=True)
        self.addCleanup(subprocess.run, ["umount", f"/etc/{name}"], check=True)
        return path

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
        dns = self.enterContext(socketserver.UDPServer(("127.0.0.1", 53), NoSuchName))
        threading.Thread(target=dns.serve_forever, daemon=True).start()
        self.addCleanup(dns.shutdown)
        self.mount("resolv.conf", "nameserver 127.0.0.1\n")
        self.hosts = self.mount("hosts", "127.0.0.1 etcd.test\n127.0.0.1 broker.test\n")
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


if __name__ == "__main__":
    if sys.argv[1:] != ["--inside"]:
        unshare = ["unshare", "--net", "--mount", *(["-r"] if os.geteuid() else [])]
        if subprocess.run([*unshare, "true"]).returncode != 0:
            print("skipped: this machine cannot create namespaces")
            sys.exit(77)
        os.execvp("unshare", [*unshare, sys.executable, __file__, "--inside"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    unittest.main(argv=sys.argv[:1])
