"""What the tests with real and mock Kafka share."""

from relay_case import payload_of
from source_case import SourceStatusCase

SHORT_SESSION = {"session.timeout.ms": 3000, "heartbeat.interval.ms": 300}


class KafkaCase(SourceStatusCase):
    def expect_in_any_order(self, *bodies: bytes) -> None:
        self.assertCountEqual(map(payload_of, self.consume(len(bodies))), bodies)
