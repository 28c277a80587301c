"""Failed messages and crashed consumers, where the rules of SQS meet the native ones."""

from harness.broker import b64
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until
from programs import run
from sqs_case import SharedSqsCase, bodies, name_of, unique_name

DAY = 86_400


class Retention(SharedSqsCase):
    def advance(self, seconds):
        self.b.advance(seconds)
        self.create()  # The janitor runs before this write is answered.

    def dead_count(self, url):
        return int(self.b.web("GetQueue", {"name": name_of(url)})["queue"]["stats"].get("dead", 0))

    def test_a_rejected_message_follows_the_redrive_policy(self):
        for fifo in (False, True):
            failed = self.create(fifo=fifo)
            url = self.create_with_redrive(failed, 5)
            sent = self.send(url, **({"MessageGroupId": "g", "MessageDeduplicationId": "d"} if fifo else {}))
            self.fail_natively(url)
            self.advance(2 * DAY)
            self.assertEqual([message["MessageId"] for message in self.receive(failed)], [sent["MessageId"]])

    def test_a_task_that_can_never_fit_a_throttle_follows_the_redrive_policy(self):
        for options in {}, {"key": "k"}, {"delay": "1s", "group": "g"}:
            failed = self.create()
            queue = name_of(self.create_with_redrive(failed, 5))
            for body, amount in ("large", 2), ("small", 1):
                self.b.enqueue(queue, payload=b64(body), namedCosts={"u": amount}, **options)
            # An existing throttle would reject the large task at the enqueue.
            self.b.web("CreateThrottle", {"throttle": {"name": queue, "queues": [queue], "unit": "u", "maxRunning": 1}})
            self.advance(1)
            self.assertIn("deliveries", self.b.web("Lease", {"queues": [queue], "wait": "10s"}))
            self.assertEqual([message["Body"] for message in self.receive(failed)], ["large"])

    def test_a_quarantined_task_follows_the_redrive_policy(self):
        failed = self.create()
        queue = name_of(self.create_with_redrive(failed, 50))
        self.b.web("UpdateQueue", {"queue": {"name": queue, "settings": {"maxCrashes": 1}}})
        self.b.enqueue(queue, payload=b64("poison"))

        def worker_is_lost():
            self.advance(60)
            return self.counts(queue)[1] == 0

        while self.counts(queue) != (0, 0, 0):
            with self.b.worker(queue, name=unique_name()) as work:
                work.say({"credit": 1})
                next(frame for frame in work if "deliveries" in frame)
            until(worker_is_lost)
        self.assertEqual(bodies(self.receive(failed)), ["poison"])

    def test_a_dead_message_lasts_for_its_retention_period(self):
        rejected, timed_out, failed = (self.create(MessageRetentionPeriod=14 * DAY) for _ in range(3))
        raised, blocked = self.create(), self.create_with_redrive(failed)
        self.b.web("DrainQueue", {"name": name_of(failed)})
        for url in (rejected, raised, blocked):
            self.send(url)
            self.fail_natively(url)
        self.send(timed_out)
        self.fail_natively(timed_out, retryAfter=f"{20 * DAY}s")
        self.sqs.set_queue_attributes(QueueUrl=raised, Attributes={"MessageRetentionPeriod": str(14 * DAY)})
        urls = (rejected, raised, blocked, timed_out)
        self.advance(13 * DAY)
        self.assertEqual([self.dead_count(url) for url in urls], [1, 1, 1, 1])
        self.advance(2 * DAY)
        until(lambda: not any(map(self.dead_count, urls)))

    def test_an_expired_message_is_deleted_after_a_day(self):
        url = self.create()
        self.send(url)
        self.advance(4 * DAY + 1)
        until(lambda: self.dead_count(url) == 1)
        self.advance(DAY + 1)
        until(lambda: self.dead_count(url) == 0)

    def test_looking_at_a_dead_letter_never_ends_it(self):
        for attempts in (1, 2):
            failed = self.create()
            url = self.create_with_redrive(failed)
            self.b.enqueue(name_of(url), retryPolicy={"maxAttempts": attempts})
            for queue in [url] * attempts + [failed] * 3:
                self.change_visibility(queue, *self.receive(queue, VisibilityTimeout=600), 0)
            for _ in range(3):
                self.lease(failed)
                self.advance(601)
                self.assertEqual(self.counts(failed), (1, 0, 0))

    def test_without_a_redrive_policy_only_a_single_attempt_is_a_limit(self):
        url = self.create(VisibilityTimeout=600)
        for attempts in (1, 2):
            self.b.enqueue(name_of(url), payload=b64(str(attempts)), retryPolicy={"maxAttempts": attempts})
        for expected in (["1", "2"], ["2"], ["2"]):
            self.assertEqual(bodies(self.receive(url)), expected)
            self.advance(601)

    def test_nothing_expires_on_arrival_in_a_dead_letter_queue(self):
        failed = self.create(MessageRetentionPeriod=4 * DAY)
        url = self.create_with_redrive(failed, MessageRetentionPeriod=14 * DAY)
        self.b.enqueue(name_of(url), payload=b64("delayed"), delay=f"{7 * DAY}s")
        self.send(url, "old")
        self.advance(5 * DAY)
        self.send(url, "recent")
        self.advance(2 * DAY)
        self.await_messages(url, 3, VisibilityTimeout=600)
        self.advance(601)
        self.assertEqual(self.counts(failed), (3, 0, 0))
        self.advance(3 * DAY)
        self.assertCountEqual(bodies(self.receive(failed)), ["delayed", "old"])


class CrashedConsumer(SharedSqsCase):
    def setUp(self):
        self.url = self.create_with_redrive(
            self.create(fifo=True), ContentBasedDeduplication=True, VisibilityTimeout=43_200
        )
        self.first, _ = (self.send(self.url, body, MessageGroupId="g") for body in "ab")
        self.task_id = self.first["MessageId"]

    def cli(self, *words):
        return run(BIN / "penstock", *words, env={"PENSTOCK_ENDPOINT": f"127.0.0.1:{self.b.grpc_port}"})

    def test_a_second_cancellation_frees_the_group(self):
        self.await_messages(self.url)
        self.assertRegex(self.cli("explain", self.task_id), "for another 1[12]h.*retry --force")
        self.cli("task", "cancel", self.task_id, "--reason", "crashed")
        self.assertEqual(self.receive(self.url), [])
        self.assertIn("cancellation was requested", self.cli("explain", self.task_id))
        self.refused("failed_precondition", self.b.web, "RetryTask", {"taskId": self.task_id, "force": True})
        self.assertIn("cancelled", self.cli("task", "cancel", self.task_id))
        self.assertEqual(self.task(self.first)["cancelReason"], "crashed")
        self.assertEqual(bodies(self.receive(self.url)), ["b"])

    def test_a_forced_retry_keeps_the_order_and_the_last_receive(self):
        (old,) = self.await_messages(self.url)
        self.refused("failed_precondition", self.b.web, "RetryTask", {"taskId": self.task_id})
        self.cli("task", "retry", "--force", self.task_id)
        self.assertEqual(bodies(self.receive(self.url)), ["a", "b"])
        self.rejected("InvalidParameterValue", self.delete, self.url, old)

    def test_a_pull_worker_is_fenced(self):
        for commands in ([["retry", "--force"]], [["cancel"], ["cancel"]]):
            outcome = self.lease(self.url) | {"completed": {}}
            for command in commands:
                self.cli("task", *command, self.task_id)
            (refusal,) = self.b.web("Finish", {"queue": name_of(self.url), "outcomes": [outcome]})["refusals"]
            self.assertEqual(refusal["reason"], "REASON_STALE_LEASE")
        self.assertEqual(bodies(self.receive(self.url)), ["b"])

    def test_a_streaming_worker_keeps_its_lease(self):
        request = {"taskId": self.b.enqueue(name_of(self.url))}
        with self.b.worker(name_of(self.url)) as work:
            work.say({"credit": 1})
            next(frame for frame in work if "deliveries" in frame)
            self.refused("failed_precondition", self.b.web, "RetryTask", request | {"force": True})
            for _ in range(2):
                self.assertEqual(self.b.web("CancelTask", request)["state"], "TASK_STATE_RUNNING")

    def test_a_forced_deletion_of_the_queue_ends_the_lease(self):
        self.await_messages(self.url)
        self.cli("queue", "delete", name_of(self.url), "--force", "--yes")
        self.refused("not_found", self.task, self.first)


class LateDelete(SharedSqsCase):
    def time_out(self, url):
        (message,) = self.receive(url, VisibilityTimeout=600)
        self.b.advance(602)
        until(lambda: self.counts(url)[1] == 0)
        return message

    def test_only_the_latest_receipt_deletes_a_dead_letter(self):
        failed = self.create()
        url = self.create_with_redrive(failed, 2)
        self.send(url)
        older, latest = self.time_out(url), self.time_out(url)
        self.delete(url, older)
        self.rejected("InvalidParameterValue", self.change_visibility, url, latest, 60)
        self.assertEqual(self.counts(failed), (1, 0, 0))
        for _ in range(2):
            self.delete(url, latest)
        self.assertEqual(self.counts(failed), (0, 0, 0))
        self.assertEqual(self.task(latest)["state"], "TASK_STATE_COMPLETED")

    def test_another_receive_ends_the_receipt(self):
        failed = self.create()
        url = self.create_with_redrive(failed)
        self.send(url)
        late = self.time_out(url)
        (other,) = self.receive(failed, VisibilityTimeout=600)
        self.delete(url, late)
        self.change_visibility(failed, other, 0)
        self.delete(url, late)
        self.assertEqual(self.counts(failed), (1, 0, 0))

    def test_a_message_that_could_not_move_is_deleted_too(self):
        failed = self.create()
        url = self.create_with_redrive(failed)
        self.b.web("DrainQueue", {"name": name_of(failed)})
        self.send(url)
        late = self.time_out(url)
        self.assertEqual(self.task(late)["state"], "TASK_STATE_DEAD")
        self.delete(url, late)
        self.assertEqual(self.task(late)["state"], "TASK_STATE_COMPLETED")

    def test_a_fifo_queue_reports_the_expired_receipt(self):
        failed = self.create(fifo=True)
        url = self.create_with_redrive(failed)
        self.send(url, MessageGroupId="g", MessageDeduplicationId="d")
        self.rejected("InvalidParameterValue", self.delete, url, self.time_out(url))
        self.assertEqual(self.counts(failed), (1, 0, 0))

    def test_the_receipt_outlasts_a_forced_retry(self):
        url = self.create(VisibilityTimeout=600)
        self.send(url)
        (message,) = self.receive(url)
        self.b.web("RetryTask", {"taskId": message["MessageId"], "force": True})
        self.delete(url, message)
        self.assertEqual(self.counts(url), (0, 0, 0))


if __name__ == "__main__":
    main()
