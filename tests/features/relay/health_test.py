#!/usr/bin/python3
"""What a real relay reports to the broker."""

import os
import signal
from threading import Thread

from harness.tiers import main, slow
from harness.waiting import until
from outbox_case import OutboxCase


class Health(OutboxCase):
    def await_state(self, state: str, message: str = "", relays: int = 1) -> None:
        def reached() -> bool:
            return any(
                one["state"] == f"SOURCE_STATE_{state}"
                and message in one.get("message", "")
                and len(one.get("relays", [])) == relays
                for one in self.call("ListSources").get("sources", [])
            )

        until(reached)

    def test_a_source_that_never_came_up_recovers_and_stops(self) -> None:
        self.with_clock()
        self.db.drop()
        relay = self.relay(self.db.source())
        self.await_state("DOWN", "table")
        self.db.create()
        self.await_state("UP")
        relay.stop()
        self.assertNotIn("relays", self.call("ListSources")["sources"][0])

    def test_a_source_is_down_when_its_last_relay_has_died(self) -> None:
        self.with_clock()
        first, second = self.relay(self.db.source()), self.relay(self.db.source())
        self.await_state("UP", relays=2)
        first.stop()
        self.await_state("UP")
        second.stop(signal.SIGKILL)
        self.b.advance(31)
        self.await_state("DOWN", "no relay is reporting", relays=0)

    @slow
    def test_a_restarted_broker_learns_the_state_and_misses_a_dead_relay(self) -> None:
        self.on_disk()
        relay = self.relay(self.db.source())
        self.await_state("UP")
        self.crash()
        self.await_state("UP")
        relay.stop(signal.SIGKILL)
        self.crash()
        self.await_state("DOWN", "no relay is reporting", relays=0)

    @slow
    def test_a_source_that_hangs_is_down_although_its_relay_reports(self) -> None:
        """The URL is in a pipe. Validation reads it, and the source then blocks on reading it again."""
        self.with_clock()
        pipe = self.directory() / "url"
        os.mkfifo(pipe)
        Thread(target=pipe.write_text, args=[f"postgresql:///shop?host={pipe.parent}"], daemon=True).start()
        relay = self.relay({"name": "shop", "postgres": {"url_file": str(pipe)}})
        self.addCleanup(relay.stop, signal.SIGKILL)
        self.await_state("DOWN", "has not completed a poll")


if __name__ == "__main__":
    main()
