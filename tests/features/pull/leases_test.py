#!/usr/bin/python3
"""Lease, Extend and Finish."""

from harness.broker import SharedBroker, b64
from harness.messages import completed, lease_of
from harness.tiers import main
from pull_case import FINISHED, INVALID, STALE, PullCase, ids, refusals


class Leases(SharedBroker, PullCase):
    def test_a_task_runs_over_either_transport(self) -> None:
        for call in (self.b.web, self.b.grpc):
            task = self.add(payloadText="in")
            [delivery] = call("Lease", self.request(maxTasks=5))["deliveries"]
            self.assertEqual((delivery["taskId"], delivery["spec"]["payload"]), (task, b64("in")))
            self.assertEqual(call("Lease", self.request()), {})
            receipt = lease_of(delivery)
            [lease] = call("Extend", {"queue": self.queue, "leases": [receipt | {"duration": "900s"}]})["leases"]
            self.assertGreater(lease["leaseExpireTime"], delivery["leaseExpireTime"])
            logs = [receipt | {"lines": [{"text": "hello"}]}]
            request = {"queue": self.queue, "outcomes": [receipt | completed(7)], "logReports": logs}
            self.assertEqual(call("Finish", request), {})
            self.assertEqual(self.result(task), 7)
            self.assertEqual(self.call("ListTaskLogLines", taskId=task)["lines"][0]["text"], "hello")
            self.assertEqual(self.finish(delivery), FINISHED)

    def test_each_lease_has_its_own_deadline_and_an_old_receipt_is_fenced(self) -> None:
        self.add()
        self.add()
        kept, lost = self.lease(maxTasks=2)
        self.extend(kept, duration="1500s")
        self.extend(lost, checkpoint=b64("half"))
        self.b.advance(601)
        again = self.one(maxTasks=2)
        self.assertEqual((again["taskId"], again["attempt"], again["checkpoint"]), (lost["taskId"], 2, b64("half")))
        self.assertEqual(refusals(self.extend(lost)), STALE)
        self.assertEqual(self.finish(lost), STALE)
        self.assertEqual(self.finish(kept) + self.finish(again), [])

    def test_expiry_uses_attempts_and_the_run_timeout_caps_extensions(self) -> None:
        task = self.add(runTimeout="1000s", retryPolicy={"maxAttempts": 2})
        self.one()
        self.b.advance(601)
        self.extend(self.one(), duration="40000s")
        self.b.advance(1001)
        errors = [attempt["error"]["type"] for attempt in self.ends(task, "dead")["attempts"]]
        self.assertEqual(errors, ["lease expired", "timeout"])

    def test_a_long_poll_gets_new_delayed_and_returning_tasks(self) -> None:
        """As in https://github.com/softwaremill/elasticmq/issues/81."""
        poll = self.poll()
        self.add()
        [first] = self.received(poll)
        poll = self.poll()
        self.extend(first, duration="1s")
        self.b.advance(1)
        self.assertEqual(self.finish(*self.received(poll)), [])
        poll = self.poll()
        delayed = self.add(delay="100s")
        self.b.advance(100)
        self.assertEqual(ids(self.received(poll)), [delayed])
        self.assertEqual(self.lease(wait="0.01s"), [])

    def test_an_abandoned_poll_takes_nothing(self) -> None:
        """As in https://github.com/aws/aws-sdk-js/issues/2350."""
        self.poll().close()
        self.await_polls(0)
        with self.b.grpc_stream("Lease", self.request(wait="3000s")):
            self.await_polls(1)
        self.await_polls(0)
        self.add()
        self.assertEqual(self.one()["attempt"], 1)

    def test_a_retry_replaces_its_waiting_poll_or_gets_the_same_leases(self) -> None:
        poll = self.poll(requestId="r")
        self.assertEqual(self.lease(requestId="r") + self.received(poll), [])
        self.add(payloadText="in")
        other = self.add()
        first, retry = self.one(requestId="r"), self.one(requestId="r")
        varying = {"leaseExpireTime": None, "runTimeout": None}
        self.assertEqual(first | varying, retry | varying)
        self.b.advance(301)
        self.assertEqual(ids(self.lease(requestId="r")), [other])

    def test_extend_reports_a_cancellation(self) -> None:
        task, delivery = self.add(), self.one()
        self.assertNotIn("cancelRequested", self.extend(delivery, percent=40)["leases"][0])
        self.assertEqual(self.get(task)["progress"]["percent"], 40)
        self.call("CancelTask", taskId=task)
        self.assertTrue(self.extend(delivery)["leases"][0]["cancelRequested"])
        self.assertEqual(self.finish(delivery, cancelled={}), [])
        self.ends(task, "cancelled")

    def test_invalid_requests_name_their_field(self) -> None:
        for field, value in [
            ("queues", []),
            ("queues", ["a", "a"]),
            ("types", ["a b"]),
            ("max_tasks", 1001),
            ("wait", "3601s"),
            ("duration", "0s"),
            ("request_id", "x" * 65),
        ]:
            self.assertIn(field, self.refused("invalid_argument", self.b.grpc, "Lease", self.request(**{field: value})))
        self.add()
        delivery = self.one()
        self.assertIn("leases[0].percent", self.refused("invalid_argument", self.extend, delivery, percent=101))
        self.assertIn("outcomes", self.refused("invalid_argument", self.call, "Finish", queue=self.queue))
        self.assertEqual(self.finish(delivery, snoozed={"delay": "99999999s"}), INVALID)
        self.assertEqual(self.count("failedTotal", self.queue), 1)


if __name__ == "__main__":
    main()
