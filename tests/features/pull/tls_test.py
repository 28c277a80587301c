#!/usr/bin/python3
"""The pull API with TLS and client certificates."""

import contextlib
import ssl
import subprocess
import tempfile
from http.client import HTTPSConnection
from pathlib import Path

import grpc

from harness.broker import Broker
from harness.messages import lease_of
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT
from pull_case import PullCase


class TlsBroker(Broker):
    """Calls on both ports present the certificate of `worker`, who may use only the queue q."""

    def __init__(self, tls: Path) -> None:
        subprocess.run([BIN / "penstock", "tls", "init", tls, "--client", "worker"], check=True, capture_output=True)
        super().__init__(
            *("--tls.cert", f"{tls}/broker.pem", "--tls.key", f"{tls}/broker.key", "--tls.client-ca", f"{tls}/ca.pem"),
            access=[{"who": ["cert:worker"], "queues": ["q"], "rights": ["all"]}],
        )
        ca, key, certificate = tls / "ca.pem", tls / "worker.key", tls / "worker.pem"
        self.context = ssl.create_default_context(cafile=ca)
        self.context.load_cert_chain(certificate, key)
        credentials = grpc.ssl_channel_credentials(ca.read_bytes(), key.read_bytes(), certificate.read_bytes())
        self.channel.close()
        self.channel = grpc.secure_channel(f"127.0.0.1:{self.grpc_port}", credentials, [("grpc.enable_http_proxy", 0)])

    def connect(self) -> HTTPSConnection:
        return HTTPSConnection("127.0.0.1", self.web_port, context=self.context, timeout=LIMIT)


class Tls(PullCase):
    b: TlsBroker

    def setUp(self) -> None:
        self.b = TlsBroker(Path(self.enterContext(tempfile.TemporaryDirectory())) / "tls")
        self.addCleanup(self.b.close, verify=True)

    def test_a_certificate_grants_its_queues_on_both_ports(self) -> None:
        poll = self.poll(requestId="r")
        task = self.add()
        [delivery] = self.received(poll)
        [retry] = self.b.grpc("Lease", self.request(requestId="r"))["deliveries"]
        self.assertEqual(lease_of(retry), lease_of(delivery))
        self.assertEqual(self.finish(delivery), [])
        self.ends(task, "completed")
        for call in (self.b.web, self.b.grpc):
            self.refused("permission_denied", call, "Lease", self.request(queues=["q", "other"]))

    def test_a_pipelined_request_does_not_end_a_poll(self) -> None:
        poll = self.poll()
        poll.sock.sendall(b"GET / HTTP/1.1\r\n")
        self.assertEqual(self.add(), self.received(poll)[0]["taskId"])

    def test_an_abandoned_poll_takes_nothing(self) -> None:
        self.poll().close()
        self.await_polls(0)
        # Like Python's asyncio: a close_notify alert, after which the TCP connection stays open.
        for version in (ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_2):
            self.b.context.maximum_version = version
            connection = self.poll().sock
            assert isinstance(connection, ssl.SSLSocket)
            connection.setblocking(False)
            with contextlib.suppress(OSError):
                connection.unwrap()
            self.await_polls(0)
        self.add()
        self.assertEqual(self.one()["attempt"], 1)


if __name__ == "__main__":
    main()
