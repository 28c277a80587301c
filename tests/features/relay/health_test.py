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

    def test_an_outbox_is_down_while_rows_need_an_operator(self) -> None:
        root = {"who": ["root"], "queues": ["*"], "rights": ["all"]}
        self.on_disk(access=[root, {"who": ["relay"], "queues": ["q"], "rights": ["enqueue"]}])
        self.token = "root"
        self.configure("q")
        self.call("DrainQueue", name="q")
        self.db.commit(b"waits")
        relay = self.relay(self.db.source(), token_file=self.file("relay"))
        self.await_state("DOWN", "rows of queue q: ")
        relay.await_ready()
        self.call("ResumeQueue", name="q")
        self.await_state("UP")
        self.db.commit(b"denied", queue="typo")
        self.await_state("DOWN", "lacks the enqueue permission for queue 'typo'")
        self.db.run("UPDATE penstock_outbox SET queue = 'q'")
        self.await_state("UP")
        self.assert_relayed(b"waits", b"denied")

    def test_rejected_rows_and_a_full_queue_are_both_warnings(self) -> None:
        self.with_clock()
        self.configure("q", maxWaiting=1)
        self.db.commit(b"invalid", queue="no such name")
        self.db.commit(b"fits", b"waits")
        self.relay(self.db.source())
        self.await_state("UP", "see the relay's log. Also, the outbox has rejected rows (1)")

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
