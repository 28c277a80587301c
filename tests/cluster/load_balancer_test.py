#!/usr/bin/env python3
"""The files in deploy/load-balancers, with the real HAProxy and nginx in front of a real cluster with TLS.

Clients have their own network namespace. They reach the load balancer; their packets to the brokers are dropped.
"""

import base64
import json
import os
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.cluster_case import PATIENT, SMALL
from harness.paths import BIN, ROOT
from harness.waiting import until
from library_clients import DRIVERS, TIMEOUT, LibraryClient, build_and_isolate, connections_to, new_network
from local_cluster import NAMES, LocalCluster
from machine_files import make_certificate
from machines import NOBODY, run

BALANCER = "10.0.0.100"
BROKERS = ("10.0.0.1", "10.0.0.2", "10.0.0.3")
ENDPOINT = f"{BALANCER}:7420"
WEB = f"https://{BALANCER}:7423"
PARTITIONS = ["--cluster.partitions", "python* typescript go cpp"]
EXIT_UNAVAILABLE = 5
AS_CLIENT = ["nsenter", "--net", "--target"]


def setUpModule():
    AS_CLIENT.append(new_network())
    run("ip", "link", "add", "name", "servers", "type", "veth", "peer", "name", "clients", "netns", AS_CLIENT[-1])
    for host in (BALANCER, *BROKERS):
        run("ip", "address", "add", f"{host}/24", "dev", "servers")
    run("ip", "link", "set", "servers", "up")
    run(*AS_CLIENT, "ip", "address", "add", "10.0.0.200/24", "dev", "clients")
    for device in ("lo", "clients"):
        run(*AS_CLIENT, "ip", "link", "set", device, "up")
    for host in BROKERS:
        run(*AS_CLIENT, "ip", "neighbour", "replace", host, "dev", "clients", "lladdr", NOBODY, "nud", "permanent")
    # nginx writes to these directories. The mounts exist only in this program's namespace.
    for directory in ("/run", "/var/log/nginx", "/var/lib/nginx"):
        run("mount", "--no-mtab", "-t", "tmpfs", "tmpfs", directory)


def as_client(*command, retry_on=None):
    def attempt():
        done = subprocess.run([*AS_CLIENT, *command], capture_output=True, text=True)
        return done.returncode != retry_on and done

    done = until(f"{command} finds a broker", attempt)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


class Cluster(LocalCluster):
    """Has the addresses and certificates that the shipped files name."""

    def __init__(self, folder, options):
        tls = folder / "penstock"
        tls.mkdir()
        make_certificate(tls / "ca", "ca")
        make_certificate(tls / "server", "server", tls / "ca", ("penstock.example.com", BALANCER, *BROKERS))
        self.ca = f"{tls}/ca.pem"
        options = [*options, "--tls.cert", f"{tls}/server.pem", "--tls.key", f"{tls}/server.key", "--web.url", WEB]
        options += ["--insecure-allow-plaintext", "--insecure-allow-unauthenticated"]
        LocalCluster.create(folder, BIN, port=7420, members=1, options=options)
        super().__init__(folder)

    def address(self, name, offset=0):
        return f"{BROKERS[NAMES.index(name[-1])]}:{7420 + offset}"

    def client_options(self):
        return ["--tls-ca", self.ca]


class CppClient:
    """The CLI and penstock-worker."""

    name = "cpp"

    def __init__(self, cluster):
        self.cluster = cluster

    def start_worker(self):
        handlers = [{"type": "quick", "command": ["cat"]}]
        config = {"broker": ENDPOINT, "tls": {"ca": self.cluster.ca}, "queues": [self.name], "handlers": handlers}
        (self.cluster.folder / "worker.yaml").write_text(json.dumps(config))
        self.cluster.launch("worker", [*AS_CLIENT, BIN / "penstock-worker", "--config", "worker.yaml"])

    def cli(self, *arguments):
        """The CLI does not retry a call that a failover interrupts, so scripts do."""
        options = ["--broker", ENDPOINT, *self.cluster.client_options()]
        return as_client(BIN / "penstock", *options, *arguments, retry_on=EXIT_UNAVAILABLE)

    def enqueue(self, payload, *options):
        return self.cli("enqueue", self.name, "quick", payload, "--request-id", uuid.uuid4().hex, *options)

    def run_task(self):
        assert self.enqueue("hello", "--wait", "--timeout", f"{TIMEOUT}s") == "hello"

    def close(self):
        self.cluster.end("worker")


class Load:
    """Each client runs one task after another, until `stop`."""

    def __init__(self, clients):
        self.stopping = threading.Event()
        self.durations = {client.name: [] for client in clients}
        pool = ThreadPoolExecutor(len(clients))
        self.loops = [pool.submit(self.loop, client) for client in clients]

    def loop(self, client):
        while not self.stopping.wait(0.02):
            began = time.monotonic()
            client.run_task()
            self.durations[client.name].append(time.monotonic() - began)

    def survive(self, what, fault):
        before = self.counts()
        fault()
        after = self.counts()
        for name in after:
            until(
                f"{name} runs tasks after {what}", lambda name=name: self.counts()[name] >= after[name] + 3, seconds=300
            )
        slowest = (f"{name} {max(times[before[name] :]):.1f} s" for name, times in self.durations.items())
        print(f"slowest task after {what}:", ", ".join(slowest), flush=True)

    def counts(self):
        """Raises the error that ended a client's loop."""
        for loop in self.loops:
            if loop.done():
                loop.result()
        return {name: len(times) for name, times in self.durations.items()}

    def stop(self):
        self.stopping.set()
        for loop in self.loops:
            loop.result()


class BalancerCase(unittest.TestCase):
    def start_cluster(self, options=(), failover=PATIENT):
        folder = Path(tempfile.mkdtemp(prefix="penstock_balancer_"))
        if "PENSTOCK_KEEP" not in os.environ:
            self.addCleanup(shutil.rmtree, folder)
        self.cluster = Cluster(folder, [*SMALL, *failover, "--sessions.grace", "30s", *options])
        self.addCleanup(self.cluster.end)
        self.cluster.start()
        self.cluster.begin()

    def start_balancer(self, file, replacements=None):
        config = (ROOT / "deploy/load-balancers" / file).read_text()
        for old, new in (replacements or {}).items():
            self.assertIn(old, config)
            config = config.replace(old, new)
        path = self.cluster.folder / file
        path.write_text(config)
        nginx = ["/usr/sbin/nginx", "-g", "daemon off; error_log stderr;", "-c", path]
        self.cluster.launch("balancer", nginx if "nginx" in file else ["/usr/sbin/haproxy", "-db", "-f", path])
        self.addCleanup(self.cluster.end, "balancer", how=signal.SIGTERM)

        def listens():
            self.assertIsNotNone(self.cluster.pid("balancer"), self.cluster.log("balancer"))
            return subprocess.check_output(["ss", "-Htln", "src", ENDPOINT])

        until("the load balancer listens", listens)

    def library(self, name, prefix=AS_CLIENT, endpoint=ENDPOINT):
        client = LibraryClient(name, prefix, endpoint=endpoint, tls_ca=self.cluster.ca)
        self.addCleanup(client.close)
        return client

    def start_clients(self):
        self.libraries = [self.library(name) for name in DRIVERS]
        self.cpp = CppClient(self.cluster)
        self.addCleanup(self.cpp.close)
        for client in (*self.libraries, self.cpp):
            client.start_worker()
        load = Load([*self.libraries, self.cpp])
        self.addCleanup(load.stopping.set)
        load.survive("the start", lambda: None)
        return load

    def curl(self, *arguments):
        options = ["-sS", "--fail", "--retry", "6", "--retry-all-errors", "--noproxy", "*"]
        return as_client("curl", *options, "--cacert", self.cluster.ca, *arguments)

    def check_web(self, link):
        for _ in BROKERS:
            self.assertEqual(self.curl("-H", "Prefer: wait=60", link), "report")
        for _ in BROKERS:
            self.assertIn("<html", self.curl("--compressed", f"{WEB}/"))
        for _ in BROKERS:
            queues = self.curl("-H", f"Origin: {WEB}", "--json", "{}", f"{WEB}/penstock.v1.AdminService/ListQueues")
            self.assertIn('"typescript"', queues)

    def check_failover(self, partition=0):
        cluster = self.cluster
        load = self.start_clients()
        link = self.cpp.cli("task", "link", self.cpp.enqueue("report", "-o", "name"))
        self.check_web(link)

        # A handler, a wait and a watch in each library last through all faults.
        held = []
        large = {"queue": "large", "type": "t", "payload": base64.b64encode(bytes(200_000)).decode()}
        for client in self.libraries:
            client.ask("enqueue_many", tasks=[large] * 8)
            task = client.enqueue(type="held")
            handler = client.event("run", lambda event: event["spec"]["type"] == "held")["run"]
            client.ask("watch", task_id=task)
            client.event("watched", lambda event: event["task"]["state"] == "running")
            held.append((client, handler, client.send("wait", task_id=task, timeout=3600)))

        lead = ["cluster", "lead", *(["--partition", str(partition)] if partition else [])]
        load.survive("a handover", lambda: until("the handover", lambda: cluster.penstock(*lead).returncode == 0))
        load.survive("a kill of the leader", lambda: cluster.end(cluster.await_well(partition=partition)))
        load.stop()

        for client, handler, waiting in held:
            client.ask("end", run=handler, outcome="done")
            task = client.response(waiting)
            self.assertEqual((task["state"], task["attempt"]), ("completed", 1), client.name)
            client.event("watched", lambda event: event["task"]["state"] == "completed")
        for queue, count in load.counts().items():
            stored = self.cpp.cli("task", "list", "--queue", queue, "--limit", "0", "-o", "name").split()
            self.assertEqual(len(stored), count + 1, f"every task of {queue} is stored once")
        self.check_web(link)


class ShippedTest(BalancerCase):
    def test_haproxy(self):
        self.start_cluster()
        self.start_balancer("haproxy.cfg")
        self.check_failover()

    def test_nginx_layer_4(self):
        self.start_cluster()
        self.start_balancer("nginx.conf")
        self.check_failover()

    def test_nginx_layer_7(self):
        self.start_cluster()
        self.start_balancer("nginx-l7.conf")
        self.check_failover()


class VariantsTest(BalancerCase):
    def test_leader_only_with_connections_that_outlive_a_handover(self):
        self.start_cluster()
        self.start_balancer("haproxy.cfg", {"GET /servingz": "GET /leaderz", " on-marked-down shutdown-sessions": ""})
        self.check_failover()

    def test_sticky_with_partitions(self):
        self.start_cluster(PARTITIONS)
        self.start_balancer("haproxy.cfg", {"roundrobin": "source"})
        self.check_failover(partition=1)

    def test_layer_7_without_the_forward_header_with_partitions_and_rejected_connections(self):
        run(*AS_CLIENT, "ip", "route", "add", "prohibit", "10.0.0.0/30")
        self.addCleanup(run, *AS_CLIENT, "ip", "route", "delete", "prohibit", "10.0.0.0/30")
        self.start_cluster(PARTITIONS)
        self.start_balancer("nginx-l7.conf", {"grpc_set_header penstock-forward 1;": ""})
        self.check_failover(partition=1)

    def test_haproxy_releases_the_clients_of_a_frozen_leader(self):
        self.start_cluster(failover=[])
        self.start_balancer("haproxy.cfg")
        load = self.start_clients()
        load.survive("a freeze of the leader", lambda: self.cluster.send(self.cluster.await_well(), signal.SIGSTOP))
        load.stop()

    def test_only_a_follower_is_reachable(self):
        self.start_cluster()
        self.start_balancer("haproxy.cfg", {f"server {self.cluster.await_well()} ": "# ", "check 1s": "check 1m"})
        for client in map(self.library, DRIVERS):
            task = {"queue": client.name, "type": "quick"}
            client.ask("open", client="fast", fail_fast=True, timeout=TIMEOUT, **client.connection)
            client.ask("enqueue", client="fast", task=task)
            client.ask("subscribe", queue=client.name)
            client.event("told")
            # NOT_LEADER for the enqueue stream must not interrupt the subscription on the same connection.
            client.enqueue()
            client.start_worker()
            self.assertFalse(client.event("told").get("gap"), client.name)

    def test_a_listed_leader_is_unreachable(self):
        self.start_cluster()
        leader = self.cluster.await_well()
        self.start_balancer("nginx.conf", {f"server {self.cluster.address(leader)} ": "# "})
        for name in DRIVERS:
            client = self.library(name, endpoint=f"{ENDPOINT},{self.cluster.address(leader)}")
            client.start_worker()
            client.run_task()

    def test_a_client_follows_a_leader_hint_only_to_a_listed_address(self):
        self.start_cluster()
        leader = self.cluster.address(self.cluster.await_well())
        follower = next(address for address in self.cluster.endpoints.split(",") if address != leader)
        for name in DRIVERS:
            for endpoint, expected in ((follower, 0), (f"{follower},{leader}", 1)):
                client = self.library(name, (), endpoint)
                for _ in range(2):
                    client.ask("queue.list")
                direct = [line for line in connections_to(leader) if "penstock-broker" not in line]
                self.assertEqual(len(direct), expected, f"{name} with {endpoint}")
                client.close()


if __name__ == "__main__":
    build_and_isolate()
    unittest.main(warnings="ignore")
