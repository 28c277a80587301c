"""The ports that --dev chooses must not get in the way of parallel tests, or of tests that do not use SQS."""

import errno
import re
import socket
import subprocess

import grpc

from harness.broker import Broker
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until
from sqs_case import SqsCase


def printed(broker: Broker) -> dict[str, str]:
    assert broker.process.stdout is not None
    return dict(broker.process.stdout.readline().strip().split("=") for _ in range(4))


def control(variables: dict[str, str], method: str) -> None:
    with grpc.insecure_channel(variables["PENSTOCK_DEV_ENDPOINT"], [("grpc.enable_http_proxy", 0)]) as channel:
        channel.unary_unary(f"/penstock.v1.DevService/{method}")(b"", timeout=LIMIT)


class DevPort(SqsCase):
    def test_two_brokers_have_separate_endpoints(self) -> None:
        first, second = (printed(self.broker(dev=True))["PENSTOCK_SQS"] for _ in range(2))
        self.assertEqual(self.client(first).create_queue(QueueName="q")["QueueUrl"], f"{first}/000000000000/q")
        self.assertNotIn("QueueUrls", self.client(second).list_queues())

    def test_a_stopped_broker_keeps_its_ports_reserved(self) -> None:
        for host in "127.0.0.1", "localhost":
            flags = [f"--{name}.address={host}:0" for name in ("grpc", "web", "sqs")]
            variables = printed(self.broker(*flags, dev=True))
            control(variables, "StopBroker")
            for name in "PENSTOCK_ENDPOINT", "PENSTOCK_WEB", "PENSTOCK_SQS":
                address = ("127.0.0.1", int(variables[name].rstrip("/").rpartition(":")[2]))
                with self.subTest(host=host, name=name), socket.socket() as other:
                    # The kernel assigns a port only if a socket without SO_REUSEADDR could bind it.
                    with self.assertRaises(OSError) as caught:
                        other.bind(address)
                    self.assertEqual(caught.exception.errno, errno.EADDRINUSE)
                    self.assertEqual(other.connect_ex(address), errno.ECONNREFUSED)
            control(variables, "StartBroker")
            self.client(variables["PENSTOCK_SQS"]).create_queue(QueueName="q")

    def test_a_restart_keeps_the_port_unless_it_is_taken(self) -> None:
        broker = self.broker(dev=True)
        variables = printed(broker)
        endpoint = variables["PENSTOCK_SQS"]
        control(variables, "StopBroker")
        control(variables, "StartBroker")
        self.client(endpoint).create_queue(QueueName="q")
        control(variables, "StopBroker")
        with socket.create_server(("127.0.0.1", int(endpoint.rpartition(":")[2]))):
            control(variables, "StartBroker")
        broker.enqueue()
        self.sqs = self.client(until(lambda: re.search(r"the endpoint is now (\S+)", "".join(broker.log)))[1])
        self.assertEqual(self.counts("q"), (1, 0, 0))

    def test_a_taken_port_that_was_configured_is_an_error(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as taken:
            command = [str(BIN / "penstock-broker"), "--dev", "--sqs.address", f"127.0.0.1:{taken.getsockname()[1]}"]
            started = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT)
        self.assertEqual(started.returncode, 69)
        self.assertRegex(started.stderr, "sqs.address: .* in use")


if __name__ == "__main__":
    main()
