"""Tokens, TLS, several brokers, and errors that name their cause."""

import operator
import os
import signal
import subprocess
from unittest import mock

from celery.exceptions import ImproperlyConfigured
from kombu.exceptions import OperationalError
from kombu.utils import json

import shop
from celery_case import CeleryCase
from harness.paths import BIN
from harness.tiers import main, slow
from harness.waiting import LIMIT, until
from silent_proxy import SilentProxy

ACCESS = [
    {"who": ["admin"], "queues": ["*"], "rights": ["all"]},
    {"who": ["web"], "queues": ["celery*"], "rights": ["submit"]},
    {"who": ["worker-secret"], "queues": ["celery*"], "rights": ["submit", "work"]},
]


class Connection(CeleryCase):
    def assert_fails(self, url, pattern, **config):
        # kombu pools connections by their options, but not by their TLS settings.
        options = {"max_retries": 0, "pool": pattern}
        self.connect(url, task_publish_retry=False, broker_transport_options=options, **config)
        with self.assertRaisesRegex(OperationalError, pattern):
            shop.record.delay("x")

    def test_wrong_port(self):
        self.serve()
        for port in (self.b.grpc_port, self.b.http_port, self.reserve_port()):
            self.assert_fails(f"penstock://127.0.0.1:{port}", f"{port}.*must name Penstock's web port")
        self.assert_fails(f"penstocks://127.0.0.1:{self.b.web_port}", "check that the broker uses TLS")

    def test_wrong_token(self):
        self.serve(access=ACCESS)
        self.assert_fails(self.url(), "set the token")
        self.assert_fails(self.url("wrong"), "set the token")
        self.assert_fails(self.url("web") + "/other", "permission for queue .other.celery")
        with self.assertRaisesRegex(ImproperlyConfigured, "password"):
            self.app.connection(f"penstock://web@127.0.0.1:{self.b.web_port}").connect()

    def test_a_token_stays_off_a_plaintext_network(self):
        self.serve()
        url = "penstock://:secret@broker.invalid"  # creating a transport does not connect
        with self.assertRaisesRegex(ImproperlyConfigured, "PENSTOCK_TLS=0"):
            self.app.connection(url).create_transport()
        with mock.patch.dict(os.environ, PENSTOCK_TLS="0"):
            self.app.connection(url).create_transport()

    def test_token_function(self):
        self.token = "admin"
        self.serve(access=ACCESS)
        token = mock.Mock(spec=["__call__"], side_effect=RuntimeError("the vault is sealed"))
        self.connect(self.url(), task_publish_retry=False, broker_transport_options={"token": token, "max_retries": 0})
        with self.assertRaisesRegex(OperationalError, "sealed"):
            shop.record.delay("x")
        token.side_effect, token.return_value = None, "web"
        token.reset_mock()
        shop.record.delay("x")
        with self.app.connection_for_write() as connection:
            connection.connect()
            token.assert_called_once()  # all connections share its token
            self.assertIn("<function>", json.dumps(connection.info()))  # as for `celery inspect stats`

    def test_a_broker_that_is_down_is_skipped(self):
        self.serve()
        self.connect(f"penstock://127.0.0.1:{self.reserve_port()};{self.url()}", task_publish_retry=False)
        self.assertEqual(self.state(self.task_of(shop.record.delay("x"))), "available")

    def test_only_a_send_with_retries_waits_for_a_broker(self):
        self.serve(broker_transport_options={"publish_timeout": 120})

        def send_during_outage(**options):
            """The broker returns after more of the transport's pauses than Celery's own retries cause."""
            shop.record.delay("connects")
            self.b.stop(signal.SIGKILL)
            clock = mock.Mock()
            clock.sleep.side_effect = lambda _: clock.sleep.call_count == 20 and self.b.start()
            with mock.patch("penstock.celery._http.time", clock), mock.patch("penstock.celery._transport.time", clock):
                shop.record.apply_async(["x"], **options)

        send_during_outage()
        with self.assertRaisesRegex(OperationalError, "refused"):
            send_during_outage(retry=False)
        self.b.start()
        self.assertEqual(self.count("available", "celery"), 3)

    def test_the_connection_limit_is_named(self):
        self.serve("--limits.web-connections", "4")

        def take_one_more():
            try:
                self.enterContext(self.app.connection()).ensure_connection(max_retries=0)
            except OperationalError as error:
                return str(error)
            return None

        self.assertRegex(until(take_one_more), "closed without a response.*limits.web_connections$")
        until(lambda: any("reason=limits.web_connections" in line for line in self.b.log))

    @slow
    def test_celerys_own_retries_create_no_duplicates(self):
        self.serve()
        proxy = self.enterContext(SilentProxy(self.b.web_port))
        self.connect(proxy.url, broker_transport_options={"lease_seconds": 4, "publish_timeout": 0})
        shop.record.delay("connects")
        proxy.drop_responses()
        shop.record.delay("ordinary")
        proxy.drop_responses()
        # Celery 5.7 sends the next task of a chain and the body of a chord through this method.
        getattr(self.app.amqp, "_retry_publish", operator.call)(shop.record.delay, "callback")
        self.assertEqual(self.count("enqueuedTotal", "celery"), 3)

    @slow
    def test_least_permissions(self):
        self.token = "admin"
        self.serve(access=ACCESS)
        rejected = self.celery("worker", "-P", "solo", broker_url=self.url("wrong"))
        self.assertNotEqual(rejected.wait(LIMIT), 0)
        self.assertIn("set the token", rejected.log())

        worker = self.worker(broker_url=self.url("worker-secret"))
        self.app.control.revoke("unwanted", reply=True, limit=1, timeout=LIMIT)
        output = worker.log() + str(self.app.control.inspect(limit=1, timeout=LIMIT).stats())
        self.assertNotRegex(output, "worker-secret(?! lacks)")  # the principal is named like its token
        self.await_log(worker, "will stay pending in Celery")
        self.connect(self.url("worker-secret"))
        with self.assertLogs("penstock.celery") as logs:
            shop.record.apply_async(["x"], countdown=3_600).revoke()
        self.assertIn("revocation is not stored", logs.output[0])
        (self.directory / "token").write_text("web\n")
        self.connect(self.url(), broker_transport_options={"token_file": str(self.directory / "token")})
        self.assertEqual(self.value(shop.retry_once.delay()), "retried")
        self.assertEqual(self.error_of(shop.record.apply_async(["x"], task_id="unwanted"))["type"], "revoked")
        with self.assertRaisesRegex(OperationalError, "work.*celery.broadcast.celery.pidbox"):
            self.app.control.shutdown()

    @slow
    def test_tls_with_a_client_certificate(self):
        tls = self.directory / "tls"
        subprocess.run([BIN / "penstock", "tls", "init", tls, "--client", "shop"], check=True, capture_output=True)
        self.serve("--tls.cert", tls / "broker.pem", "--tls.key", tls / "broker.key", "--tls.client-ca", tls / "ca.pem")
        files = {"ca_certs": f"{tls}/ca.pem", "certfile": f"{tls}/shop.pem", "keyfile": f"{tls}/shop.key"}
        self.assert_fails(self.url(), "penstocks://")
        self.assert_fails(f"penstocks://127.0.0.1:{self.b.web_port}", "set the broker's CA")
        self.assert_fails(self.url(), "client certificate", broker_use_ssl={"ssl_ca_certs": files["ca_certs"]})
        self.connect(self.url(), broker_use_ssl=files)
        for pool in ("prefork", "gevent"):
            worker = self.worker(pool)
            self.assertEqual(self.value(shop.retry_once.delay()), "retried")
            worker.terminate()
            self.assertEqual(worker.wait(LIMIT), 0)


if __name__ == "__main__":
    main()
