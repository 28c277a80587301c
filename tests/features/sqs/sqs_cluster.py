"""A real cluster in which every broker has an SQS port."""

from typing import Any

from harness.cluster_case import PATIENT, ClusterCase
from local_cluster import LocalCluster
from sqs_case import SqsCase

SQS = 6  # The offset among a broker's ten ports.


class SqsCluster(LocalCluster):
    def command(self, name: str) -> list[str]:
        options = ["--sqs.address", self.address(name, SQS)] if name in self.brokers else []
        return [*super().command(name), *options]

    def endpoint(self, name: str) -> str:
        return f"http://{self.address(name, SQS)}"


class SqsClusterCase(SqsCase, ClusterCase):  # type: ignore[misc]  # SqsCase.refused hides ClusterCase.refused.
    cluster: SqsCluster

    def make(self, *options: str, **sizes: Any) -> SqsCluster:
        self.cluster = SqsCluster(super().make(*PATIENT, *options, **sizes).folder)
        self.addCleanup(self.cluster.end)
        return self.cluster

    def use(self, name: str, **config: Any) -> None:
        """Sends the helpers' calls to this broker."""
        self.sqs = self.client(self.cluster.endpoint(name), **config)
