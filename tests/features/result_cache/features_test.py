#!/usr/bin/python3
"""The result cache with other features, with many callers, and in the CLI."""

import json
import subprocess
import tempfile

from google.protobuf import json_format

from cache_case import DAY, FAILED, POLICY, CacheCase, status_of
from harness.broker import METHODS, class_of, path_of
from harness.cli import CliCase
from harness.messages import child, encode, graph, step
from harness.paths import BIN
from harness.scrape import Scrape
from harness.tiers import main, slow
from harness.waiting import LIMIT, until


class Features(CacheCase):
    @slow
    def test_ten_thousand_callers_at_expiry_cause_one_run(self) -> None:
        self.with_clock()
        self.fill("old")
        self.b.advance(DAY)
        method = METHODS["Enqueue"]
        request = json_format.ParseDict({"task": child(cache=POLICY)}, class_of(method.input_type)())
        enqueue = self.b.channel.unary_unary(path_of("Enqueue"), None, class_of(method.output_type).FromString)
        answers: set[str] = set()
        for _ in range(100):
            calls = [enqueue.future(request.SerializeToString(), timeout=LIMIT) for _ in range(100)]
            answers.update(call.result().result.task_id for call in calls)
        self.assertEqual(answers, {self.take("c").complete("new")})
        self.assertEqual(self.count("enqueuedTotal"), 2)
        counts = until(lambda: Scrape(f"127.0.0.1:{self.b.http_port}").values("cache_lookups_total", queue="q"))
        self.assertEqual(counts, [0, 0, 9999, 2])

    @slow
    def test_a_completion_reaches_more_watchers_than_the_read_limit(self) -> None:
        self.with_clock("--limits.reads", "10")
        task = self.look("miss")["taskId"]
        watches = []
        for _ in range(200):
            watches.append(self.enterContext(self.b.grpc_stream("WatchTask", {"taskId": task})))
            next(watches[-1])
        self.take("c").complete("x" * 50_000)
        self.assertEqual({list(watch)[-1]["task"]["result"] for watch in watches}, {encode("x" * 50_000)})

    def test_a_large_result_survives_a_crash(self) -> None:
        self.on_disk()
        self.fill("x" * 5000, resultRetention="0s")
        self.crash()
        hit = self.look("hit")
        self.assertFalse(hit["cache"]["cached"].get("resultIncluded"))
        self.assertEqual(self.result(hit["taskId"]), "x" * 5000)

    def test_a_restore_that_loses_commits_empties_the_cache(self) -> None:
        backups = self.enterContext(tempfile.TemporaryDirectory())
        self.on_disk("--backup.dir", backups)
        pending = POLICY | {"key": "pending"}
        self.fill(queue="cleared")
        self.call("InvalidateCache", queue="cleared", all=True)
        self.fill("saved")
        self.look("miss", cache=pending)
        with self.b.grpc_stream("CreateBackup", {}) as progress:
            self.assertIn("backup", list(progress)[-1])
        self.call("InvalidateCache", queue="q", all=True)

        self.b.stop()
        data = self.b.folder / "data"
        data.rename(self.b.folder / "lost")
        restore = [BIN / "penstock-broker", "--restore", f"{backups}/default", "--data-dir", data]
        subprocess.run(restore, check=True, stdout=subprocess.DEVNULL, timeout=LIMIT)
        self.b.start()
        self.look("miss", queue="cleared")
        self.look("miss")
        started = self.look("miss", cache=pending)["taskId"]
        self.take("c").complete()  # the restored task, whose result is not cached
        self.assertEqual(self.look("joined", cache=pending)["taskId"], started)

    def test_a_repair_empties_the_cache(self) -> None:
        self.on_disk()
        pending = POLICY | {"key": "pending"}
        self.fill()
        self.look("miss", cache=pending)
        self.b.stop()
        data = self.b.folder / "data"
        original = data.rename(self.b.folder / "original")
        repair = [BIN / "penstock-broker", "--data-dir", original, "--repair", "--to", data]
        subprocess.run(repair, check=True, stdout=subprocess.DEVNULL, timeout=LIMIT)
        self.b.start()
        self.take("c").complete()
        self.look("miss")
        self.look("miss", cache=pending)

    def test_an_updated_durable_task_fills_the_cache_after_a_crash(self) -> None:
        self.on_disk()
        task = self.look("miss", resultRetention="0s")["taskId"]
        self.call("UpdateTask", taskId=task, spec={"priority": 9})
        run = self.take("c")
        run.apply("approval", signal={"name": "go", "timeout": f"{DAY}s"})
        run.suspend("approval")
        self.crash()
        self.look("joined")
        self.signal(task, "go")
        self.take("c").complete(7)
        self.assertEqual(self.result(task), 7)
        self.assertEqual(self.look("hit")["taskId"], task)

    def test_a_graph_is_cached_by_its_steps(self) -> None:
        self.on_disk()
        first, second = ({"queue": "q", "cache": {"ttl": "24h"}, **graph(step(name))} for name in "ab")
        task = self.blocked(self.start(first))
        self.assertEqual(self.start(first), task)
        self.take("a").complete(7)
        self.assertEqual(self.result(task), 7)
        results = self.call("EnqueueMany", tasks=[first, second])["results"]
        self.assertEqual([status_of(result) for result in results], ["hit", "miss"])

    def test_a_task_with_another_payload_leaves_the_cache(self) -> None:
        self.on_disk()
        task = self.look("miss")["taskId"]
        self.call("UpdateTask", taskId=task, spec={"priority": 9})
        self.look("joined")
        self.call("UpdateTask", taskId=task, spec={"payloadText": "other"})
        self.take("c").complete()
        self.look("miss")

    def test_a_dead_lettered_task_fills_no_cache(self) -> None:
        self.on_disk()
        self.configure("dlq")
        self.configure("q", deadLetterQueue="dlq", retryPolicy={"maxAttempts": 1})
        self.look("miss")
        self.take("c").end(FAILED)
        self.look("miss")
        self.take("c", "dlq").complete()
        self.look("joined")
        self.look("miss", queue="dlq")


class Cli(CacheCase, CliCase):
    def test_hits_fallbacks_and_invalidation(self) -> None:
        self.with_clock()  # The status of the shared broker would include other tests' queues.
        enqueue = ("enqueue", "q", "c", "input", "--cache-ttl", "1d", "--stale-if-error", "1d")
        key = self.cli_json(*enqueue)["cache"]["key"]
        old = self.take("c").complete(42)
        out, notes = self.cli(*enqueue, "--wait")
        self.assertEqual(out.strip(), "42")
        self.assertIn(f"cache hit: key {key}", notes)
        self.assertEqual(self.cli_json("cache", "get", "q", key)["task_id"], old)
        for command in ("status",), ("queue", "get", "q"):
            self.assertIn("1 hit, 0 stale, 0 joined, 1 missed", self.cli(*command)[0])

        self.b.advance(DAY)
        self.assertIn("will be cached for 1d", self.cli("explain", self.cli(*enqueue)[0].strip())[0])
        self.take("c").end(FAILED)
        out, notes = self.cli(*enqueue, "--wait")
        self.assertEqual(out.strip(), "42")
        self.assertIn("failed; using a stale result", notes)

        self.assertTrue(self.cli_json("cache", "invalidate", "q", "--type", "c", "--payload", "input")["found"])
        self.assertIn("nothing was cached", self.cli("cache", "invalidate", "q", key)[0])

    def test_a_batch_reports_its_lookups(self) -> None:
        for queue, *flags in ["streamed"], ["atomic", "--all-or-none"]:
            enqueue = ("enqueue", queue, "c", "--cache-ttl", "1d", "--stdin-lines", "-o", "json", *flags)
            out, notes = self.cli(*enqueue, stdin=b"a\nb\na\n")
            self.assertEqual([status_of(task) for task in json.loads(out)["items"]], ["miss", "miss", "joined"])
            self.assertRegex(notes, "enqueued 2 tasks .*; 1 already existed")


if __name__ == "__main__":
    main()
