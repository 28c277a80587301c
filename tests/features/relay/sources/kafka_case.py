"""Assertions about a Kafka source's health and seeks."""

from typing import Any

from harness.messages import Json
from harness.waiting import until
from relay_case import RelayCase, payload_of

SHORT_SESSION = {"session.timeout.ms": 3000, "heartbeat.interval.ms": 300}


class KafkaCase(RelayCase):
    def health(self) -> Json:
        return dict(self.call("ListSources", name="s").get("sources", [{}])[0])

    def await_state(self, state: str, message: str = "") -> None:
        def reached() -> bool:
            health = self.health()
            return health.get("state") == f"SOURCE_STATE_{state}" and message in health.get("message", "")

        until(reached)

    def await_gap(self, message: str) -> None:
        until(lambda: message in str(self.health().get("gaps")))

    def seek(self, **target: Any) -> str:
        """Returns the reason if the seek is rejected."""
        self.call("SeekCursor", queue="q", name="s", target=target)

        def outcome() -> Any:
            return self.call("GetCursor", queue="q", name="s")["cursor"]["seek"]

        until(lambda: not outcome().get("pending"))
        return str(outcome().get("error", ""))

    def expect_in_any_order(self, *bodies: bytes) -> None:
        self.assertCountEqual(map(payload_of, self.consume(len(bodies))), bodies)
