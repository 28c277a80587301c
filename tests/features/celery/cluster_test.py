"""Celery on a cluster: partitions, and 20,000 tasks while workers and leaders are killed."""

import signal
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import shop
from celery_case import CeleryCase
from harness.cluster_case import PATIENT
from harness.task_cluster import TaskCluster
from harness.tiers import main
from harness.waiting import LIMIT, until
from local_cluster import WEB

TASKS = 20_000


class Cluster(CeleryCase, TaskCluster):
    def connect_to_all(self, **config):
        urls = [f"penstock://127.0.0.1:{self.cluster.port(name, WEB)}" for name in self.cluster.brokers]
        self.connect(";".join(urls), broker_transport_options={"lease_seconds": 20, "publish_timeout": 120}, **config)

    def test_one_worker_serves_several_partitions(self):
        self.begin("--cluster.partitions", "apart *.pidbox")
        self.lead("b", "c")
        self.use("a")
        self.connect_to_all()
        self.worker("prefork", "-Q", "celery,apart,orders", with_exchanges=True)
        for leaders in (("b", "c"), ("c", "a"), ("b", "c")):
            self.lead(*leaders)
            for queue in ("celery", "apart"):
                self.assertEqual(self.value(shop.add.apply_async((1, 2), queue=queue)), 3)
                (later := shop.record.apply_async(["x"], queue=queue, countdown=86_400)).revoke()
                self.ends(self.task_of(later), "cancelled")
            bound = self.app.send_task("shop.add", (1, 2), exchange="shop", routing_key="order.new")
            self.assertEqual(self.value(bound), 3)
            self.assertTrue(self.app.control.ping(limit=1, timeout=LIMIT))

    def test_a_backlog_does_not_starve_a_queue_of_a_slower_partition(self):
        cluster = self.begin(*PATIENT, "--cluster.partitions", "apart")
        self.lead("a", "c")
        self.use("a")
        self.connect(f"penstock://127.0.0.1:{cluster.port('a', WEB)}")
        self.worker("prefork", "-Q", "celery,apart", worker_disable_prefetch=True)
        for number in range(20):
            shop.hold.delay(f"bulk{number}")
        self.await_runs("bulk0")
        for number in range(2):
            shop.hold.apply_async([f"mail{number}"], queue="apart")
        self.pass_seconds(3)
        for count in range(1, 7):
            cluster.send("c", signal.SIGSTOP)
            self.allow(self.runs()[-1])
            time.sleep(0.3)  # the latency of the slower partition
            cluster.send("c", signal.SIGCONT)
            until(lambda count=count: len(self.runs()) > count)
            self.pass_seconds(3)  # the other task goes back
        self.assertIn("mail1", self.runs())

    def check_partition_outage(self, *, starts_after_return):
        """A prefetched task of the frozen partition goes back, which makes its queue next in line for a process."""
        cluster = self.begin("--cluster.partitions", "apart", "--cluster.failover-after", "1m")
        self.lead("a", "c")
        self.use("a")
        self.connect(f"penstock://127.0.0.1:{cluster.port('a', WEB)}", broker_transport_options={"lease_seconds": 30})
        worker = self.worker("prefork", "-Q", "celery,apart")
        unreported = shop.hold.apply_async(["unreported"], queue="apart")
        self.await_runs("unreported")
        returned = shop.record.apply_async(["returned"], queue="apart")
        self.await_log(worker, f"{returned.id}] received")
        if starts_after_return:
            until("the task is back", lambda: self.state(self.task_of(returned)) == "available")

        cluster.send("c", signal.SIGSTOP)
        # This ends the long poll of the other partition, after which the worker reviews the tasks that it holds.
        first = shop.record.delay("first")
        inspect = self.app.control.inspect(limit=1, timeout=LIMIT)
        until("the worker has given up the task", lambda: returned.id not in str(inspect.reserved()))
        self.allow("unreported")
        self.ends(self.task_of(first, queue="celery"), "completed")
        self.ends(self.task_of(shop.record.delay("second"), queue="celery"), "completed")
        self.assertEqual(self.runs(), ["unreported", "first", "second"])

        cluster.send("c", signal.SIGCONT)
        for result in (unreported, returned):
            self.ends(self.task_of(result), "completed")
        self.assertEqual(self.runs(), ["unreported", "first", "second", "returned"])

    def test_a_worker_serves_one_partition_while_another_is_down(self):
        self.check_partition_outage(starts_after_return=True)

    def test_a_task_that_cannot_go_back_to_its_partition_does_not_block_another(self):
        self.check_partition_outage(starts_after_return=False)

    def test_no_task_is_lost_when_workers_and_leaders_are_killed(self):
        cluster = self.begin()
        self.connect_to_all(task_ignore_result=True)
        self.worker("prefork", "-Q", "long")
        long = shop.hold_late.apply_async(["long"], queue="long")
        self.await_runs("long")
        pools = ["prefork", "threads", "gevent", "solo"]
        workers = [self.worker(pool, concurrency=2) for pool in pools[:2]]

        def produce(numbers):
            for number in numbers:
                self.app.send_task("shop.record_late" if number % 2 else "shop.record", [number], task_id=str(number))

        with ThreadPoolExecutor(4) as executor:
            for step, first in enumerate(range(0, TASKS, 2_500)):
                producers = [executor.submit(produce, range(first + n, first + 2_500, 4)) for n in range(4)]
                until(lambda first=first: len(self.runs()) > first + 300)
                self.kill(workers.pop(0))
                if step % 4 == 1:
                    cluster.end(leader := cluster.await_well())
                    cluster.await_well(*self.others(leader))
                    cluster.start(leader)
                workers.append(self.worker(pools[(step + 2) % 4], concurrency=2))
                for producer in producers:
                    producer.result()

        self.use(cluster.await_well())
        until(lambda: self.count("completedTotal", "celery") + self.count("dead", "celery") >= TASKS)
        self.assertEqual(self.count("enqueuedTotal", "celery"), TASKS)
        listed = self.call("ListTasks", filter={"queue": "celery", "states": ["dead"]}, includeLastError=True)
        dead = {task["spec"]["tags"][0]: task["lastError"]["type"] for task in listed.get("tasks", [])}
        runs = Counter(self.runs())
        for name in map(str, range(TASKS)):
            if int(name) % 2:
                self.assertTrue(runs[name] >= 1 and name not in dead, name)
            else:
                self.assertIn((runs[name], dead.get(name)), [(1, None), (0, "WorkerLostError"), (1, "WorkerLostError")])
        print(f"{len(dead)} tasks are dead, and {sum(count > 1 for count in runs.values())} with acks_late ran again")
        self.allow("long")
        self.assert_ran_once(long, queue="long")
        self.assertEqual(len(self.app.control.ping(limit=3, timeout=LIMIT)), 3)
        self.verify()


if __name__ == "__main__":
    main()
