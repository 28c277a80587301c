#!/usr/bin/python3
"""docs/operations/quotas.md, with a standalone broker."""

import subprocess

from harness.broker import b64
from harness.messages import JSON_TYPE, Json, completed, decode, encode, graph, lease_of, step
from harness.paths import BIN
from harness.scrape import scrape
from harness.tiers import main
from harness.waiting import LIMIT, until
from quota_case import LARGE, RULES, SLOW, SMALL, TWO_LARGE, QuotaCase

FAN_OUT = graph(step("each", forEach="$input"), output="each") | {
    "payload": encode([1, 2, 3]),
    "contentType": JSON_TYPE,
}


class StoredBytes(QuotaCase):
    def setUp(self) -> None:
        self.on_disk(access=RULES)

    def test_queues_share_a_quota_that_the_team_cannot_raise(self) -> None:
        self.token = "mail"
        first = self.start(LARGE)
        self.limit({"name": "part", "queues": ["q-longer*"], "stored_bytes": "1GiB"}, stored_bytes=TWO_LARGE)
        self.over("EnqueueMany", tasks=[LARGE | {"queue": "q1"}, LARGE | {"queue": "q2"}])
        self.start(LARGE, queue="q1")
        self.configure("q-raised", maxStoredBytes=10**9)
        self.crash()
        for queue in ("q", "q-new", "q-longer", "q-raised", "apart"):
            self.assertIn("retry later", self.rejects(LARGE, queue))
        self.assertIn("smaller batch", self.over("EnqueueMany", tasks=[LARGE | {"queue": "q"}] * 3))
        self.assertIn("quota-exceeded", [finding["code"] for finding in self.call("GetStatus")["findings"]])
        self.assertEqual(int(self.quota()["storedBytes"]), self.count("storedBytes") + self.count("storedBytes", "q1"))
        self.b.enqueue("billing", "billing", **LARGE)
        self.assertEqual(self.b.web("ListQuotas", token="billing"), {})
        self.call("DeleteTask", taskId=first)
        self.start(LARGE)
        self.call("DeleteQueue", name="q1", force=True)
        self.start(LARGE)

    def test_a_quota_above_its_limit_is_exceeded_without_any_enqueue(self) -> None:
        task = self.start(LARGE)
        self.limit(stored_bytes=5_000)
        self.assertTrue(self.quota().get("exceeded"))
        self.assertIn("quota-exceeded", [finding["code"] for finding in self.call("GetStatus")["findings"]])
        self.call("DeleteTask", taskId=task)
        self.assertNotIn("exceeded", self.quota())

    def test_every_path_is_limited(self) -> None:
        done = self.handler(keepInput=True).complete()
        own, foreign = self.start(LARGE, uniqueKey={"key": "k"}), self.start(LARGE, queue="billing")
        task = SMALL | {"queue": "q"}
        self.call("CreateSchedule", schedule={"name": "s", "times": {"interval": "86400s"}, "task": task})
        self.limit(stored_bytes=5_000)
        self.over("RerunTask", taskId=done)
        self.over("RunScheduleNow", name="s")
        self.over("AdvanceCursor", queue="q", name="c", tasks=[task])
        self.over("UpdateTask", taskId=foreign, spec={"queue": "q"}, updateMask="queue")
        self.over("UpdateTask", taskId=own, spec={"payload": b64("x" * 20_000)}, updateMask="payload")
        self.over("SignalTask", taskId=own, name="early", value={"dataJson": 1})
        self.rejects(SMALL | {"cache": {"ttl": "60s"}})
        self.rejects(graph(step("s", task={"queue": "q-new"})), "billing")
        self.assertEqual(self.start(LARGE, uniqueKey={"key": "k"}), own)
        self.call("UpdateTask", taskId=own, spec={"queue": "q2"}, updateMask="queue")

    def test_an_output_stream_counts_until_its_task_is_deleted(self) -> None:
        self.limit(stored_bytes=5_000)
        run = self.handler()
        batch = lease_of(run.delivery) | {"writes": [{"text": "x" * 6_000}]}
        self.assertNotIn("failure", self.call("Emit", queue="q", batches=[batch])["results"][0])
        self.rejects(SMALL)
        self.call("DeleteTask", taskId=run.complete())
        self.start(SMALL)

    def test_accepted_work_finishes_over_the_quota(self) -> None:
        self.configure("q-failed")
        self.configure("q", deadLetterQueue="q-failed")
        self.configure("billing", deadLetterQueue="q-failed")
        run = self.handler()
        failing = [self.handler(queue=queue, retryPolicy={"maxAttempts": 1}) for queue in ("q", "billing")]
        flow = self.start(FAN_OUT, delay="3600s")
        self.start(LARGE)
        self.limit(stored_bytes=9_000)
        run.end({"completed": completed("kept")["completed"] | {"enqueue": [SMALL | {"queue": "q-next"}]}})
        self.assertEqual((self.result(run.id), self.count("available", "q-next")), ("kept", 1))
        self.assertEqual([self.state(each.end({"failed": {}})) for each in failing], ["available", "dead"])
        self.assertEqual(self.await_bulk(self.start_bulk("BULK_ACTION_MOVE", queue="q-failed"))["changed"], "1")
        self.call("RetryTask", taskId=flow)
        until(lambda: "room in quota mail" in str(self.call("ExplainTask", taskId=flow)))
        self.process("each", 3)
        self.assertEqual(self.result(flow), [1, 2, 3])


class EnqueueRate(QuotaCase):
    def setUp(self) -> None:
        self.b = self.broker(access=RULES, dev=True)
        self.limit(enqueue_rate=SLOW)

    def test_a_batch_is_paid_for_and_its_retry_is_free(self) -> None:
        batch = {"requestId": "r" * 16, "tasks": [SMALL | {"queue": "q"}] * 3}
        self.assertEqual(self.call("EnqueueMany", **batch)["results"], self.call("EnqueueMany", **batch)["results"])
        self.b.advance(2_000)
        self.assertIn("0.001 tasks per second; retry in", self.over("EnqueueMany", tasks=batch["tasks"][:2]))
        self.start(SMALL, queue="billing")
        self.b.advance(1_000)
        self.start(SMALL)
        self.rejects(SMALL)
        self.assertEqual(scrape(self.b).values("quota_enqueued_total", quota="mail"), [4])
        self.assertEqual(scrape(self.b).values("quota_rejected_total", quota="mail"), [3])
        command = [str(BIN / "penstock"), "--endpoint", f"127.0.0.1:{self.b.grpc_port}", "access", "quotas"]
        shown = subprocess.check_output(command, env={"PENSTOCK_TOKEN": "mail"}, text=True, timeout=LIMIT)
        self.assertRegex(shown, r"mail +q\*, apart\* .* 0.001/s")
        self.limit(enqueue_rate=100)
        self.start(SMALL)
        until(lambda: "AddQuota" in str(self.call("ListAuditEntries", filter={"text": "enqueue_rate=100"})))

    def test_a_frame_of_two_teams_has_no_retry_delay(self) -> None:
        def send(*queues: str) -> Json:
            frame = {"producerId": b64("p" * 16), "frameNumber": 1, "tasks": [SMALL | {"queue": q} for q in queues]}
            return dict(self.b.grpc("EnqueueStream", frame, "root"))

        self.start(SMALL)
        self.assertIn("retryDelay", send("q", "q2"))
        self.assertEqual(set(send("billing", "q")), {"frameNumber", "errorCode", "errorMessage"})

    def test_an_import_keeps_its_order_without_a_retry_storm(self) -> None:
        self.limit(enqueue_rate=1_000)
        command = [str(BIN / "penstock"), "--endpoint", f"127.0.0.1:{self.b.grpc_port}", "--timeout", f"{LIMIT}s"]
        command += ["enqueue", "q", "t", "--key", "k", "--stdin-lines", "-o", "name"]
        lines = "".join(f"{number}\n" for number in range(5_000))
        output = subprocess.check_output(command, input=lines, env={"PENSTOCK_TOKEN": "mail"}, text=True)
        stored = [
            decode(self.get(task, includePayload=True)["spec"]["payload"]) for task in sorted(output.split())[::50]
        ]
        self.assertEqual(stored, list(range(0, 5_000, 50)))
        self.assertLess(int(self.quota()["partitions"][0].get("rejectedTotal", 0)), 10_000)

    def test_producers_do_not_starve_schedules(self) -> None:
        task = SMALL | {"queue": "q"}
        self.call("EnqueueMany", tasks=[task] * 3)
        for name in "ab":
            self.call("CreateSchedule", schedule={"name": name, "times": {"interval": "86400s"}, "task": task})
        self.call("RunScheduleNow", name="a")
        self.over("RunScheduleNow", name="b")

    def test_children_from_another_queue_are_paced_and_leave_a_bounded_debt(self) -> None:
        run = self.handler(queue="billing")
        for number in range(10):
            run.apply(f"child-{number}", call=SMALL | {"queue": "q"})
        self.assertIn("pauses", self.call("GetQueue", name="billing")["queue"])
        batch = [SMALL | {"queue": "q"}] * 2
        self.over("EnqueueMany", tasks=batch)
        self.b.advance(2_001)
        self.call("EnqueueMany", tasks=batch)

    def test_a_fan_out_runs_at_the_rate(self) -> None:
        flow = self.start(FAN_OUT)
        for children in (1, 2, 3):
            self.process("each", 1)
            self.assertEqual(self.count("enqueuedTotal"), 1 + children)
            self.b.advance(1_000)
        self.assertEqual(self.result(flow), [1, 2, 3])


class AccessFile(QuotaCase):
    def test_invalid_quotas_are_rejected_with_their_line(self) -> None:
        file = self.broker(dev=True).folder / "invalid.yaml"
        for quota, problem in {
            "name: b, queues: [q]": "requires name, queues, and",
            "name: b, queues: [q], bytes: 1": "unknown key 'bytes'",
            "name: b, queues: [q], stored_bytes: 0": "positive size",
            "name: b, queues: [q], enqueue_rate: nan": "tasks per second",
            "name: b, queues: ['a b'], enqueue_rate: 1": "invalid queue pattern",
            "name: a, queues: [q], enqueue_rate: 1": "duplicate quota name",
        }.items():
            file.write_text(f"quotas:\n- {{name: a, queues: [q], enqueue_rate: 5/s}}\n- {{{quota}}}\n")
            command = [str(BIN / "penstock-broker"), "--dev", "--check-config", "--access.file", str(file)]
            checked = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)
            self.assertNotEqual(checked.returncode, 0)
            self.assertRegex(checked.stderr, f"invalid.yaml:3.*{problem}")


if __name__ == "__main__":
    main()
