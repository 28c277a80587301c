#!/usr/bin/python3
"""Under a rate quota, heavy producers do not starve a light one, and the average rate still holds."""

import itertools
from collections.abc import Callable

from harness.broker import Refused, b64
from harness.messages import JSON_TYPE, encode, graph, step
from harness.tiers import main
from quota_case import RULES, SMALL, QuotaCase

# The bucket earns one task in PERIOD seconds, so real time is negligible.
RATE, PERIOD = 0.001, 1_000


class Reserve(QuotaCase):
    def setUp(self) -> None:
        self.b = self.broker(access=RULES, dev=True)
        self.limit(enqueue_rate=RATE)
        self.frames = itertools.count(1)

    def unary(self, queue: str, size: int) -> bool:
        try:
            self.call("EnqueueMany", tasks=[SMALL | {"queue": queue}] * size)
        except Refused as error:
            self.assertIn("quota mail", error.message)
            return False
        return True

    def stream(self, queue: str, size: int) -> bool:
        tasks = [SMALL | {"queue": queue}] * size
        frame = {"producerId": b64("p" * 16), "frameNumber": next(self.frames), "tasks": tasks}
        return "results" in self.b.grpc("EnqueueStream", frame, "root")

    def enqueued(self) -> int:
        return int(self.quota()["partitions"][0]["enqueuedTotal"])

    def compete(self, send: Callable[[str, int], bool], heavy: list[tuple[str, int]], light: str) -> None:
        """The heavy producers always go first. The light one uses an eighth of the rate."""
        periods = 48
        for period in range(periods):
            for queue, size in heavy:
                while send(queue, size):
                    pass
            if period % 8 == 7:
                self.assertTrue(send(light, 1), f"rejected in period {period}")
            self.b.advance(PERIOD)
        largest = max(size for _, size in heavy)
        self.assertGreaterEqual(self.enqueued(), periods - 1)
        self.assertLessEqual(self.enqueued(), periods + largest + 2)

    def test_batches_in_the_same_queue(self) -> None:
        self.compete(self.unary, [("q", 20)], "q")

    def test_frames_of_a_stream(self) -> None:
        self.compete(self.stream, [("q", 20)], "q")

    def test_single_tasks_in_another_queue(self) -> None:
        self.compete(self.unary, [("q-import", 1)], "q")

    def test_the_reserve_leaves_half_of_the_rate_for_the_debt(self) -> None:
        self.assertTrue(self.unary("q-import", 11))
        self.assertTrue(self.quota().get("exceeded"))
        for period in range(26):
            self.b.advance(PERIOD)
            if self.unary("q-import", 11):
                break
            while self.unary(f"q-{period}-{self.enqueued()}", 1):
                pass
        self.assertEqual(self.count("enqueuedTotal", "q-import"), 22)
        self.assertGreaterEqual(period, 19)

    def test_a_fan_out_slows_down_for_a_light_producer(self) -> None:
        self.start(graph(step("each", forEach="$input")), payload=encode(list(range(100))), contentType=JSON_TYPE)
        for _ in range(4):
            for _ in range(8):
                self.b.advance(PERIOD)
            self.assertTrue(self.unary("q-light", 1))
        self.assertIn(self.enqueued(), range(28, 36))


if __name__ == "__main__":
    main()
