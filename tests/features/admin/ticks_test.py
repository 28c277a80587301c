#!/usr/bin/python3
"""Ticks whose queue rejects their task."""

from admin_case import HOUR, AdminCase
from harness.messages import child
from harness.tiers import main
from harness.waiting import until


class Ticks(AdminCase):
    def fill(self) -> None:
        self.configure("q", maxWaiting=1)
        self.start(child("filler"))

    def totals(self) -> list[int]:
        schedule = self.call("GetSchedule", name="s")["schedule"]
        return [int(schedule.get(f"{name}Total", 0)) for name in ("fired", "failed", "missed")]

    def await_rejection(self) -> None:
        until(lambda: "error" in self.call("GetSchedule", name="s")["schedule"])

    def test_a_tick_waits_for_room(self) -> None:
        self.with_clock()
        self.fill()
        self.schedule("s")
        self.b.advance(HOUR + 600)
        self.await_rejection()
        self.take("filler").complete()
        self.b.advance(60)
        self.assertEqual(self.totals(), [1, 0, 0])

    def test_a_tick_is_lost_when_the_next_is_due(self) -> None:
        self.with_clock()
        self.fill()
        self.schedule("s")
        for _ in range(2):
            self.b.advance(HOUR)
            self.await_rejection()
        self.take("filler").complete()
        self.b.advance(60)
        self.assertEqual(self.totals(), [1, 1, 0])

    def test_catch_up_all_keeps_a_waiting_tick_through_a_crash(self) -> None:
        self.on_disk()
        self.fill()
        self.schedule("s", times={"interval": "1s"}, catchUp="CATCH_UP_ALL")
        self.await_rejection()
        self.crash()
        self.take("filler").complete()
        self.take("c").complete()
        self.assertEqual(self.totals()[1:], [0, 0])

    def test_the_latest_tick_waits_while_the_queue_drains(self) -> None:
        self.with_clock()
        self.configure("q")
        self.call("DrainQueue", name="q")
        self.schedule("s")
        for _ in range(2):
            self.b.advance(HOUR)
            self.await_rejection()
        self.call("ResumeQueue", name="q")
        self.b.advance(60)
        self.assertEqual(self.totals(), [1, 0, 1])

    def test_another_rejection_stays_visible(self) -> None:
        self.with_clock()
        self.call("CreateThrottle", throttle={"name": "gpus", "unit": "gpus", "maxRunning": 1})
        self.schedule("s", task=child(namedCosts={"gpus": 2}))
        self.b.advance(HOUR + 600)
        self.assertEqual(self.totals(), [0, 1, 0])
        self.assertIn("can never fit", self.call("GetSchedule", name="s")["schedule"]["error"])


if __name__ == "__main__":
    main()
