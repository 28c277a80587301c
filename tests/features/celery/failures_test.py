"""Long tasks, lost workers, broker outages and silent connections."""

import os
import signal
from unittest import skipIf

from celery.exceptions import WorkerLostError

import shop
from celery import VERSION
from celery_case import SHORT_LEASE, CeleryCase
from harness.tiers import main
from harness.waiting import LIMIT, until
from silent_proxy import SilentProxy

cancels_tasks = skipIf(VERSION < (5, 5), "a cold shutdown only kills the pool, as if the worker were lost")


class Pool:
    """The cases that every pool must pass."""

    def setUp(self):
        super().setUp()
        self.serve(imports=["keep_prefetched"], **SHORT_LEASE)

    def prefetch(self):
        results = [shop.record.delay(f"prefetched{number}") for number in range(2)]
        until(lambda: all(self.state(self.task_of(result)) == "running" for result in results))
        return results

    def await_missed_renewals(self, worker, leases):
        """Waits for an outage of this many lease periods. A worker warns at most twice in each."""
        until(lambda: worker.log().count("Cannot renew leases") > 2 * leases)

    def test_a_long_task_keeps_its_lease(self):
        self.worker(self.pool)
        result = shop.hold_late.delay("long", busy=True)
        self.await_runs("long")
        self.outlast_lease()
        self.allow("long")
        self.assert_ran_once(result)

    def test_killed_workers(self):
        first = self.worker(self.pool)
        early = shop.hold.delay("early")
        self.await_runs("early")
        prefetched = self.prefetch()
        second = self.worker(self.pool, "-Q", "late")
        late = shop.hold_late.apply_async(["late"], queue="late")
        self.await_runs("late")
        self.kill(first)
        self.kill(second)
        self.allow("early", "late")
        self.worker(self.pool, "-Q", "celery,late")

        self.assertIn("w1@test was lost while running the task", self.error_of(early)["message"])
        self.assertRaises(WorkerLostError, self.value, early)
        for result in (late, *prefetched):
            self.ends(self.task_of(result), "completed")
        self.assertEqual(sorted(self.runs()), ["early", "late", "late", "prefetched0", "prefetched1"])
        self.call("RedriveDeadTasks", queue="celery")
        self.ends(self.task_of(early), "completed")
        self.assertEqual(self.runs().count("early"), 2)

    def test_a_warm_shutdown_leaves_no_lease(self):
        worker = self.worker(self.pool)
        running = shop.hold.delay("running")
        self.await_runs("running")
        prefetched = self.prefetch()
        worker.terminate()
        self.await_log(worker, "Warm shutdown")
        self.outlast_lease()
        self.allow("running")
        self.assertEqual(worker.wait(LIMIT), 0)
        self.assertEqual(self.count("running", "celery"), 0)
        self.assert_ran_once(running)
        self.worker(self.pool)
        for result in prefetched:
            self.assertEqual(self.ends(self.task_of(result), "completed")["attempt"], 1)
        self.assertEqual(len(self.runs()), 3)

    def test_a_broker_outage_that_outlasts_the_lease(self):
        worker = self.worker(self.pool)
        chain = (shop.hold.s("a") | shop.add.s("b"))()
        self.await_runs("a")
        prefetched = self.prefetch()
        self.b.stop(signal.SIGKILL)
        self.allow("a")
        self.await_missed_renewals(worker, leases=1)
        self.b.start()
        self.assertEqual(self.value(chain), "ab")
        for result in (chain.parent, *prefetched):
            self.assert_ran_once(result)
        self.assertEqual(self.app.control.ping(limit=1, timeout=LIMIT), [{"w1@test": {"ok": "pong"}}])

    def test_a_worker_that_was_cut_off_repeats_nothing(self):
        proxy = self.enterContext(SilentProxy(self.b.web_port))
        self.worker(self.pool, broker_url=proxy.url)
        running = shop.hold_late.delay("running")
        self.await_runs("running")
        prefetched = self.prefetch()
        proxy.drops_everything = True
        until(lambda: self.count("available", "celery") == 3)
        self.allow("running")
        self.value(running)
        proxy.drops_everything = False
        for result in (running, *prefetched):
            self.ends(self.task_of(result), "completed")
        self.assertEqual(sorted(self.runs()), ["prefetched0", "prefetched1", "running"])


class ConcurrentPool(Pool):
    """The cases for the pools whose consumer runs while a task does."""

    def test_running_tasks_keep_their_leases_and_slots_when_the_consumer_restarts(self):
        imports = ["keep_prefetched", "consumer_restart"]
        worker = self.worker(self.pool, concurrency=2, imports=imports, worker_disable_prefetch=True)
        early, late = shop.hold.delay("early"), shop.hold_late.delay("late")
        self.await_runs("early", "late")
        self.app.control.broadcast("restart_consumer")
        until("the consumer has restarted", lambda: worker.log().count("Connected to penstock") == 2)
        waiting = shop.record.delay("waiting")
        self.outlast_lease()
        states = [self.state(self.task_of(result)) for result in (early, late, waiting)]
        self.assertEqual(states, ["running", "running", "available"])
        self.allow("early", "late")
        for result in (early, late, waiting):
            self.assert_ran_once(result)
        self.assertCountEqual(self.runs(), ["early", "late", "waiting"])


class Prefork(ConcurrentPool, CeleryCase):
    pool = "prefork"

    def test_lost_responses(self):
        proxy = self.enterContext(SilentProxy(self.b.web_port))
        self.connect(proxy.url, broker_transport_options={"lease_seconds": 20})
        self.worker()
        self.assert_ran_once(shop.record.delay("before"))
        proxy.drop_responses()
        self.ends(self.task_of(shop.record.apply_async(["after"], countdown=0.1)), "completed")
        self.assertEqual((self.runs(), self.count("enqueuedTotal", "celery")), (["before", "after"], 2))

    def test_time_limits_apply_during_an_outage(self):
        worker = self.worker(concurrency=2)
        shop.hold.delay("short")
        self.await_runs("short")
        shop.hold.apply_async(["stuck"], time_limit=15)
        self.await_runs("stuck")
        waiting = shop.record.delay("waiting")
        self.await_log(worker, f"{waiting.id}] received")
        self.b.stop(signal.SIGKILL)
        self.allow("short")
        self.await_log(worker, "Hard time limit")
        self.b.start()
        self.assert_ran_once(waiting)

    def test_a_frozen_broker(self):
        worker = self.worker()
        result = shop.hold_late.delay("long")
        self.await_runs("long")
        self.b.process.send_signal(signal.SIGSTOP)
        self.await_missed_renewals(worker, leases=2)
        self.b.process.send_signal(signal.SIGCONT)
        self.outlast_lease()
        self.allow("long")
        self.assert_ran_once(result)

    def test_a_killed_child_process(self):
        self.worker(worker_lost_wait=0.1)
        error = self.error_of(shop.crash.delay())
        self.assertEqual(error["type"], "WorkerLostError")
        self.assertIn("SIGKILL", error["message"])

    def test_a_task_that_keeps_killing_child_processes(self):
        self.worker(worker_lost_wait=0.1, task_acks_late=True, task_reject_on_worker_lost=True)
        result = shop.crash.delay()
        for count in range(1, 11):
            until(lambda count=count: len(self.runs()) >= count)
        self.assertIn("repeatedly", self.error_of(result)["message"])
        self.assertEqual((result.state, len(self.runs())), ("FAILURE", 10))

    def test_a_warm_shutdown_returns_a_task_that_no_process_has_received(self):
        worker = self.worker("prefork", "--max-tasks-per-child", "1", worker_proc_alive_timeout=LIMIT)
        self.allow("holds_processes")
        shop.record.delay("first")
        self.await_runs("process")
        task = self.task_of(shop.record.delay("second"))
        until("the start is saved", lambda: self.get(task, includePayload=True).get("checkpoint"))
        worker.terminate()
        self.await_log(worker, "Warm shutdown")
        self.allow("process")
        self.assertEqual(worker.wait(LIMIT), 0)
        self.worker("solo")
        self.assertEqual(self.ends(task, "completed")["attempt"], 1)
        self.assertEqual(self.runs().count("second"), 1)

    def check_shutdown_before_acceptance(self, padding=0, cold=False, **config):
        worker = self.celery("worker", "-c", "1", "-n", "w@test", "-l", "debug", "--without-mingle", **config)
        self.assert_ran_once(shop.record.delay("first"))
        inspect = self.app.control.inspect(limit=1, timeout=LIMIT)
        [child] = inspect.stats()["w@test"]["pool"]["processes"]
        os.kill(child, signal.SIGSTOP)
        result = shop.record.apply_async(["second"], headers={"padding": "x" * padding})
        until("the pool has the task", lambda: worker.log().count("TaskPool: Apply") == 2)
        for _ in range(2):  # the next turn of the event loop writes to the child's pipe
            self.assertTrue(inspect.ping())
        worker.send_signal(signal.SIGQUIT if cold else signal.SIGTERM)
        self.await_log(worker, "will terminate all running tasks" if cold else "Worker: Closing Pool")
        os.kill(child, signal.SIGCONT)
        self.assertEqual(worker.wait(LIMIT), 0)
        self.assertEqual((self.runs(), self.state(self.task_of(result))), (["first", "second"], "completed"))

    def test_a_warm_shutdown_completes_a_task_that_a_process_has_just_received(self):
        self.check_shutdown_before_acceptance()

    def test_a_warm_shutdown_completes_a_task_just_received_without_putlocks(self):
        self.check_shutdown_before_acceptance(worker_pool_putlocks=False, task_acks_late=True)

    def test_a_warm_shutdown_completes_a_task_that_is_larger_than_the_pipe(self):
        self.check_shutdown_before_acceptance(padding=300_000)

    @cancels_tasks
    def test_a_cold_shutdown_completes_a_task_that_is_larger_than_the_pipe(self):
        self.check_shutdown_before_acceptance(padding=300_000, cold=True)

    @cancels_tasks
    def test_a_cold_shutdown_completes_a_task_whose_write_it_interrupts(self):
        worker = self.worker()
        result = shop.record.apply_async(["task"], headers={"quit_during_write": True})
        self.assertEqual(worker.wait(LIMIT), 0)
        self.assertEqual((self.runs(), self.state(self.task_of(result))), (["task"], "completed"))

    def test_replacing_a_process_starts_no_prefetched_task(self):
        worker = self.worker("prefork", "--max-tasks-per-child", "1")
        shop.hold.delay("first")
        self.await_runs("first")
        results = {name: shop.hold.delay(name) for name in ("a", "b")}
        until(lambda: worker.log().count("] received") == 3)
        self.allow("first")
        del results[until(lambda: self.runs()[1:])[0]]
        self.kill(worker)
        self.allow("a", "b")
        self.worker("solo")
        [prefetched] = results.values()
        self.ends(self.task_of(prefetched), "completed")

    @cancels_tasks
    def test_a_cold_shutdown(self):
        worker = self.worker(concurrency=2)
        early, late = shop.hold.delay("early"), shop.hold_late.delay("late")
        until(lambda: len(self.app.control.inspect(limit=1, timeout=LIMIT).active()["w1@test"]) == 2)
        worker.send_signal(signal.SIGQUIT)
        worker.wait(LIMIT)
        self.assertEqual(self.error_of(early)["type"], "interrupted")
        self.assertEqual(self.state(self.task_of(late)), "available")


class Threads(ConcurrentPool, CeleryCase):
    pool = "threads"


class Gevent(ConcurrentPool, CeleryCase):
    pool = "gevent"


class Solo(Pool, CeleryCase):
    pool = "solo"

    def test_a_poison_task_dies_without_the_tasks_behind_it(self):
        self.connect(self.url(), task_acks_late=True, broker_transport_options={"lease_seconds": 3})
        poison, innocent = self.task_of(shop.crash.delay()), shop.add.delay(1, 1)
        while self.state(poison) != "dead":
            worker = self.celery("worker", "-P", "solo", "--without-mingle")
            until(lambda worker=worker: worker.poll() is not None or self.state(poison) == "dead")
        self.assertEqual((len(self.runs()), self.value(innocent)), (11, 2))


if __name__ == "__main__":
    main()
