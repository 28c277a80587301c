"""Remote control, events, Flower, and the other users of broadcast channels."""

import contextlib
import gc
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from unittest import mock, skipIf

from celery.exceptions import ChordError, TaskRevokedError
from kombu.exceptions import EncodeError
from penstock.celery import BrokerError

import shop
from celery import VERSION, chord, group
from celery_case import SHORT_LEASE, CeleryCase
from harness.tiers import main, slow
from harness.waiting import LIMIT, until


class Control(CeleryCase):
    def command(self, name, *arguments, **options):
        return getattr(self.app.control, name)(*arguments, reply=True, limit=1, timeout=LIMIT, **options)

    def assert_no_leaked_queue(self):
        self.assertEqual([queue["name"] for queue in self.call("ListQueues")["queues"]], ["celery"])

    @skipIf(VERSION < (5, 6), "older versions neither fail nor revoke the members of the body")
    def test_a_failed_chord_does_not_warn_about_its_unsent_body(self):
        self.serve()
        worker = self.worker("solo")
        result = chord([shop.add.si(1, 1), shop.require.si("tea")], group(shop.add.si(1, 2), shop.add.si(2, 2)))()
        inspect = self.app.control.inspect(limit=1, timeout=LIMIT)
        # A solo worker answers only after the task that has sent the revocation.
        until(lambda: set(inspect.revoked()["w1@test"]) == {member.id for member in result.results})
        self.assertNotIn("revocation is not stored", worker.log())

    def check_inspect_and_revoke(self, pool):
        self.serve()
        self.worker(pool)
        running, waiting = shop.hold.delay("running"), shop.record.delay("waiting")
        later = shop.record.apply_async(["later"], countdown=3_600)
        inspect = self.app.control.inspect(limit=1, timeout=LIMIT)
        until(lambda: [task["id"] for task in inspect.active()["w1@test"]] == [running.id])
        [entry] = inspect.scheduled()["w1@test"]
        self.assertEqual((entry["request"]["id"], entry["request"]["args"]), (later.id, ["later"]))
        found = inspect.query_task(later.id, "unknown")["w1@test"]
        self.assertEqual(found, {later.id: ["scheduled", entry["request"]]})
        self.await_runs("running")
        self.command("revoke", [later.id])
        until(lambda: "revoked" in self.get(self.task_of(later))["spec"]["tags"])
        self.command("revoke", waiting.id)
        self.command("revoke", running.id, terminate=True)
        for result in (running, waiting, later):
            self.ends(self.task_of(result), "cancelled")
        self.assertEqual(self.runs(), ["running"])
        self.assert_no_leaked_queue()

    def test_inspect_and_revoke(self):
        self.check_inspect_and_revoke("prefork")

    @slow
    @skipIf(VERSION < (5, 5), "the gevent pool cannot terminate a task")
    def test_inspect_and_revoke_with_gevent(self):
        self.check_inspect_and_revoke("gevent")

    @slow
    def test_a_revocation_needs_no_worker(self):
        self.serve()
        results = [shop.record.delay("now"), shop.record.apply_async(["later"], countdown=86_400, queue="other")]
        results[0].revoke()
        self.celery("control", "revoke", results[1].id).wait(LIMIT)
        self.crash()
        self.worker("solo", "-Q", "celery,other")
        for result in results:
            self.ends(self.task_of(result), "cancelled")
            self.assertRaises(TaskRevokedError, self.value, result)
        self.assertEqual(self.runs(), [])

    @slow
    def test_revoking_a_prefetched_task_and_a_future_retry(self):
        self.serve(imports=["keep_prefetched"])
        running, prefetched = shop.hold_then_retry.delay("running"), shop.record.delay("prefetched")
        self.await_log(self.worker("threads"), f"{prefetched.id}] received")
        self.await_runs("running")
        self.command("revoke", [running.id, prefetched.id])
        self.ends(self.task_of(prefetched), "cancelled")
        self.allow("running")
        until(lambda: self.count("cancelledTotal", "celery") == 2)
        self.assertEqual(self.runs(), ["running"])

    def test_revoking_the_task_of_an_unreachable_worker_warns(self):
        self.serve()
        result = shop.record.delay("x")
        self.take(shop.record.name, "celery")
        with self.assertLogs("penstock.celery") as logs:
            result.revoke()
        self.assertRegex(logs.output[0], f"not stored.*a worker has already taken the task {result.id}")

    def test_a_revocation_reaches_every_task_with_the_id(self):
        self.serve()
        for _ in range(4):
            result = shop.record.apply_async(["x"], countdown=86_400, task_id="order-1")
        result.revoke()
        tasks = self.call("ListTasks", filter={"queue": "celery"})["tasks"]
        self.assertEqual([task["spec"]["tags"] for task in tasks], [["order-1", "revoked"]] * 4)

    def test_a_revocation_is_stored_with_any_serializer(self):
        self.serve(task_serializer="pickle")
        result = shop.record.apply_async(["x"], countdown=86_400)
        result.revoke()
        self.assertIn("revoked", self.get(self.task_of(result))["spec"]["tags"])

    def test_a_revocation_spares_other_applications(self):
        self.serve()
        for path in ("/other", ""):
            self.connect(self.url() + path)
            result = shop.record.apply_async(["x"], countdown=86_400, task_id="order-1")
        result.revoke()
        self.assertEqual([self.count("scheduled", queue) for queue in ("other.celery", "celery")], [1, 0])

    def test_a_revocation_that_cannot_be_stored_warns(self):
        self.serve()
        with self.assertLogs("penstock.celery") as logs:
            self.app.control.revoke("unsent")
            self.app.control.revoke_by_stamped_headers({"stamp": "a"})
        self.assertRegex("\n".join(logs.output), "has the task unsent\n.*only by their IDs")

    @slow
    def test_a_revoked_stamp_applies_to_a_task_that_waits_in_the_broker(self):
        self.serve()
        self.worker("solo")
        signature = shop.record.s("x")
        signature.stamp(order="1")
        result = signature.apply_async(countdown=86_400)
        self.command("revoke_by_stamped_headers", {"order": "1"})
        self.call("RetryTask", taskId=self.task_of(result))
        self.assertRaises(TaskRevokedError, self.value, result)
        self.ends(self.task_of(result), "cancelled")

    @slow
    def test_celery_learns_of_each_cancellation_once(self):
        self.serve(result_backend=self.start_redis(), **SHORT_LEASE)
        total = chord([shop.add.s(1, 1), shop.add.s(2, 2).set(countdown=86_400)])(shop.total.s())
        waiting = [shop.record.apply_async(["x"], countdown=86_400) for _ in range(25)]
        for result in waiting:
            self.call("CancelTask", taskId=self.task_of(result))
        workers = [self.worker(), self.worker()]
        running = shop.hold.delay("running")
        self.await_runs("running")
        for result in (running, total.parent[1]):
            self.call("CancelTask", taskId=self.task_of(result))
        for result in (running, *waiting):
            self.assertRaises(TaskRevokedError, self.value, result)
        self.assertRaises(ChordError, self.value, self.app.AsyncResult(total.id))
        until(lambda: self.count("completedTotal", "celery") == 28)  # one task and 27 notices
        self.assertEqual(sum(worker.log().count("Discarding revoked task") for worker in workers), 26)
        self.ends(self.call("RerunTask", taskId=self.task_of(waiting[0]))["taskId"], "completed")
        self.assertEqual(self.runs(), ["running", "x"])

    @slow
    def test_a_cancellation_without_the_input(self):
        self.serve(broker_transport_options={"keep_input": False})
        self.call("CancelTask", taskId=self.task_of(result := shop.record.delay("x")))
        self.await_log(self.worker("solo"), "only with keep_input")
        self.assertRaises(TaskRevokedError, self.value, result)

    @slow
    def test_commands_leak_no_thread_or_socket(self):
        self.serve()
        self.worker("solo")

        def resources_after(pings):
            for _ in range(pings):
                self.assertTrue(self.app.control.ping(limit=1, timeout=LIMIT))
            return len(os.listdir("/proc/self/fd")) + len(os.listdir("/proc/self/task"))

        before = resources_after(5)
        resources_after(200)
        until(lambda: resources_after(0) <= before)

    @slow
    def test_changing_the_queues_of_a_worker(self):
        self.serve()
        self.worker()
        self.command("add_consumer", "extra")
        self.command("cancel_consumer", "celery")
        ignored = shop.record.delay("ignored")
        self.assertEqual(self.value(shop.add.apply_async((1, 1), queue="extra")), 2)
        until(lambda: self.state(self.task_of(ignored)) == "available")

    @slow
    def test_mingle_gossip_and_broadcast_queues(self):
        self.serve(with_exchanges=True)
        first = self.worker("solo")
        second = self.worker("solo", mingle=True)
        self.await_log(first, "sync with w2@test")
        shop.record.apply_async(["all"], queue="everyone")
        until(lambda: self.runs() == ["all", "all"])
        self.value(shop.add.delay(1, 1))
        self.assert_no_leaked_queue()
        self.kill(second)
        self.await_log(first, "missed heartbeat from w2@test")

    @slow
    def test_rpc_results(self):
        self.serve(result_backend="rpc://")
        self.worker()
        results = [shop.add.delay(number, 1) for number in range(20)]
        self.assertEqual([self.value(result) for result in reversed(results)], list(range(20, 0, -1)))
        polled = shop.add.delay(2, 2)
        until(polled.ready)
        self.assertEqual(self.value(polled), 4)
        for size in (2_500_000, 9_000_000):
            self.assertRaisesRegex(EncodeError, "cannot send the result", self.value, shop.repeat.delay("x", size))
        self.assert_no_leaked_queue()

    @slow
    def test_waiting_for_a_lost_rpc_result_fails(self):
        self.token = "admin"
        reader = [
            {"who": ["web"], "queues": ["celery"], "rights": ["submit", "read"]},
            {"who": ["web"], "queues": ["celery.broadcast.results"], "rights": ["work"]},
        ]
        access = [{"who": ["admin"], "queues": ["*"], "rights": ["all"]}, *reader]
        self.serve(access=access, result_backend="rpc://", task_track_started=True, **SHORT_LEASE)
        worker = self.worker(concurrency=2)
        self.connect(self.url("web"), result_backend="rpc://")
        cancelled, later = (shop.record.apply_async(["x"], countdown=86_400) for _ in range(2))
        self.call("CancelTask", taskId=self.task_of(cancelled))
        done, broken = shop.add.delay(1, 1), (shop.require.s("tea") | shop.add.s(1))()
        replaced = shop.replace_with_hold.delay("held")
        until(lambda: (self.count("completedTotal", "celery"), self.count("dead", "celery")) == (3, 1))
        self.crash()
        for result in (done, broken, cancelled, self.app.ResultSet([shop.add.delay(2, 2), done])):
            self.assertRaisesRegex(BrokerError, "result of .* was lost", self.value, result)
        self.assertRaisesRegex(BrokerError, self.task_of(done), done.ready)

        self.assertFalse(replaced.ready() or later.ready())
        self.allow("held")
        self.assertEqual(self.value(replaced), "held!")
        until(shop.retry_once.delay().ready)
        self.kill(worker)
        self.call("CancelTask", taskId=self.task_of(later))
        self.assertFalse(later.ready())

    @slow
    def test_finished_threads_stop_listening_for_rpc_results(self):
        self.serve(result_backend="rpc://", **SHORT_LEASE)
        self.worker("solo")

        def thread_count():
            gc.collect()
            return len(sys._current_frames())

        before = thread_count()
        with ThreadPoolExecutor(8) as executor:
            sums = executor.map(lambda number: self.value(self.app.send_task("shop.add", (number, 0))), range(8))
        self.assertEqual(list(sums), list(range(8)))
        until(lambda: thread_count() <= before, interval=0.5)

    @slow
    def test_flower(self):
        self.serve(task_send_sent_event=True)
        worker, port = self.worker(), self.reserve_port()
        with mock.patch.dict(os.environ, FLOWER_UNAUTHENTICATED_API="true"):
            flower = self.celery("flower", "--address=127.0.0.1", f"--port={port}")

        def fetch(path, verb="GET"):
            with contextlib.closing(HTTPConnection("127.0.0.1", port, timeout=LIMIT)) as connection:
                connection.request(verb, path)
                response = connection.getresponse()
                body = response.read()
            self.assertEqual(response.status, 200, (path, body[-2_000:]))
            return json.loads(body) if path.startswith("/api") else body

        def await_state(result, state):
            until(lambda: fetch("/api/tasks").get(result.id, {}).get("state") == state)

        self.await_log(flower, "Connected to penstock://")
        self.await_log(worker, "Events of group {task} enabled")
        until(lambda: fetch("/api/workers?status=1") == {"w1@test": True})
        until(lambda: "stats" in fetch("/api/workers?refresh=1").get("w1@test", {}))
        await_state(shop.add.delay(1, 2), "SUCCESS")
        await_state(shop.require.delay("tea"), "FAILURE")
        self.crash()
        await_state(running := shop.hold.delay("running"), "STARTED")
        shop.record.apply_async(["later"], countdown=86_400)
        lengths = {"name": "celery", "messages": 2, "messages_ready": 0, "messages_unacknowledged": 1}
        until(lambda: fetch("/api/queues/length")["active_queues"] == [lengths])
        self.assertIn(b"<td>celery</td>", fetch("/broker"))
        fetch(f"/api/task/revoke/{running.id}?terminate=true", "POST")
        await_state(running, "REVOKED")
        for page in ("/", "/tasks", "/worker/w1@test", f"/task/{running.id}"):
            fetch(page)
        self.assert_no_leaked_queue()


if __name__ == "__main__":
    main()
