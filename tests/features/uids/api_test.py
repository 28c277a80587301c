#!/usr/bin/python3
"""The uids of outbox rows in place of task IDs."""

import uuid
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress

from harness.broker import Refused, path_of
from harness.messages import child, decode, word
from harness.tiers import main
from harness.waiting import until
from uid_case import DAY, ROOT, UidCase, new_uid

# The broker does not wait for the relay on behalf of the dashboard.
NO_GRACE = {"Penstock-Client": "dashboard"}


class Lookup(UidCase):
    def test_a_uid_works_wherever_a_task_id_does(self) -> None:
        self.on_disk()
        uid = new_uid()
        unrelayed = self.refused("not_found", self.b.web, "GetTask", {"taskId": uid}, headers=NO_GRACE)
        self.assertIn("penstock-relay", unrelayed)
        task = self.arrive(uid, delay="60s")
        self.crash()
        for form in (uid, uid.upper(), uid.replace("-", "")):
            self.assertEqual(self.get(form)["taskId"], task)
        self.assertEqual(self.call("ExplainTask", taskId=uid)["taskId"], task)
        self.call("UpdateTask", taskId=uid, spec={"priority": 1})
        self.call("RetryTask", taskId=uid)
        run = self.take("t")
        step = run.apply("s", call=child())
        for method in ("ListTasks", "SearchTasks"):
            children = self.call(method, filter={"queue": "q", "parent": uid})["tasks"]
            self.assertEqual([one["taskId"] for one in children], [step["taskId"]])
        for method in ("GetWorkflow", "ListTaskLogLines", "CreateResultLink", "CreateStreamLink"):
            self.call(method, taskId=uid)
        self.call("CreateFileLink", taskId=uid, name="out")
        self.signal(uid, "go")
        self.refused("aborted", self.call, "FinishCallback", taskId=uid, callbackId=1, outcome={"complete": {}})
        self.take("c").complete()
        run.complete(7)
        self.assertEqual(self.b.http("GET", f"/tasks/{uid}/result").body, b"7")
        self.assertIn(b"event: end", self.b.http("GET", f"/tasks/{uid}/stream").body)
        self.call("PreviewDeleteTask", taskId=uid)
        self.call("DeleteTask", taskId=uid)
        self.refused("not_found", self.call, "WaitTask", taskId=uid)

    def test_a_bulk_job_takes_any_number_of_uids_and_skips_unknown_ones(self) -> None:
        self.with_clock()
        uids = [new_uid() for _ in range(1001)]
        self.call("AdvanceCursor", queue="q", name="outbox", tasks=[child(queue="q")] * len(uids), uids=uids)
        spec = {"action": "BULK_ACTION_CANCEL", "filter": {"queue": "q"}}
        unknown = new_uid(age=2 * DAY)
        self.refused("not_found", self.call, "StartSelectedBulkJob", spec=spec, taskIds=[unknown])
        ids = [unknown, *uids[1:] * 10, unknown, uids[0]]
        self.await_bulk(self.call("StartSelectedBulkJob", spec=spec, taskIds=ids)["job"]["jobId"])
        self.assertEqual(self.count("available"), 0)

    def test_other_calls_give_the_relay_a_moment(self) -> None:
        self.with_clock()

        def link_precedes_its_row() -> bool:
            uid = new_uid()
            call = self.open("CreateFileLink", taskId=uid, name="out")
            self.peek(uid, "0.2s")
            self.arrive(uid)
            with suppress(Refused):
                return "url" in next(call)
            return False

        until(link_precedes_its_row)

    def test_a_duplicate_names_the_holder_and_another_queue_cannot_take_a_uid(self) -> None:
        self.with_clock()
        holder, uid = self.start({"type": "t", "uniqueKey": {"key": "k"}}), new_uid()
        self.arrive(uid, uniqueKey={"key": "k"})
        self.arrive(uid, queue="other")
        self.assertEqual(self.get(uid)["taskId"], holder)

    def test_requests_are_validated(self) -> None:
        self.with_clock()
        uid = new_uid()
        self.arrive("order-42")
        for method, request in [
            ("GetTask", {"taskId": "order-42"}),
            ("GetTask", {"taskId": uid, "queue": "q", "uniqueKey": "k"}),
            ("WaitTask", {"taskId": uid, "timeout": "7200s"}),
            ("CancelTask", {"taskId": uid, "reason": "x" * 2000}),
            ("AdvanceCursor", {"queue": "q", "name": "s", "tasks": [child()], "uids": [uid, uid]}),
            ("RejectRows", {}),
            ("RejectRows", {"rows": [{"uid": uid}]}),
        ]:
            with self.subTest(method=method):
                self.refused("invalid_argument", self.call, method, **request)

    def test_a_record_lasts_as_long_as_its_task_and_at_least_a_day(self) -> None:
        self.with_clock()
        self.configure("q", resultRetention="60s")
        brief, waiting, rejected, cancelled, forgotten = (str(uuid.uuid4()) for _ in range(5))
        self.arrive(brief)
        self.take("t").complete()
        self.arrive(waiting)
        for uid in (cancelled, forgotten):
            self.call("CancelTask", taskId=uid)
        self.reject(rejected)
        self.b.advance(DAY - 600)
        until(lambda: self.wait_once(brief, timeout="0s") == {0: 5})
        self.b.advance(28 * DAY)
        until(lambda: not self.wait_once(brief, timeout="0s"))
        self.assertEqual(self.state(waiting), "available")
        self.assertEqual(self.wait_once(rejected), {0: 9})
        self.assertEqual(self.state(self.arrive(cancelled)), "cancelled")
        self.b.advance(2 * DAY)
        until(lambda: not self.wait_once(rejected, timeout="0s"))
        self.assertEqual(self.state(self.arrive(forgotten)), "available")

    def test_an_old_uuid_v7_without_a_record_is_not_found_at_once(self) -> None:
        self.with_clock()
        uid = new_uid(age=DAY + 3600)
        for method in ("WaitTask", "WatchTask", "StreamOutput", "CancelTask"):
            self.assertIn("24 hours", self.refused("not_found", self.call, method, taskId=uid))
        self.arrive(uid)
        self.assertEqual(self.peek(uid), "available")


class Waiting(UidCase):
    def test_waits_and_streams_continue_with_the_task(self) -> None:
        self.with_clock()
        uid = new_uid()
        wait, output = self.open("WaitTask", taskId=uid), self.open("StreamOutput", taskId=uid)
        many, watch = self.open("WaitTasks", taskIds=[uid]), self.watch(uid)
        self.assertEqual(self.peek(uid, "0.05s"), "scheduled")
        for path in ("result", "files/out", "files/in?input=true"):
            self.assertEqual(self.b.http("GET", f"/tasks/{uid}/{path}").status, 202)
        self.assertEqual(list(self.open("StreamOutput", taskId=uid, storedOnly=True)), [{"taskId": uid}])
        task = self.arrive(uid)
        self.assertEqual(next(output)["taskId"], task)
        self.take("t").complete(7)
        for response in (next(wait), next(many)["entries"][0], list(watch)[-1], list(output)[-1]):
            self.assertEqual((response["task"]["taskId"], decode(response["task"]["result"])), (task, 7))

    def test_the_timeout_includes_the_wait_for_the_row(self) -> None:
        self.with_clock()
        uid = new_uid()
        wait = self.open("WaitTask", taskId=uid, timeout="0.5s")
        self.peek(uid, "0.05s")
        self.arrive(uid)
        self.assertNotIn("finished", next(wait))

    def test_a_rejection_ends_waits_until_the_row_is_corrected(self) -> None:
        self.on_disk()
        uid = new_uid()
        streams = [self.open("WaitTask", taskId=uid), self.open("StreamOutput", taskId=uid), self.watch(uid)]
        self.reject(uid)
        for stream in streams:
            self.assertIn("too large", self.refused("failed_precondition", next, stream))
        self.crash()
        self.assertIn("too large", self.refused("not_found", self.get, uid))
        self.assertEqual(self.b.http("GET", f"/tasks/{uid}/result").status, 409)
        request, headers = f'{{"taskId": "{uid}"}}', {"Content-Type": "application/json"}
        self.assertIn(b"google.rpc.ErrorInfo", self.b.http("POST", path_of("WaitTask"), request, headers).body)
        self.arrive(uid)
        self.reject(uid)
        self.assertEqual(self.peek(uid), "available")

    def test_a_stopping_broker_ends_waits(self) -> None:
        self.on_disk()
        with self.b.web_stream("WatchTask", {"taskId": new_uid()}) as watch:
            next(watch)
            self.b.stop()
            self.b.start()
            self.refused("unavailable", next, watch)

    def test_waits_count_towards_the_limit_until_their_callers_leave(self) -> None:
        self.with_clock("--limits.watchers", "1")
        watches = [self.watch(new_uid()) for _ in range(2)]
        with ThreadPoolExecutor() as pool:
            first = next(as_completed([pool.submit(next, watch) for watch in watches]))
            for watch in watches:
                watch.close()
        self.refused("resource_exhausted", first.result)

        def has_room() -> bool:
            with suppress(Refused):
                return self.peek(new_uid(), "0.05s") == "scheduled"
            return False

        until(has_room)


class Cancelling(UidCase):
    def test_an_early_cancellation_is_durable_and_the_task_never_starts(self) -> None:
        self.on_disk()
        uid = new_uid()
        cancelled = self.call("CancelTask", taskId=uid, reason="refunded")
        self.assertEqual(cancelled, {"state": "TASK_STATE_CANCELLED", "taskId": uid})
        self.crash()
        watch, output = self.watch(uid), self.open("StreamOutput", taskId=uid)
        self.session("t").say({"credit": 1})
        task = self.arrive(uid)
        for stream in (watch, output):
            self.assertEqual(word(list(stream)[-1]["task"]["state"]), "cancelled")
        stored = self.get(uid)
        self.assertEqual((stored["taskId"], word(stored["state"])), (task, "cancelled"))
        self.assertEqual((stored["cancelReason"], stored.get("attempts")), ("refunded", None))

    def test_a_cancelled_row_leaves_the_holder_of_its_unique_key_alone(self) -> None:
        self.on_disk()
        holder = self.start({"type": "t", "payloadText": "1", "uniqueKey": {"key": "k"}})
        for fields in (
            {"uniqueKey": {"key": "k"}},
            {"uniqueKey": {"key": "k", "conflict": "UNIQUE_CONFLICT_REPLACE"}},
            {"uniqueKey": {"key": "k"}, "signal": {"name": "go"}},
            {"cache": {"ttl": "60s"}},
        ):
            uid = new_uid()
            self.call("CancelTask", taskId=uid)
            self.assertNotEqual(self.arrive(uid, payloadText="2", **fields), holder)
            self.assertEqual(self.state(uid), "cancelled")
        run = self.take("t")
        self.assertEqual((run.id, run.input, run.delivery.get("hasSteps")), (holder, 1, None))

    def test_a_cancellation_applies_only_to_its_type_and_also_to_a_rejected_row(self) -> None:
        self.with_clock()
        other, rejected = new_uid(), new_uid()
        self.call("CancelTask", taskId=other, type="another")
        self.assertEqual(self.peek(other), "scheduled")
        self.assertEqual(self.state(self.arrive(other)), "available")
        self.reject(rejected)
        self.call("CancelTask", taskId=rejected, type="t")
        self.assertEqual(self.state(self.arrive(rejected)), "cancelled")


class Permissions(UidCase):
    def setUp(self) -> None:
        teams = [{"who": [team], "queues": [f"{team}*"], "rights": ["all"]} for team in "qr"]
        self.on_disk(access=[ROOT, *teams, {"who": ["reader"], "queues": ["*"], "rights": ["read"]}])

    def test_a_wait_continues_under_the_permissions_of_the_queue(self) -> None:
        self.token, uid = "r", new_uid()
        streams = [self.open("WaitTask", taskId=uid), self.watch(uid)]
        self.token = "q"
        self.arrive(uid)
        for stream in streams:
            self.refused("permission_denied", next, stream)
        self.token = "r"
        self.refused("permission_denied", self.call, "CancelTask", taskId=uid)

    def test_a_caller_without_the_permission_cannot_wait_or_cancel(self) -> None:
        for method in ("WaitTask", "CancelTask"):
            self.refused("unauthenticated", self.b.web, method, {"taskId": new_uid()})
            self.refused("permission_denied", self.b.web, method, {"taskId": new_uid()}, "reader")

    def test_an_early_cancellation_applies_only_to_the_queues_of_its_caller(self) -> None:
        self.token, uid = "r", new_uid()
        self.call("CancelTask", taskId=uid)
        (entry,) = (one for one in self.call("ListAuditEntries")["entries"] if "CancelTask" in one["method"])
        self.assertEqual(entry["who"], "r")
        for self.token in ("r", "root", "q"):
            self.assertEqual(self.peek(uid, "0.05s"), "scheduled")
        self.assertEqual(self.state(self.arrive(uid)), "available")

    def test_only_readers_of_a_valid_queue_see_the_reason(self) -> None:
        self.token, uid, invalid = "q", new_uid(), new_uid()
        self.reject(uid, reason="secret")
        self.reject(invalid, queue="not a name", reason="secret")
        self.assertIn("secret", self.refused("failed_precondition", self.peek, uid))
        self.token = "r"
        self.assertNotIn("secret", self.refused("failed_precondition", self.peek, uid))
        self.assertNotIn("secret", self.refused("not_found", self.get, uid))
        self.assertIn("secret", self.refused("failed_precondition", self.peek, invalid))


if __name__ == "__main__":
    main()
