#!/usr/bin/python3
"""Emit and StreamOutput against a real broker."""

from concurrent.futures import ThreadPoolExecutor

from harness.broker import b64
from harness.messages import Json, child, decode, lease_of
from harness.scrape import scrape
from harness.tiers import main
from harness.waiting import until
from reader_case import ReaderCase, end, item, values

COMPLETED = "TASK_STATE_COMPLETED"


class Writing(ReaderCase):
    def setUp(self) -> None:
        self.with_clock("--limits.result=1KiB")

    def test_a_batch_stops_at_its_first_invalid_write(self) -> None:
        run = self.handler()
        cases: list[tuple[Json, str, str]] = [
            ({}, "INVALID", "writes[1]: must have"),
            ({"json": "NaN"}, "INVALID", "invalid JSON"),
            ({"json": "1\n2"}, "INVALID", "invalid JSON"),
            ({"json": ""}, "INVALID", "invalid JSON"),
            ({"keep": False}, "INVALID", "keep"),
            ({"restartStep": ""}, "INVALID", "restart_step"),
            ({"text": "", "step": "s" * 300}, "INVALID", "step"),
            ({"text": "", "point": {}}, "INVALID", "ordinal"),
            ({"checkpoint": b64("x" * 70_000)}, "INVALID", "checkpoint"),
            ({"text": "\n" * 512}, "TOO_LARGE", "limits.result"),
        ]
        for offset, (write, failure, message) in enumerate(cases):
            result = self.write(run, {"text": "x" * 1022}, write, {"text": "after"}, offset=offset)
            self.assertEqual((result["failure"], int(result["nextOffset"])), (f"FAILURE_{failure}", offset + 1))
            self.assertIn(message, result["message"])
        self.assertEqual(values(self.follow(run.id, storedOnly=True)), ["x" * 1022] * len(cases))

    def test_batches_fail_independently_and_retries_count_once(self) -> None:
        run, other = self.handler(), self.handler(queue="other")
        good = lease_of(run.delivery) | {"offset": 0, "writes": [{"text": "a"}]}
        batches = [good | {"taskId": "?"}, good | lease_of(other.delivery), good, good]
        response = self.call("Emit", queue="q", batches=batches)
        failures = [result.get("failure") for result in response["results"]]
        self.assertEqual(failures, ["FAILURE_INVALID", "FAILURE_STALE_LEASE", None, None])
        self.assertEqual(response["maxItemBytes"], "1024")
        metrics = scrape(self.b)
        self.assertEqual(metrics.values("output_items_total") + metrics.values("output_bytes_total"), [1, 3])
        self.refused("invalid_argument", self.call, "Emit", queue="q")


class Reading(ReaderCase):
    def test_readers_that_join_at_any_time_get_everything_once(self) -> None:
        self.on_disk()
        run = self.handler()
        items = [[number, "x" * (20_000 if number % 37 == 0 else 1)] for number in range(300)]
        with ThreadPoolExecutor(20) as pool:
            readers = {}
            for start in range(0, len(items), 5):
                if start % 15 == 10:
                    after = start // 2
                    readers[after] = pool.submit(lambda n: values(self.follow(run.id, afterPosition=n)), after)
                self.emit(run, *items[start : start + 5])
            run.complete()
            for after, reader in readers.items():
                self.assertEqual(reader.result(), [*items[after:], COMPLETED])
        self.await_readers(0)

    def test_positions_and_keys(self) -> None:
        self.with_clock()
        run = self.handler(uniqueKey={"key": "k"})
        self.assertEqual(values(self.follow(run.id, storedOnly=True)), [])
        self.emit(run, 1, 2)
        self.refused("out_of_range", self.follow, run.id, afterPosition=3)
        with self.b.web_stream("StreamOutput", {"queue": "q", "uniqueKey": "k", "afterPosition": 1}) as stream:
            self.assertEqual(next(stream)["taskId"], run.id)
            run.complete()
            self.assertEqual(values(stream), [2, COMPLETED])
        self.assertEqual(values(self.follow(run.id, afterPosition=2, storedOnly=True)), [COMPLETED])
        self.call("DeleteTask", taskId=run.id)
        self.refused("not_found", self.follow, run.id, afterPosition=2)
        self.await_readers(0)

    def test_a_task_without_output_has_only_its_outcome(self) -> None:
        self.with_clock()
        for result in "small", "large" * 20_000:
            run = self.handler()
            live = self.follow(run.id)
            run.complete(result)
            for stream in live, self.follow(run.id):
                self.assertEqual([decode(response["task"]["result"]) for response in stream], [result])

    def test_a_slow_reader_gets_everything_without_retention(self) -> None:
        self.on_disk()
        self.configure("q", resultRetention="0s")
        run = self.handler()
        events = self.events(f"/tasks/{run.id}/stream")
        items = [f"{number}" + "x" * 500_000 for number in range(30)]  # more than the sockets hold
        for value in items:
            self.emit(run, value)
        run.complete(items[0])
        self.assertTrue(list(events) == [*(item(*pair) for pair in enumerate(items, 1)), end(result=items[0])])

    def test_a_large_result_outlasts_its_retention_for_a_late_reader(self) -> None:
        self.with_clock()
        run = self.handler(resultRetention="120s")
        large = "x" * 500_000
        for _ in range(30):  # more than the sockets hold
            self.emit(run, large)
        run.complete(large)
        events = self.events(f"/tasks/{run.id}/stream")
        self.b.advance(300)
        until("the task has expired", lambda: self.b.http("GET", f"/tasks/{run.id}/result").status == 404)
        self.assertTrue(list(events) == [*(item(number, large) for number in range(1, 31)), end(result=large)])

    def test_readers_count_as_watchers_until_they_leave(self) -> None:
        self.with_clock("--limits.watchers=1")
        task = self.start(child())
        with self.follow(task):
            self.refused("resource_exhausted", self.follow, task)
            self.assertEqual(list(self.events(f"/tasks/{task}/stream")), [])
        self.await_readers(0)
        self.follow(task)


ROOT = {"who": ["root"], "queues": ["*"], "rights": ["all"]}


class Permissions(ReaderCase):
    token = "root"

    def setUp(self) -> None:
        rights = {"ann": "submit", "bob": "submit", "pat": "read-payloads", "viewer": "read"}
        rules = [{"who": [who], "queues": ["q"], "rights": [right]} for who, right in rights.items()]
        self.b = self.broker(access=[ROOT, *rules], dev=True)

    def test_a_producer_reads_only_its_own_task(self) -> None:
        for retention in "60s", "0s":
            task = self.b.enqueue("q", "ann")
            self.call("UpdateQueue", queue={"name": "q", "settings": {"resultRetention": retention}})
            path = f"/tasks/{task}/stream"
            for token, status in (None, 401), ("bob", 403), ("viewer", 403):
                self.assertEqual(self.b.http("GET", path, token=token).status, status)
            readers = [self.events(path, token="ann"), self.events(path, token="pat"), self.events(self.link(task))]
            run = self.take("t")
            self.emit(run, "a")
            run.complete("done")
            for events in readers:
                self.assertEqual(list(events), [item(1, "a"), end(result="done")])

    def test_a_producer_cannot_read_a_replacement(self) -> None:
        task = self.b.enqueue("q", "ann", uniqueKey={"key": "k"})
        stream = self.follow(task, "ann")
        key = {"key": "k", "conflict": "replace"}
        self.assertEqual(self.b.enqueue("q", "root", uniqueKey=key, payloadText="other"), task)
        self.emit(self.take("t"), "secret")
        self.refused("permission_denied", next, stream)

    def test_a_move_to_another_queue_ends_the_reader(self) -> None:
        task = self.start(child())
        stream = self.follow(task, "pat")
        self.call("UpdateTask", taskId=task, spec={"queue": "other"})
        self.refused("unavailable", next, stream)
        self.refused("permission_denied", self.follow, task, "pat")

    def test_a_revoked_token_ends_the_reader(self) -> None:
        path = f"/tasks/{self.start(child())}/stream"
        events = self.events(path, token="pat")
        self.b.write_access([ROOT])
        self.assertEqual(list(events), [])
        self.assertEqual(self.b.http("GET", path, token="pat").status, 401)


if __name__ == "__main__":
    main()
