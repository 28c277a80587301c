#!/usr/bin/python3
"""/demand (docs/operations/autoscaling.md), with a real standalone broker."""

import http.client
import json
import signal
from collections.abc import Iterable
from contextlib import closing
from typing import Any

from harness.broker import Broker, SharedBroker
from harness.tiers import main
from harness.waiting import LIMIT, until

Json = dict[str, Any]
HOUR = 3600


def get(broker: Broker, path: str) -> tuple[int, str]:
    with closing(http.client.HTTPConnection("127.0.0.1", broker.http_port, timeout=LIMIT)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


class DemandCase(SharedBroker):
    def demand(self, parameters: str = "") -> tuple[int, int]:
        """Returns the running and the startable tasks. On a busy machine, a count may time out."""

        def attempt() -> str | None:
            status, body = get(self.b, f"/demand?queue={self.queue}{parameters}")
            self.assertIn(status, (200, 503), body)
            return body if status == 200 else None

        counts = json.loads(until(attempt))
        self.assertEqual(counts["tasks"], counts["running"] + counts["startable"])
        return counts["running"], counts["startable"]

    def add_each(self, tasks: Iterable[Json]) -> None:
        self.b.grpc("EnqueueMany", {"tasks": [{"queue": self.queue, "type": "t", **task} for task in tasks]})

    def add(self, count: int, **task: Any) -> None:
        self.add_each([task] * count)

    def throttle(self, **fields: Any) -> None:
        self.b.web("CreateThrottle", {"throttle": {"name": self.queue, "queues": [self.queue], **fields}})

    def start_one(self) -> None:
        work = self.enterContext(self.b.worker(self.queue))
        work.say({"credit": 1})
        next(frame for frame in work if "deliveries" in frame)


class Counts(DemandCase):
    def test_an_unknown_queue_has_explicit_zeros(self) -> None:
        self.assertEqual(self.demand(), (0, 0))
        self.refused("not_found", self.b.web, "GetQueue", {"name": self.queue})

    def test_queues_add_up_and_running_tasks_count(self) -> None:
        self.add(1)
        self.add(4, queue="second/queue")
        self.start_one()
        self.assertEqual(self.demand(), (1, 0))
        self.add(1)
        self.assertEqual(self.demand("&queue=second/queue&queue=second%2Fqueue&queue=unknown"), (1, 5))
        self.b.web("PauseQueue", {"name": self.queue})
        self.assertEqual(self.demand(), (1, 0))

    def test_paused_tasks_count_once_the_pause_ends(self) -> None:
        self.add(8)
        self.add(4, type="other")
        self.add(2, group="g")
        self.add(1, key="k")
        for part, left in [({"type": "other"}, 11), ({"group": "g"}, 9), ({"key": "k"}, 8), ({}, 0)]:
            self.b.web("PauseQueue", {"name": self.queue, "duration": f"{HOUR}s", **part})
            self.assertEqual(self.demand(), (0, left))
        self.b.advance(2 * HOUR)
        until(lambda: self.demand() == (0, 15))

    def test_delays_retries_and_cooldowns_end_without_a_worker(self) -> None:
        self.add(3, group="cooled")
        self.b.finish(self.queue, {"failed": {"retryAfter": f"{HOUR}s", "cool": "COOL_SCOPE_GROUP"}})
        self.add(4, delay=f"{HOUR}s")
        self.assertEqual(self.demand(), (0, 0))
        self.b.advance(2 * HOUR)
        until(lambda: self.demand() == (0, 7))

    def test_a_fifo_key_offers_one_task(self) -> None:
        self.add(3, key="a")
        self.add(1, key="a", type="later")
        self.assertEqual([self.demand(), self.demand("&type=later")], [(0, 1), (0, 0)])
        self.b.finish(self.queue, {"failed": {"retryAfter": f"{HOUR}s"}})
        self.assertEqual(self.demand(), (0, 0))
        self.b.advance(2 * HOUR)
        until(lambda: self.demand() == (0, 1))
        self.start_one()
        self.add(5, key="b")
        self.assertEqual(self.demand(), (1, 1))

    def test_a_concurrency_limit_is_shared_by_lanes_and_queues(self) -> None:
        self.throttle(maxRunning=3, queues=[self.queue, "sharing"])
        self.add_each({"group": f"g{n}"} for n in range(5))
        self.add(5, queue="sharing")
        for running in range(3):
            self.assertEqual(self.demand("&queue=sharing"), (running, 3 - running))
            self.start_one()
        self.assertEqual(self.demand("&queue=sharing"), (3, 0))

    def test_a_pool_gets_one_worker_while_another_fills_their_limit(self) -> None:
        self.throttle(maxRunning=1)
        self.add(2)
        self.start_one()
        self.assertEqual(self.demand("&type=other"), (0, 0))
        self.add(5, type="other")
        self.assertEqual([self.demand("&type=t"), self.demand("&type=other")], [(1, 0), (0, 1)])

    def test_a_limit_per_group_uses_the_average_cost(self) -> None:
        self.throttle(maxRunning=10, per="THROTTLE_PER_GROUP")
        self.add(9, group="a", cost=5)
        self.start_one()
        self.add(9, group="b", cost=5)
        self.assertEqual(self.demand(), (1, 3))

    def test_a_rate_limit_counts_tokens_that_are_about_to_arrive(self) -> None:
        self.throttle(rate={"tasks": 1, "period": f"{HOUR}s", "burst": 2})
        self.add(9)
        for tokens in (2, 1):
            self.assertEqual(self.demand(), (0, tokens))
            self.b.finish(self.queue, {"completed": {}})
        self.assertEqual(self.demand(), (0, 0))
        self.b.advance(HOUR - 9)
        self.assertEqual(self.demand(), (0, 1))

    def test_a_key_that_waits_for_its_rate_limit_keeps_its_worker(self) -> None:
        self.throttle(rate={"tasks": 1, "period": "9s"}, per="THROTTLE_PER_KEY")
        self.add(2, key="waiting")
        self.b.finish(self.queue, {"completed": {}})
        self.add(1)
        self.start_one()  # The dispatcher sets the key aside.
        self.assertEqual(self.demand(), (1, 1))

    def test_types_and_labels_describe_the_workers(self) -> None:
        self.add(1)
        self.start_one()
        self.add(1, type="render")
        self.add(2, type="render", workerLabels={"gpu": "yes"})
        self.add(4, workerLabels={"gpu": "yes", "zone": "eu"})
        self.assertEqual(self.demand(), (1, 1))
        self.assertEqual(self.demand("&label=gpu=no"), (1, 1))
        self.assertEqual(self.demand("&label=gpu=yes&label=zone%3Deu"), (1, 7))
        self.assertEqual(self.demand("&label=gpu=yes&label=zone=eu&type=render"), (0, 3))

    def test_invalid_queries_are_rejected(self) -> None:
        for query, words in {
            "": "at least one queue",
            "queue": "queues[0]",
            "queue=a,b": "queues[0]",
            "queue=a%00b": "queues[0]",
            "queue=%ff": "UTF-8",
            "queue=a&type=": "types[0]",
            "queue=a&label=gpu": "KEY=VALUE",
            "queue=a&label=k=1&label=k=2": "once per key",
            "queue=a&types=t": "unknown parameter 'types'",
        }.items():
            status, body = get(self.b, f"/demand?{query}")
            self.assertEqual(status, 400, query)
            self.assertIn(words, body)


class OnDisk(DemandCase):
    def test_many_lanes_are_counted_after_a_crash(self) -> None:
        self.b = self.broker()
        for batch in range(9):
            self.add_each({"key": f"{batch}-{n}", "type": "keyed"} for n in range(1000))
            self.add(1000, queue="z")
        self.b.stop(signal.SIGKILL)
        self.b.start()
        self.assertEqual(self.demand("&queue=z"), (0, 18_000))
        self.throttle(maxRunning=5000)
        self.assertEqual(self.demand("&queue=z"), (0, 14_000))
        self.b.web("PurgeQueue", {"name": self.queue})
        self.assertEqual(self.demand(), (0, 0))

    def test_workers_are_served_and_scaled_at_the_disk_watermark(self) -> None:
        self.b = self.broker()
        self.add(2)
        self.b.stop()
        self.b.options += ["--disk.watermark", "1000TiB"]
        self.b.start()
        until(lambda: get(self.b, "/readyz")[0] == 503)
        self.assertEqual(get(self.b, "/servingz")[0], 200)
        self.start_one()
        self.assertEqual(self.demand(), (1, 1))


if __name__ == "__main__":
    main()
