"""Celery's features on Penstock, and Penstock's features on Celery's tasks."""

import subprocess
from datetime import datetime, timedelta
from fractions import Fraction
from unittest import skipIf

from celery.exceptions import ImproperlyConfigured, TaskRevokedError
from kombu import Queue
from penstock.celery import BrokerError

import shop
from celery import VERSION, chord
from celery_case import SHORT_LEASE, CeleryCase
from harness.messages import decode
from harness.paths import BIN
from harness.tiers import main, slow
from harness.waiting import LIMIT, until


class Application(CeleryCase):
    def check_pool(self, *options, **config):
        self.serve(accept_content=["json", "pickle"], result_serializer="pickle", **config)
        worker = self.worker(*options, concurrency=2)
        expected = [
            ((shop.add.s(1, 2) | shop.add.s(4))(), 7),
            (chord(shop.add.s(n, n) for n in range(3))(shop.total.s()), 6),
            (shop.retry_once.delay(), "retried"),
            (shop.requeue_once.delay(), "redelivered"),
            (shop.add.apply_async((Fraction(1, 3), 1), serializer="pickle", compression="zlib"), Fraction(4, 3)),
            (shop.header.apply_async(["large"], headers={"large": "ü" * 9_000}), "ü" * 9_000),
        ]
        for result, value in expected:
            self.assertEqual(self.value(result), value)

        failed = shop.require.delay("tea")
        error = self.error_of(failed)
        self.assertEqual((error["type"], error["message"]), ("LookupError", "tea is out of stock"))
        self.assertIn("shop.py", error["detail"])
        [listed] = self.call("SearchTasks", filter={"tag": failed.id})["tasks"]
        self.assertEqual((listed["spec"]["type"], decode(listed["payloadPreview"])[0]), ("shop.require", ["tea"]))
        self.assertIn("runDuration", listed)
        self.allow("tea")
        self.call("RedriveDeadTasks", queue="celery")
        self.ends(listed["taskId"], "completed")
        self.assertEqual(decode(self.get(listed["taskId"], includePayload=True)["spec"]["payload"])[0], ["tea"])

        later = shop.add.apply_async((1, 1), countdown=86_400)
        self.assertEqual(self.state(self.task_of(later)), "scheduled")
        self.call("RetryTask", taskId=self.task_of(later))
        self.assertEqual(self.value(later), 2)

        worker.terminate()
        self.assertEqual(worker.wait(LIMIT), 0)
        self.assertEqual([self.count(state, "celery") for state in ("running", "available", "dead")], [0, 0, 0])

    def test_prefork(self):
        self.check_pool("prefork", "--max-tasks-per-child", "5")

    @slow
    def test_prefork_without_putlocks(self):
        self.check_pool("prefork", worker_pool_putlocks=False)

    @slow
    def test_threads(self):
        self.check_pool("threads")

    @slow
    def test_gevent(self):
        self.check_pool("gevent")

    @slow
    def test_solo(self):
        self.check_pool("solo")

    @slow
    def test_a_task_that_cannot_run_is_dead_with_the_reason(self):
        self.serve()
        self.worker()
        foreign = self.start({"queue": "celery", "type": "native"})
        self.assertEqual(self.ends(foreign, "dead")["attempts"][-1]["error"]["type"], "invalid message")
        self.assertIn("not registered", self.error_of(self.app.send_task("no such <task>"))["message"])

        marker = self.directory / "unpickled"

        class CreatesFile:
            def __reduce__(self):
                return open, (str(marker), "w")

        pickled = shop.record.apply_async([CreatesFile()], serializer="pickle")
        self.assertEqual(self.error_of(pickled)["type"], "ContentDisallowed")
        self.assertFalse(marker.exists())
        self.assertEqual(self.error_of(shop.hold.apply_async(["never"], time_limit=0.2))["type"], "TimeLimitExceeded")

    def test_options_map_to_the_task(self):
        self.serve()
        for config, priority, expected in [
            ({}, None, 9),
            ({}, 7, 2),
            ({"broker_transport_options": {"priority_order": "rabbitmq", "visibility_timeout": 1}}, 7, 7),
        ]:
            self.connect(f"{self.url()}/app{priority}", **config)
            task = self.get(self.task_of(shop.record.apply_async(["x"], priority=priority)))
            self.assertEqual((task["priority"], task["spec"]["queue"]), (expected, f"app{priority}.celery"))
        eta = datetime.now().replace(microsecond=0) + timedelta(days=2)
        for protocol in (1, 2):
            self.connect(self.url(), task_protocol=protocol)
            spec = self.get(self.task_of(shop.record.apply_async(["x"], eta=eta, queue="w@host")))["spec"]
            self.assertEqual([spec["type"], spec["queue"]], ["shop.record", "w:40host"])
            self.assertEqual(spec["runTime"], eta.isoformat() + "Z")

    @slow
    def test_the_cli_explains_how_to_find_a_task_by_its_celery_id(self):
        def cli(*arguments):
            command = [BIN / "penstock", *arguments, "--endpoint", f"127.0.0.1:{self.b.grpc_port}"]
            return subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)

        self.serve()
        result = shop.add.delay(1, 2)
        shop.add.delay(3, 4)
        error = cli("task", "get", result.id, "--timeout", f"{LIMIT}s").stderr
        self.assertIn("For a Celery ID, use: penstock ", error)
        advice = error.partition("use: penstock ")[2].splitlines()[0].replace("ID", result.id)
        self.assertEqual(cli(*advice.split(), "-o", "name").stdout.split(), [self.task_of(result)])

    def test_unsupported_options_are_reported(self):
        self.serve(
            broker_transport_options={"deadletter_queue": "lost", "visibility_timeout": 1},
            task_queues=[Queue("celery", message_ttl=5)],
        )
        with self.assertLogs("penstock.celery") as logs:
            shop.record.delay("x")
        self.assertRegex("\n".join(logs.output), "options: deadletter_queue;.*\n.*ignores x-message-ttl")
        self.connect(self.url(), broker_transport_options={"global_keyprefix": "shop"})
        self.assertRaisesRegex(ImproperlyConfigured, "global_keyprefix", shop.record.delay, "x")
        self.connect(self.url(), result_backend="rpc://", result_persistent=True)
        self.assertRaisesRegex(ImproperlyConfigured, "result_persistent", shop.record.delay, "x")

    def test_scheduled_tasks_may_share_an_id(self):
        self.serve()
        for _ in range(2):
            shop.record.apply_async(["x"], countdown=3_600, task_id="shared")
        self.assertEqual(self.count("scheduled", "celery"), 2)

    def test_exchanges_route_by_the_configured_queues(self):
        self.serve(with_exchanges=True)
        result = shop.record.apply_async(["x"], exchange="shop", routing_key="order.eu.new")
        self.assertEqual(self.get(self.task_of(result))["spec"]["queue"], "orders")
        with self.assertRaisesRegex(BrokerError, "no queue is bound"):
            shop.record.apply_async(["x"], exchange="shop", routing_key="orders")
        self.assertEqual(self.app.control.purge(), 1)

    @slow
    def test_beat(self):
        self.serve(beat_schedule={"tick": {"task": "shop.record", "schedule": 0.5, "args": ["tick"]}})
        self.worker("prefork", "--beat")
        until(lambda: len(self.runs()) >= 2)

    @slow
    def test_a_backlog_does_not_starve_another_tenant(self):
        self.serve(broker_transport_options={"group_header": "tenant"})
        for tenant in ["large"] * 200 + ["small"]:
            shop.record.apply_async([tenant], headers={"tenant": tenant})
        self.worker("solo")
        self.await_runs("small")
        self.assertLess(self.runs().index("small"), 100)

    def test_the_rest_of_a_chain_inherits_the_group(self):
        self.serve()
        first = shop.add.s(1, 1).set(headers={"penstock_group": "acme"})
        own = shop.add.s(1).set(headers={"penstock_group": "own"})
        last = (first | shop.add.s(1) | shop.add.s(1) | own).delay()
        self.worker("solo")
        self.assertEqual(self.value(last), 5)
        groups = [self.get(self.task_of(result))["spec"].get("group") for result in (last.parent, last)]
        self.assertEqual(groups, ["acme", "own"])

    @slow
    def test_due_countdowns_respect_the_prefetch_limit(self):
        self.serve()
        for _ in range(30):
            shop.hold.apply_async(["held"], countdown=0.01)
        until(lambda: self.count("available", "celery") == 30)
        worker = self.worker("gevent")
        until(lambda: worker.log().count("] received") >= 2)
        stats = self.app.control.inspect(limit=1, timeout=LIMIT).stats()["w1@test"]
        self.assertLessEqual(self.count("running", "celery"), 5)
        self.assertEqual(stats["prefetch_count"], 4)

    @slow
    def test_a_custom_strategy_completes_a_task_by_acknowledging_it(self):
        self.serve(**SHORT_LEASE)
        self.worker("solo")
        task = self.task_of(shop.acknowledge_only.delay())
        until(lambda: self.state(task) == "completed" or len(self.runs()) > 1)
        self.assertEqual(self.runs(), ["acknowledged"])

    @slow
    @skipIf(VERSION < (5, 5), "the gevent pool cannot terminate a task")
    def test_cancellation_in_a_full_gevent_pool(self):
        self.serve(**SHORT_LEASE)
        running, _ = shop.hold.delay("running"), shop.record.delay("next")
        self.worker("gevent")
        self.await_runs("running")
        self.call("CancelTask", taskId=self.task_of(running))
        self.ends(self.task_of(running), "cancelled")
        self.await_runs("next")

    @slow
    def test_pauses_throttles_and_cancellation(self):
        self.serve(**SHORT_LEASE)
        self.configure("celery")
        self.call("PauseQueue", name="celery", type="shop.record")
        self.call("CreateThrottle", throttle={"name": "one", "types": ["shop.hold"], "maxRunning": 1})
        self.worker(concurrency=3)
        paused, first, second = shop.record.delay("paused"), shop.hold.delay("first"), shop.hold.delay("second")
        self.await_runs("first")
        self.assertEqual(self.value(shop.add.delay(1, 1)), 2)
        self.assertEqual([self.state(self.task_of(result)) for result in (paused, second)], ["available"] * 2)
        self.call("CancelTask", taskId=self.task_of(first))
        self.ends(self.task_of(first), "cancelled")
        until(lambda: first.state == "REVOKED")
        self.call("ResumeQueue", name="celery", type="shop.record")
        self.await_runs("second", "paused")

    @slow
    def test_a_deleted_waiting_task_is_revoked(self):
        self.serve(**SHORT_LEASE)
        results = shop.add.delay(1, 1), shop.record.delay("x")
        self.call("DeleteTask", taskId=self.task_of(results[0]))
        self.await_bulk(self.start_bulk("BULK_ACTION_DELETE", queue="celery", type="shop.record"))
        self.worker("solo")
        for result in results:
            self.assertRaises(TaskRevokedError, self.value, result)
        cancelled = {"queue": "celery", "states": ["TASK_STATE_CANCELLED"]}
        until(lambda: "tasks" not in self.call("ListTasks", filter=cancelled))
        self.assertEqual(self.runs(), [])


if __name__ == "__main__":
    main()
