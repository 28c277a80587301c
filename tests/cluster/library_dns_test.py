#!/usr/bin/env python3
"""Producers and workers of the libraries follow a broker whose DNS name gets a new address."""

import socket
import struct
import tempfile
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.cluster_case import SMALL
from harness.launcher import BrokerProcess
from library_clients import ALL_DRIVERS, LibraryClient, build_and_isolate
from machines import NOBODY, run

OLD, NEW = "10.0.0.1", "10.0.0.2"
# The libraries need about 2 s. With gRPC's defaults, or by keepalive alone, they need 20 to 30 s.
LIMIT = 15


class NameServer:
    """Resolves every name to `address`; None is NXDOMAIN."""

    def __init__(self):
        self.address = None
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 53))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            query, client = self.socket.recvfrom(4096)
            question, address, record = query[12 : query.index(0, 12) + 5], self.address, b""
            if address and question[-4:-2] == b"\0\1":
                record = struct.pack(">HHHIH", 0xC00C, 1, 1, 1, 4) + socket.inet_aton(address)  # type A, TTL 1 s
            header = struct.pack(">5H", 0x8580 if address else 0x8583, 1, bool(record), 0, 0)
            self.socket.sendto(query[:2] + header + question + record, client)


class DnsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.dns = NameServer()
        for path, text in (("/etc/resolv.conf", "nameserver 127.0.0.1\n"), ("/etc/nsswitch.conf", "hosts: dns\n")):
            file = cls.enterClassContext(tempfile.NamedTemporaryFile())
            Path(file.name).write_text(text)
            run("mount", "--no-mtab", "--bind", file.name, path)
        run("ip", "link", "add", "name", "wire", "type", "veth", "peer", "name", "void")
        for host in ("10.0.0.200", NEW):
            run("ip", "address", "add", f"{host}/24", "dev", "wire")
        for device in ("wire", "void"):
            run("ip", "link", "set", device, "up")

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        run("ip", "address", "replace", f"{OLD}/24", "dev", "wire")
        self.start_broker(OLD)
        self.clients = [LibraryClient(name, endpoint="broker.test:7420") for name in ALL_DRIVERS]
        for client in self.clients:
            self.addCleanup(client.close)
            client.start_worker()
            client.run_task()

    def start_broker(self, host):
        log = self.folder / f"{host}.log"
        options = ["--grpc.address", f"{host}:7420", "--insecure-allow-plaintext", *SMALL]
        self.broker = BrokerProcess(*options, log=log, cwd=self.folder)
        self.addCleanup(self.kill_broker)
        self.dns.address = host

    def kill_broker(self):
        self.broker.kill()
        self.broker.wait()

    def drop_packets_to_the_old_address(self):
        run("ip", "address", "delete", f"{OLD}/24", "dev", "wire")
        run("ip", "neighbour", "replace", OLD, "dev", "wire", "lladdr", NOBODY, "nud", "permanent")

    def check_recovery(self, outage=1):
        def run_task(client):
            client.run_task()
            return time.monotonic()

        with ThreadPoolExecutor(len(self.clients)) as pool:
            ends = pool.map(run_task, self.clients)
            task = {"queue": "q", "type": "t"}
            self.clients[0].ask("open", client="other", **self.clients[0].connection)
            with self.assertRaisesRegex(AssertionError, "DEADLINE_EXCEEDED"):
                self.clients[0].ask("enqueue", client="other", task=task, timeout=outage)
            self.start_broker(NEW)
            moved = time.monotonic()
            delays = {name: round(end - moved, 1) for name, end in zip(ALL_DRIVERS, ends, strict=True)}
        print("seconds from the change to a result:", delays)
        self.assertLess(max(delays.values()), LIMIT)

    def test_the_old_address_refuses_connections(self):
        self.kill_broker()
        self.check_recovery()

    def test_the_old_address_drops_new_connections(self):
        self.kill_broker()
        self.drop_packets_to_the_old_address()
        self.check_recovery()

    def test_established_connections_fall_silent(self):
        self.drop_packets_to_the_old_address()
        self.kill_broker()
        self.check_recovery()

    def test_the_name_does_not_exist_for_a_while(self):
        self.dns.address = None
        self.kill_broker()
        self.check_recovery(outage=30)


if __name__ == "__main__":
    build_and_isolate()
    unittest.main(warnings="ignore")
