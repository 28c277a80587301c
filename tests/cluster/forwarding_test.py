#!/usr/bin/python3
"""Any broker serves any caller: forwarding, load balancers and probes, with real brokers and a real etcd."""

import contextlib
import http.client
import json
import select
import signal
import socket
import socketserver
import threading
import types
import unittest

import grpc

from harness.broker import GrpcStream, Refused, WebStream, b64, bearer, envelope, path_of
from harness.cluster_case import PATIENT, ClusterCase
from harness.waiting import LIMIT, until
from local_cluster import GRPC, LINK, WEB
from steady_load import SteadyLoad, broken_promises

FORWARD = ("penstock-forward", "1")
ADVERTISED = "127.0.0.2"
HELLO = {"hello": {"workerName": "w", "queues": ["idle"], "types": [{"type": "t"}], "concurrency": 1, "lease": "3600s"}}


def frame(queue, number=1, payload="x"):
    task = {"queue": queue, "type": "t", "payload": b64(payload)}
    return {"producerId": b64("0123456789abcdef"), "frameNumber": number, "tasks": [task]}


class Relay(socketserver.BaseRequestHandler):
    """One connection of a TCP load balancer."""

    def handle(self):
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server.choose())) as broker:
            peers = {self.request: broker, broker: self.request}
            while data := (source := select.select(list(peers), [], [])[0][0]).recv(65536):
                peers[source].sendall(data)


class ForwardingCase(ClusterCase):
    def channel(self, name, port=GRPC):
        address = self.cluster.address(name, port)
        return self.enterContext(grpc.insecure_channel(address, [("grpc.enable_http_proxy", 0)]))

    def open(self, name, method, request, *metadata, token=None, port=GRPC):
        """Returns the stream and its first response. On a busy machine a follower may briefly know no leader."""

        def attempt():
            stream = self.enterContext(GrpcStream(self.channel(name, port), method, token, metadata))
            stream.say(request)
            try:
                return stream, next(stream)
            except Refused as error:
                if "there is no leader" not in error.message:
                    raise
                return None

        return until("the broker knows a leader", attempt)

    def web(self, name, verb, path, body=None, **headers):
        """The first response that is not 503."""

        def attempt():
            connection = http.client.HTTPConnection(self.cluster.address(name, WEB), timeout=LIMIT)
            self.addCleanup(connection.close)
            connection.request(verb, path, body, {key.replace("_", "-"): value for key, value in headers.items()})
            response = connection.getresponse()
            return response if response.status != 503 else connection.close()

        return until(f"{name} serves {path}", attempt)

    def call(self, name, method, request, **headers):
        return self.web(name, "POST", path_of(method), json.dumps(request), content_type="application/json", **headers)

    def await_probe(self, name, path, status):
        until(f"{path} of {name} is {status}", lambda: self.http(name, path)[0] == status)

    def serves(self, name, service):
        request = bytes([10, len(service)]) + service
        return self.channel(name).unary_unary("/grpc.health.v1.Health/Check")(request) == b"\x08\x01"

    def begin_unreachable(self, *options, black_hole=False):
        """The brokers advertise client addresses that refuse connections, or that never respond."""
        cluster = self.make(*PATIENT, "--cluster.host", ADVERTISED, *options)
        for name in cluster.brokers:
            placeholder = self.enterContext(socket.socket())
            placeholder.bind((ADVERTISED, cluster.port(name, GRPC)))
            if black_hole:
                placeholder.listen()
            link = f"{ADVERTISED}:{cluster.port(name, LINK)}"
            cluster.launch(name, [*cluster.command(name), "--cluster.address", link])
        cluster.start()
        cluster.begin()
        return cluster

    def balancer(self, choose):
        """`choose` names the broker for each new connection."""
        server = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay))
        server.daemon_threads = True
        server.choose = lambda: self.cluster.port(choose(), GRPC)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return f"127.0.0.1:{server.server_address[1]}"

    def load(self, endpoints, queue="steady"):
        load = SteadyLoad(types.SimpleNamespace(folder=self.cluster.folder, endpoints=endpoints), queue_name=queue)
        self.addCleanup(load.close)
        return load


class Quick(ForwardingCase):
    def test_a_follower_serves_every_protocol_with_the_callers_permissions(self):
        cluster = self.make(*PATIENT, "--access.file", "access.yaml")
        access = cluster.folder / "access.yaml"
        access.write_text(
            "rules:\n"
            "  - {who: [root], queues: ['*'], rights: [all]}\n"
            "  - {who: [ann], queues: [mail], rights: [enqueue, operate]}\n"
        )
        root, ann = (self.ok("access", "token", "create", who, "--file", access).strip() for who in ("root", "ann"))
        (cluster.folder / "root").write_text(root)
        cluster.client_options = lambda: ["--token-file", str(cluster.folder / "root")]
        cluster.start()
        self.assertEqual([self.http("a", path)[0] for path in ("/servingz", "/leaderz")], [503, 503])
        cluster.begin()
        leader = cluster.await_well()
        follower, other = self.others(leader)
        task = self.enqueue()

        with self.subTest("probes"):
            for name in cluster.brokers:
                self.await_probe(name, "/servingz", 200)
                until("gRPC health agrees", lambda name=name: self.serves(name, b"penstock.serving"))
                for path in ("/readyz", "/leaderz", "/leaderz?partition=0"):
                    self.assertEqual(self.http(name, path)[0], 200 if name == leader else 503)
                self.assertEqual(self.serves(name, b""), name == leader)
            for query in ("partition=1", "partition=-1", "partition=", "partition", "partiton=0"):
                self.assertEqual(self.http(leader, f"/leaderz?{query}")[0], 400)

        with self.subTest("a forwarded response names the leader"):
            list_queues = self.channel(follower).unary_unary(path_of("ListQueues"))

            def hint():
                call = list_queues.future(b"", metadata=list(bearer(ann).items()))
                return call.exception() is None and dict(call.initial_metadata()).get("penstock-leader")

            self.assertEqual(until("the follower forwards", hint), cluster.address(leader))

        with self.subTest("sessions, permissions and the audit log"):
            cookie = self.web(follower, "POST", "/session", **bearer(ann)).headers["Set-Cookie"].split(";")[0]
            self.assertEqual(self.web(other, "POST", "/session", **bearer(root)).status, 204)
            for name in cluster.brokers:
                self.assertEqual(json.load(self.call(name, "GetCaller", {}, cookie=cookie))["name"], "ann")
            self.assertEqual(self.call(follower, "ListQueues", {}).status, 401)
            self.assertEqual(self.call(follower, "CancelTask", {"taskId": task}, cookie=cookie).status, 403)
            entry, sign_in = map(json.loads, self.ok("audit", "--who", "ann", "-o", "jsonl").splitlines())
            self.assertEqual(sign_in["method"], "SignIn")
            self.assertEqual((entry["method"], entry["outcome"]), ("CancelTask", "permission_denied"))

        with self.subTest("streams are forwarded on request"):
            for metadata in ([], [FORWARD, ("penstock-unreachable", cluster.address(other))]):
                with self.assertRaisesRegex(Refused, f"is not the leader; the leader is {leader}"):
                    self.open(follower, "EnqueueStream", frame("mail"), *metadata, token=ann)
            with self.assertRaisesRegex(Refused, "unauthenticated"):
                self.open(follower, "EnqueueStream", frame("mail"), FORWARD)
            with self.assertRaisesRegex(Refused, "only brokers of the same cluster"):
                self.open(leader, "EnqueueStream", frame("mail"), token=root, port=LINK)
            stream, response = self.open(follower, "EnqueueStream", frame("mail"), FORWARD, token=ann)
            self.has(response["results"][0]["taskId"])
            stream.say(frame("q", 2))
            stream.say(None)
            (denied,) = stream
            self.assertIn("ann lacks", denied["errorMessage"])

        with self.subTest("signed URLs after a handover"):
            path = "/" + self.ok("task", "link", task).strip().split("/", 3)[3]
            self.ok("cluster", "lead", other, at=follower)
            self.assertEqual([self.web(name, "GET", path).status for name in cluster.brokers], [202] * 3)
            self.assertEqual(self.web(follower, "GET", path[:-4]).status, 404)

        with self.subTest("a follower with open streams stops"):
            self.enterContext(GrpcStream(self.channel(follower), "Work", root, [FORWARD]))
            stream, _ = self.open(follower, "Work", HELLO, FORWARD, token=root)
            cluster.end(follower, how=signal.SIGTERM)
            with self.assertRaisesRegex(Refused, "unavailable"):
                list(stream)
            self.assertIn("stopped", cluster.log(follower))

    def test_clients_work_through_a_balancer_that_sticks_to_a_follower(self):
        cluster = self.begin_unreachable()
        follower, other = self.others(cluster.await_well())
        load = self.load(self.balancer(lambda: follower))
        self.ok("task", "get", self.enqueue(at=follower), at=follower)
        self.ok("cluster", "lead", other, at=follower)
        load.await_flow()
        cluster.end(other)
        load.await_flow()
        self.assertEqual(broken_promises(load.finish()), [])


class Full(ForwardingCase):
    def test_partitions_work_through_one_broker_while_the_others_are_black_holed(self):
        cluster = self.begin_unreachable("--cluster.partitions", "sms", black_hole=True)
        first, second = (cluster.await_well(partition=number) for number in (0, 1))
        self.assertEqual([self.http(first, f"/leaderz?partition={number}")[0] for number in (0, 1)], [200, 503])
        self.await_probe(self.others(first, second)[0], "/servingz", 200)
        self.assertIn("welcome", self.open(first, "Work", HELLO, FORWARD)[1])
        address = self.balancer(lambda: first)
        loads = [self.load(address, queue) for queue in ("steady", "sms")]
        cluster.end(second)
        for load in loads:
            load.await_flow()
            self.assertEqual(broken_promises(load.finish()), [])

    def test_not_leader_causes_a_new_connection(self):
        cluster = self.make(*PATIENT, brokers=2)
        cluster.launch("b", [*cluster.command("b"), "--cluster.name", "never-bootstrapped"])
        cluster.start()
        until("a leads", lambda: cluster.penstock("cluster", "begin", at="a").returncode == 0)
        first_connections = iter("bbbb")
        load = self.load(self.balancer(lambda: next(first_connections, "a")))
        self.assertEqual(broken_promises(load.finish()), [])

    def test_calls_to_a_paused_leader_end_and_a_lone_follower_reports_its_view(self):
        cluster = self.begin("--cluster.always-forward", "--cluster.failover-after", "5s")
        task = self.enqueue()
        leader = cluster.await_well()
        follower = self.others(leader)[0]
        work, _ = self.open(follower, "Work", HELLO)
        request = envelope({"taskId": task})
        watch = WebStream(
            self.web(follower, "POST", path_of("WatchTask"), request, content_type="application/connect+json")
        )
        self.assertEqual(next(watch)["task"]["state"], "TASK_STATE_AVAILABLE")
        cluster.send(leader, signal.SIGSTOP)
        for stream in (work, watch):
            with self.assertRaisesRegex(Refused, "unavailable"):
                list(stream)
        self.assertEqual(self.call(follower, "GetTask", {"taskId": task}).status, 200)

        cluster.end("etcd-a", *self.others(follower))
        self.await_probe(follower, "/servingz", 503)
        self.assertEqual(json.load(self.call(follower, "GetCluster", {}))["cluster"]["seenBy"], follower)


if __name__ == "__main__":
    unittest.main()
