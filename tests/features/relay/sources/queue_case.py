"""The behavior that the Redis and RabbitMQ sources share."""

import shutil
import subprocess
from abc import ABC, abstractmethod

from harness.paths import BIN
from harness.tiers import slow
from slow_link import slow_link
from source_case import SourceCase, numbers


class QueueCase(SourceCase, ABC):
    def lose_tasks_in_a_restore(self, *bodies: bytes) -> None:
        backups = self.directory()
        self.on_disk("--backup.dir", str(backups))
        relay = self.relay(self.source())
        self.expect_nothing_else()
        self.cli("backup", "create")
        self.send(*bodies)
        self.expect(*bodies)
        relay.await_metric("enqueued_total", 1 + len(bodies))
        relay.await_metric("lag_messages", 0)
        self.await_removed()
        relay.stop()
        self.b.stop()
        data = self.b.folder / "data"
        shutil.rmtree(data)
        subprocess.check_output([BIN / "penstock-broker", "--data-dir", data, "--restore", backups / "default"])
        self.b.start()
        relay.start()

    def await_removed(self) -> None:
        """Waits until the server no longer has the relayed messages, if that needs a further poll."""

    def test_a_changed_ca_needs_no_restart(self) -> None:
        self.on_disk()
        other = self.directory() / "tls"
        self.cli("tls", "init", str(other))
        ca = other / "ca.pem"
        tls = self.server.client_tls | {"ca": str(ca)}
        self.relay(self.source({"url": f"{self.kind}s://127.0.0.1:{self.server.tls_port}", "tls": tls}))
        self.await_state("DOWN")
        shutil.copy(self.server.client_tls["ca"], ca)
        self.expect_nothing_else()

    @slow
    def test_a_large_backlog_crosses_a_slow_link(self) -> None:
        self.on_disk()
        port = self.enterContext(slow_link(self.server.port, round_trip=0.02))
        self.send(*numbers(50_000))
        relay = self.relay(self.source({"url": f"{self.kind}://127.0.0.1:{port}"}))
        relay.await_metric("enqueued_total", 50_000)
        relay.await_metric("lag_messages", 0)
        self.assertEqual((self.count("available"), relay.metric("gaps_total")), (50_000, 0))
        self.await_state("UP")


class ConsumingCase(QueueCase, ABC):
    """A source that removes what it has relayed."""

    @abstractmethod
    def delete_claim(self) -> None: ...

    def test_another_installation_takes_nothing_until_the_claim_is_deleted(self) -> None:
        self.on_disk()
        production, relay = self.b, self.relay(self.source())
        self.expect_nothing_else()
        relay.stop()
        self.send(*numbers(10))
        self.on_disk()
        self.relay(self.source())
        self.await_state("CONTESTED", "penstock-owner")
        staging, self.b = self.b, production
        relay.start()
        self.expect(*numbers(10))
        self.await_removed()
        relay.stop()
        self.b = staging
        self.delete_claim()
        self.expect_nothing_else()
        self.assertNotIn("gaps", self.health())

    def test_a_seek_is_rejected(self) -> None:
        self.on_disk()
        self.relay(self.source()).await_ready()
        self.expect_nothing_else()
        self.assertIn("cannot seek", self.seek(earliest=True))
        self.expect_nothing_else()

    def test_a_restored_broker_shows_a_gap(self) -> None:
        self.lose_tasks_in_a_restore(*numbers(3))
        self.await_gap("restored")
        self.expect_nothing_else()
