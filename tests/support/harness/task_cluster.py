"""Runs the calls of TaskCase against one broker of a real cluster."""

import signal
from typing import Any

import grpc

from harness.broker import Broker, Refused, path_of
from harness.cluster_case import PATIENT, ClusterCase
from harness.task_case import TaskCase
from harness.waiting import until
from local_cluster import HTTP, WEB, LocalCluster

TWO_PARTITIONS = ("--cluster.partitions", "apart*")


class Member(Broker):
    """A broker that the cluster has started."""

    def __init__(self, cluster: LocalCluster, name: str) -> None:
        self.http_port = cluster.port(name, HTTP)
        self.web_port = cluster.port(name, WEB)
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        self.channel = grpc.insecure_channel(cluster.address(name), options)

    def web(self, *arguments: Any, **options: Any) -> Any:
        """Retries, as the libraries do, while a late heartbeat keeps a follower from forwarding the call."""

        def attempt() -> list[Any]:
            try:
                return [Broker.web(self, *arguments, **options)]
            except Refused as error:
                if not error.message.endswith("there is no leader at the moment"):
                    raise
                return []

        return until("the broker knows its leader", attempt)[0]


class TaskCluster(TaskCase, ClusterCase):
    def make(self, *options: str, **sizes: Any) -> LocalCluster:
        return super().make(*PATIENT, *options, **sizes)

    def use(self, name: str) -> None:
        self.b = Member(self.cluster, name)
        self.addCleanup(self.b.channel.close)
        until(f"{name} reaches every leader", lambda: self.b.http("GET", path_of("ListQueues")).status == 200)

    def lead(self, *leaders: str) -> None:
        """Makes each broker the leader of one partition, in order."""

        def is_arranged() -> bool:
            for partition, name in enumerate(leaders):
                self.cluster.penstock("cluster", "lead", name, "--partition", str(partition))
            self.cluster.await_well()
            return tuple(view.get("leader") for view in self.cluster.partitions()) == leaders

        until(f"{leaders} lead", is_arranged)

    def verify(self) -> None:
        self.cluster.end(*self.cluster.brokers, how=signal.SIGTERM)
        for name in self.cluster.brokers:
            verified = self.offline(name, "--verify")
            self.assertEqual(verified.returncode, 0, verified.stdout + verified.stderr)
