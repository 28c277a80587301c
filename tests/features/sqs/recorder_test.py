"""Shows that the history checker detects each kind of misbehavior in recorded SQS traffic."""

import tempfile
import unittest
from pathlib import Path
from unittest import mock

from combined.history import SECOND
from harness.tiers import main
from recorder import VISIBILITY_SECONDS, Lease, Recorder


class RecorderTest(unittest.TestCase):
    def setUp(self) -> None:
        self.recorder = Recorder(Path(self.enterContext(tempfile.TemporaryDirectory())))
        self.time = self.recorder.now()
        self.enterContext(mock.patch.object(self.recorder.history, "now", self.tick))

    def tick(self, seconds: int = 0) -> int:
        self.time += seconds * SECOND + 1
        return self.time

    def send(self, group: str = "") -> str:
        body = self.recorder.sending("q", group)
        self.recorder.sent(body, f"id-{body}")
        return body

    def receive(self, body: str, count: int = 1, prefix: str = "id") -> Lease:
        message = {"MessageId": f"{prefix}-{body}", "Body": body, "Attributes": {"ApproximateReceiveCount": count}}
        lease = self.recorder.received("q", message, self.tick())
        assert lease is not None
        return lease

    def delete(self, lease: Lease) -> None:
        self.recorder.deleting(lease)
        self.recorder.deleted(lease)

    def expect(self, *rules: str) -> None:
        self.assertEqual(self.recorder.check()[1], set(rules))

    def test_lost_responses_and_expired_receipts_are_allowed(self) -> None:
        self.recorder.sent(self.recorder.sending("q"), None)
        first = self.receive(body := self.send(), 2)
        self.tick(VISIBILITY_SECONDS)
        second = self.receive(body, 5)
        self.delete(first)
        self.delete(second)
        self.expect()

    def test_an_acknowledged_send_is_lost(self) -> None:
        self.send()
        self.expect("loss")

    def test_a_message_in_flight_is_lost(self) -> None:
        self.receive(self.send())
        self.expect("loss")

    def test_a_message_is_lost_after_its_delete_was_rejected(self) -> None:
        lease = self.receive(self.send())
        self.tick(VISIBILITY_SECONDS)
        self.recorder.deleting(lease)
        self.recorder.delete_rejected(lease)
        self.expect("loss")

    def test_a_deleted_message_returns(self) -> None:
        self.delete(self.receive(body := self.send()))
        self.receive(body, 2)
        self.expect("completion", "final")

    def test_a_visibility_extension_is_forgotten(self) -> None:
        lease = self.receive(body := self.send())
        self.recorder.extended(lease, self.tick(VISIBILITY_SECONDS - 1))
        self.tick(2)
        self.delete(self.receive(body, 2))
        self.expect("overlap")

    def test_a_valid_receipt_is_rejected(self) -> None:
        self.recorder.deleting(lease := self.receive(self.send()))
        self.recorder.delete_rejected(lease)
        self.expect("lease", "loss")

    def test_the_receive_count_is_forgotten(self) -> None:
        self.recorder.releasing(self.receive(body := self.send()))
        self.delete(self.receive(body))
        self.expect("attempts")

    def test_one_send_creates_two_messages(self) -> None:
        self.delete(self.receive(body := self.send()))
        self.delete(self.receive(body, prefix="other"))
        self.expect("twice")

    def test_a_repeated_send_gets_another_id(self) -> None:
        self.delete(self.receive(body := self.send("g")))
        self.recorder.sent(body, f"other-{body}")
        self.delete(self.receive(body, prefix="other"))
        self.expect("request", "twice")

    def test_a_group_is_reordered(self) -> None:
        for body in reversed([self.send("g"), self.send("g")]):
            self.delete(self.receive(body))
        self.expect("fifo")

    def test_a_group_has_two_consumers(self) -> None:
        for lease in [self.receive(self.send("g")), self.receive(self.send("g"))]:
            self.delete(lease)
        self.expect("fifo")


if __name__ == "__main__":
    main()
