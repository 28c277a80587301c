"""Large messages, the limits of broadcasts, chord parts that an operator runs again, and expired tasks."""

import functools
import hashlib
from unittest import mock

from celery.exceptions import ChordError, TaskRevokedError
from google.protobuf.json_format import ParseDict
from kombu import Exchange, Queue
from penstock._proto.worker_service_pb2 import Delivery
from penstock.celery import BrokerError, BrokerUnavailable, _downloads, _files
from penstock.celery._envelope import WORKER_LABELS
from penstock.celery._http import Http
from penstock.celery._lease import Lease

import shop
from celery import chord, group
from celery_case import CeleryCase
from harness.tiers import main, slow
from harness.waiting import LIMIT, until
from messages_tasks import hold_with, measure, measure_after_retry, measure_if, reject

LARGE = "x" * 1_200_000
SMALL_LIMITS = [f"--limits.{name}=32KiB" for name in ("payload", "result", "checkpoint")] + ["--limits.message=128KiB"]
SEND_AGAIN = "send the whole chord again"


def access_with(*rights):
    return [
        {"who": ["admin"], "queues": ["*"], "rights": ["all"]},
        {"who": ["shop"], "queues": ["celery*"], "rights": ["work", "submit", *rights]},
    ]


class MessageCase(CeleryCase):
    def worker(self, pool="solo", *options, **config):
        return super().worker(pool, "--include", "messages_tasks", *options, **config)


class LargeMessages(MessageCase):
    def test_large_messages_run_within_any_limits(self):
        self.token = "admin"
        self.serve(
            *SMALL_LIMITS, "--limits.headers", "64B", "--limits.file", "2MiB", access=access_with("read-payloads")
        )
        self.connect(self.url("shop"))
        cancelled = measure.s(LARGE).set(countdown=3_600)
        broken = chord([cancelled], measure.s())()
        self.call("CancelTask", taskId=self.task_of(broken.parent[0], type=measure.name))
        in_order = [measure.delay(data, str(index)) for index, data in enumerate([LARGE, "x", "x" * 40_000, "x"])]
        self.worker()

        self.assertEqual([self.value(result) for result in in_order], [len(LARGE), 1, 40_000, 1])
        self.assertEqual(self.runs(), ["0", "1", "2", "3"])
        oversized = chord([shop.repeat.si("x", 1_100_000) for _ in range(2)], measure.s())()
        for result, expected in [
            (measure_after_retry.delay(LARGE), len(LARGE)),
            ((shop.repeat.s("x", 200_000) | measure.s())(), 200_000),
            (chord([shop.repeat.si("x", 20_000) for _ in range(10)], measure.s())(), 200_000),
            (shop.header.apply_async(["large"], headers={"large": "ü" * 90_000}), "ü" * 90_000),
        ]:
            self.assertEqual(self.value(result), expected)
        self.assertRaises(ChordError, self.value, self.app.AsyncResult(broken.id))

        dead = self.task_of(measure_if.delay(LARGE, "tea"))
        self.ends(dead, "dead")
        self.allow("tea")
        self.call("RetryTask", taskId=dead)
        self.assertEqual(self.ends(dead, "completed")["attempt"], 2)

        self.assertRaisesRegex(ChordError, "limits.file", self.value, self.app.AsyncResult(oversized.id))
        selection = {"queue": "celery", "states": ["TASK_STATE_DEAD"], "error": "limits.file"}
        [refusal] = until(lambda: self.call("ListTasks", filter=selection).get("tasks"))
        self.assertIn(oversized.id, self.get(refusal["taskId"])["attempts"][-1]["error"]["message"])

    @slow
    def test_every_pool_downloads(self):
        self.serve()
        for pool in ("prefork", "gevent", "threads"):
            worker = self.worker(pool, concurrency=2)
            results = [measure.delay("x" * size) for size in (20_000_000, *[len(LARGE)] * 5)]
            self.assertEqual(sum(map(self.value, results)), 26_000_000)
            worker.terminate()
            self.assertEqual(worker.wait(LIMIT), 0)

    def test_a_message_beyond_the_file_limit_is_refused(self):
        self.serve("--limits.file", "2MiB")
        for size in (3_000_000, 30_000_000):
            with self.assertRaisesRegex(BrokerError, rf"shop.record \({size // 1_000:,},\d+ bytes\).*limits.file"):
                shop.record.delay("x" * size)
        shop.record.delay("x")
        self.assertEqual(self.count("enqueuedTotal", "celery"), 1)

    @slow
    def test_a_message_within_the_limits_needs_no_file(self):
        self.serve("--limits.payload", "2MiB")
        shop.record.delay(LARGE)
        [delivery] = self.call("Lease", queues=["celery"])["deliveries"]
        self.assertNotIn("files", delivery["spec"])

    def test_a_worker_that_cannot_download_gets_no_file(self):
        self.serve()
        task = self.task_of(shop.record.delay(LARGE))
        self.assertNotIn("deliveries", self.call("Lease", queues=["celery"]))  # as earlier libraries lease
        self.assertEqual(self.state(task), "available")

    @slow
    def test_each_bound_queue_gets_the_message(self):
        exchange = Exchange("shop", "topic")
        self.serve(task_queues=[Queue(name, exchange, "order.#") for name in ("a", "b")])
        for _ in range(2):
            shop.record.apply_async([LARGE], exchange="shop", routing_key="order.new", task_id="shared")
        with self.app.connection_for_read() as connection:
            for queue in "aabb":
                message = connection.default_channel.basic_get(queue, no_ack=True)
                self.assertEqual(message.decode()[0], [LARGE])

    def test_a_lost_response_creates_no_duplicate(self):
        self.serve(broker_transport_options={"publish_timeout": 0})
        call, files = Http.call, []

        def lose_first_task(http, method, request, **options):
            response = call(http, method, request, **options)
            if method == "TaskService/Enqueue":
                files.extend(request.task.files)
                if len(files) == 1:
                    raise BrokerUnavailable("the response was lost")
            return response

        with mock.patch.object(Http, "call", lose_first_task):
            task = self.task_of(shop.record.delay(LARGE))
        self.assertEqual(self.count("enqueuedTotal", "celery"), 1)
        self.assertEqual(self.get(task, includePayload=True)["spec"]["files"][0]["fileId"], files[0].file_id)
        with self.app.connection_for_read() as connection, connection.transport.http() as http:
            [delivery] = self.call("Lease", queues=["celery"], labels=WORKER_LABELS)["deliveries"]
            read = functools.partial(_files.download, http, task, fencing_token=int(delivery["fencingToken"]))
            self.assertIn(LARGE.encode(), read(files[0], is_wanted=lambda: True))
            self.assertRaisesRegex(BrokerError, "does not exist", read, files[1], is_wanted=lambda: True)
            files[0].sha256 = hashlib.sha256().hexdigest()
            self.assertRaisesRegex(ValueError, "checksum", read, files[0], is_wanted=lambda: True)

    @slow
    def test_commands_apply_to_a_scheduled_file(self):
        self.serve()
        self.worker()
        revoked, deleted = (measure.apply_async([LARGE], countdown=3_600, argsrepr="hidden") for _ in range(2))
        entries = self.app.control.inspect(limit=1, timeout=LIMIT).scheduled()["w1@test"]
        self.assertCountEqual(
            [(entry["request"]["id"], entry["request"]["args"]) for entry in entries],
            [(revoked.id, "hidden"), (deleted.id, "hidden")],
        )
        revoked.revoke()
        self.call("DeleteTask", taskId=self.task_of(deleted))
        for result in (revoked, deleted):
            self.assertRaises(TaskRevokedError, self.value, result)
        until("the task is erased", lambda: "tasks" not in self.call("SearchTasks", filter={"uniqueKey": deleted.id}))

    @slow
    def test_downloads_wait_until_earlier_tasks_have_started(self):
        self.serve()
        for _ in range(2):
            measure.delay(LARGE)
        deliveries = self.call("Lease", queues=["celery"], maxTasks=2, labels=WORKER_LABELS)["deliveries"]
        first, second = (Lease(ParseDict(one, Delivery()), "worker", mock.Mock()) for one in deliveries)
        self.enterContext(mock.patch.object(_downloads, "_PREFETCHED_BYTES", len(LARGE)))
        downloads = _downloads.Downloads(self.app.connection_for_read().transport.settings, mock.Mock())
        self.addCleanup(downloads.close)
        until(lambda: downloads.is_ready(first, is_notice=False))
        self.assertIn(LARGE.encode(), downloads.take().body)
        first.request = mock.Mock()
        with mock.patch.object(downloads, "_waiting_bytes", wraps=downloads._waiting_bytes) as checks:
            until(lambda: downloads.is_ready(second, is_notice=False) or checks.call_count > 1)
        self.assertFalse(downloads.is_ready(second, is_notice=False))
        first.started_at = 1
        until(lambda: downloads.is_ready(second, is_notice=False))


class Broadcasts(MessageCase):
    @slow
    def test_an_oversized_broadcast_is_refused(self):
        self.serve(*SMALL_LIMITS, with_exchanges=True)
        for size in (70_000, 700_000):
            with self.assertRaisesRegex(BrokerError, "too large for the broadcast channel"):
                shop.record.apply_async(["x" * size], queue="everyone")

    @slow
    def test_oversized_events_are_shortened(self):
        self.serve(*SMALL_LIMITS)
        with self.app.connection_for_read() as connection:
            events = []
            receiver = self.app.events.Receiver(connection, handlers={"*": events.append})
            with receiver.consumer_context(wakeup=False) as (listener, _, _):
                with self.app.events.default_dispatcher() as dispatcher:
                    for text in ["x" * 2_000] * 100 + [LARGE, "last"]:
                        dispatcher.send("task-failed", uuid="id", exception=text)
                while not events or events[-1]["exception"] != "last":
                    listener.drain_events(timeout=LIMIT)
        self.assertEqual([len(event["exception"]) for event in events], [2_000] * 100 + [2_005, 4])

    @slow
    def test_an_oversized_reply_becomes_an_error(self):
        self.serve(*SMALL_LIMITS)
        self.worker("prefork")
        hold_with.delay(LARGE, "gate")
        self.await_runs("gate")
        inspect = self.app.control.inspect(limit=1, timeout=LIMIT)
        reply = until(lambda: inspect.active()["w1@test"])
        self.assertIn("too large", reply["error"])
        self.assertEqual(len(inspect.active(safe=True)["w1@test"]), 1)


class OperatorActions(MessageCase):
    def ended(self, celery_id, state):
        [task] = until(lambda: self.call("SearchTasks", filter={"uniqueKey": celery_id}).get("tasks"))
        return self.ends(task["taskId"], state)

    def assert_refused(self, task):
        error = self.ends(task, "dead")["attempts"][-1]["error"]
        self.assertEqual(error["type"], "CountedChordPart")
        self.assertIn(SEND_AGAIN, error["message"])

    def check_canvases(self, **config):
        self.serve(**config)
        self.worker()
        ok = shop.add.si(1, 1).clone
        parts = [shop.require.si("tea").set(task_id=f"part{index}") for index in range(4)]
        others = [shop.require.si("tea").set(task_id=f"other{index}") for index in range(4)]
        completed = shop.record.si("once").set(task_id="completed")
        chord([parts[0], completed], ok())()
        chord([parts[1] | ok() | ok(), ok()], ok())()
        chord([chord([parts[2], ok()], ok()), ok()], ok())()
        chord([chord([ok(), ok()], parts[3]), ok()], ok())()
        (others[0] | shop.record.si("chain"))()
        group(others[1], ok())()
        (others[2] | group(ok(), ok()) | shop.record.si("later chord"))()
        chord([ok(), ok()], others[3])()
        dead_parts, dead_others = ([self.ended(one.id, "dead") for one in some] for some in (parts, others))
        for task in dead_parts + dead_others:
            self.assertEqual(SEND_AGAIN in task["attempts"][-1]["error"]["message"], task in dead_parts, task)

        self.allow("tea")
        self.call("RedriveDeadTasks", queue="celery", type=shop.require.name)
        for task in dead_parts:
            self.assert_refused(task["taskId"])
        for task in dead_others:
            self.ends(task["taskId"], "completed")
        self.await_runs("chain", "later", "chord")
        self.assertEqual([self.app.AsyncResult(part.id).state for part in parts], ["FAILURE"] * 4)

        succeeded = self.ended(completed.id, "completed")
        for task in (*dead_parts[:2], succeeded):
            self.assert_refused(self.call("RerunTask", taskId=task["taskId"])["taskId"])
        self.ends(self.call("RerunTask", taskId=dead_others[1]["taskId"])["taskId"], "completed")
        self.assertEqual(self.runs().count("once"), 1)

    def test_only_the_parts_of_chords_are_not_run_again(self):
        self.check_canvases()

    @slow
    def test_pickled_parts_are_not_run_again(self):
        self.check_canvases(task_serializer="pickle", accept_content=["pickle", "json"], task_compression="zlib")

    @slow
    def test_a_part_that_celery_has_not_counted_can_be_redriven(self):
        self.serve(result_backend=self.start_redis())
        outdated = CeleryCase.worker(self, "solo")
        result = chord([measure.s("tea"), shop.add.s(1, 1)], shop.total.s())()
        part = self.task_of(result.parent[0])
        self.ends(part, "dead")
        self.ends(self.task_of(result.parent[1]), "completed")
        self.kill(outdated)
        self.worker()
        self.call("RetryTask", taskId=part)
        self.assertEqual(self.value(self.app.AsyncResult(result.id)), 5)

    @slow
    def test_a_rejected_part_is_refused_only_if_celery_has_counted_it(self):
        self.serve()
        self.worker()
        part = chord([reject.s(), shop.add.s(1, 1)], shop.total.s())().parent[0]
        message = self.error_of(part)["message"]
        self.assertEqual(SEND_AGAIN in message, part.state == "FAILURE", message)

    @slow
    def test_expired_tasks_are_not_dead(self):
        self.token = "admin"
        self.serve(access=access_with())
        for token, state in (("admin", "cancelled"), ("shop", "completed")):
            expired = [shop.record.apply_async(["x"], expires=-10, countdown=delay) for delay in (0, 3_600)]
            worker = self.worker(broker_url=self.url(token))
            for result in expired:
                self.assertRaises(TaskRevokedError, self.value, result)
                self.ends(self.task_of(result), state)
            self.kill(worker)
        self.assertEqual((self.runs(), self.count("enqueuedTotal", "celery")), ([], 4))
        self.assertNotIn("denied", str(self.call("ListAuditEntries")).lower())


if __name__ == "__main__":
    main()
