"""Which tasks a worker takes ahead of a free process, and in which order."""

import shop
from celery_case import SHORT_LEASE, CeleryCase
from harness.tiers import main, slow
from harness.waiting import LIMIT, until


class PrefetchCase(CeleryCase):
    def await_counts(self, running, available):
        def counts():
            stats = self.call("GetQueue", name="celery")["queue"]["stats"]
            return int(stats.get("running", 0)), int(stats.get("available", 0))

        until(lambda: counts() == (running, available))

    def await_run_count(self, count):
        until(lambda: len(self.runs()) == count)

    def pollers(self):
        return [worker for worker in self.call("ListWorkers").get("workers", []) if worker["queues"] == ["celery"]]

    def check_unstarted_tasks_go_back(self, pool, **config):
        self.serve(**config)
        shop.hold.delay("long")
        results = [shop.record.delay(name) for name in "abc"]
        self.worker(pool)
        self.await_runs("long")  # the same poll has leased the others
        self.await_counts(running=1, available=3)
        [poller] = self.pollers()
        self.assertEqual((poller["concurrency"], poller.get("waitingPolls", 0)), (1, 0))
        self.allow("long")
        for result in results:
            self.assert_ran_once(result)
        self.assertEqual(self.runs(), ["long", "a", "b", "c"])

    def check_throttled_tasks_need_a_free_slot(self, pool, *options, **config):
        """The worker would keep what it prefetched."""
        self.serve(imports=["keep_prefetched"], **config)
        self.call("CreateThrottle", throttle={"name": "api", "types": [shop.hold.name], "maxRunning": 100})
        for name in "abc":
            shop.hold.delay(name)
        self.worker(pool, *options)
        for done, name in enumerate("abc"):
            self.await_runs(name)
            self.await_counts(running=1, available=2 - done)
            self.allow(name)


class Prefork(PrefetchCase):
    def test_unstarted_tasks_go_back(self):
        self.check_unstarted_tasks_go_back("prefork")

    def test_throttled_tasks_need_a_free_slot(self):
        self.check_throttled_tasks_need_a_free_slot("prefork")

    @slow
    def test_autoscaling_and_acks_late(self):
        self.check_throttled_tasks_need_a_free_slot("prefork", "--autoscale", "1,0", task_acks_late=True)

    @slow
    def test_a_busy_worker_leases_nothing_again(self):
        self.serve()
        shop.hold.delay("long"), shop.record.delay("a")
        worker = self.worker()
        self.await_runs("long")
        self.await_counts(running=1, available=1)
        self.pass_seconds(3)
        self.assertLessEqual(worker.log().count("] received"), 2)
        self.assertEqual(self.app.control.inspect(limit=1, timeout=LIMIT).reserved(), {"w1@test": []})

    @slow
    def test_disabled_prefetching(self):
        self.serve(imports=["keep_prefetched"], worker_disable_prefetch=True)
        shop.hold.delay("long"), shop.record.delay("a")
        worker = self.worker()
        self.await_runs("long")
        self.await_counts(running=1, available=1)
        self.assertNotIn("Ignoring", worker.log())

    @slow
    def test_tasks_that_wait_for_a_rate_limit_stay_and_occupy_no_slot(self):
        self.serve(task_annotations={shop.record.name: {"rate_limit": "1/h"}})
        self.call("CreateThrottle", throttle={"name": "api", "types": [shop.add.name], "maxRunning": 100})
        for name in "abc":
            shop.record.delay(name)
        worker = self.worker()
        self.assertEqual(self.value(shop.add.delay(1, 1)), 2)
        self.await_counts(running=2, available=0)
        self.pass_seconds(3)
        self.assertEqual((self.runs(), worker.log().count("] received")), (["a"], 4))

    @slow
    def test_a_returned_task_keeps_its_token_of_a_rate_limit(self):
        self.serve(task_annotations={shop.record.name: {"rate_limit": "1/h"}})
        shop.hold.delay("long"), shop.record.delay("a")
        worker = self.worker()
        until(lambda: worker.log().count("] received") == 2)
        self.await_counts(running=1, available=1)
        self.allow("long")
        self.await_runs("a")


class OtherPools(PrefetchCase):
    @slow
    def test_threads_return_unstarted_tasks(self):
        self.check_unstarted_tasks_go_back("threads", task_acks_late=True)

    @slow
    def test_gevent_returns_unstarted_tasks(self):
        self.check_unstarted_tasks_go_back("gevent")

    @slow
    def test_solo_returns_unstarted_tasks(self):
        self.check_unstarted_tasks_go_back("solo")

    @slow
    def test_threads_obey_throttles(self):
        self.check_throttled_tasks_need_a_free_slot("threads")

    @slow
    def test_gevent_obeys_throttles(self):
        self.check_throttled_tasks_need_a_free_slot("gevent")

    @slow
    def test_solo_obeys_throttles(self):
        self.check_throttled_tasks_need_a_free_slot("solo")

    @slow
    def test_eventlet_keeps_the_lease_of_a_task_that_never_yields(self):
        self.serve(**SHORT_LEASE)
        worker = self.worker("eventlet")
        result = shop.hold_late.delay("long", busy=True)
        self.await_runs("long")
        self.outlast_lease()
        self.allow("long")
        self.assert_ran_once(result)
        worker.terminate()
        self.assertEqual(worker.wait(LIMIT), 0)


@slow
class Batching(PrefetchCase):
    def setUp(self):
        super().setUp()
        self.serve(imports=["keep_prefetched", "traced_calls"], worker_prefetch_multiplier=200)
        (self.directory / "calls").touch()

    def send(self, count):
        for _ in range(count):
            shop.hold.delay("held")

    def await_calls(self, count, *kinds):
        def calls():
            lines = (self.directory / "calls").read_text().splitlines()
            return [line for line in lines if line.startswith(kinds)]

        until(f"the worker has traced {count} calls", lambda: len(calls()) >= count)
        return calls()

    def test_a_stream_shares_its_polls_but_a_backlog_and_a_single_task_do_not_wait(self):
        expected = []

        def expect(*calls):
            expected.extend(calls)
            self.assertEqual(self.await_calls(len(expected), "poll", "pause"), expected)

        self.send(103)
        self.worker()
        expect("poll 100", "poll 3", "pause")
        self.send(5)
        self.allow("resume")
        expect("poll 5", "pause")
        self.allow("resume")
        for _ in range(2):
            self.send(1)
            expect("poll 1")

    def test_the_tasks_of_one_poll_save_their_start_markers_in_one_call(self):
        self.send(3)
        self.worker(concurrency=3)
        self.await_run_count(3)
        self.assertEqual(self.await_calls(2, "poll", "start"), ["poll 3", "start 3"])


class QueueOrder(PrefetchCase):
    def order_with(self, strategy):
        """Returns the queue of each run."""
        self.serve(broker_transport_options={"queue_order_strategy": strategy})
        for queue in "bca":
            for _ in range(10):
                shop.record.apply_async([queue], queue=queue)
        self.worker("solo", "-Q", "c,a,b")
        self.await_run_count(30)
        return "".join(self.runs())

    @slow
    def test_queues_take_turns(self):
        self.assertCountEqual(self.order_with("round_robin")[:3], "abc")

    def test_priority(self):
        self.assertEqual(self.order_with("priority"), "c" * 10 + "a" * 10 + "b" * 10)

    @slow
    def test_sorted(self):
        self.assertEqual(self.order_with("sorted"), "a" * 10 + "b" * 10 + "c" * 10)


if __name__ == "__main__":
    main()
