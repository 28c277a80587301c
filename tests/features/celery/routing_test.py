"""Priorities and bindings, which must agree between applications that do not share their configuration."""

import itertools

from celery.exceptions import ImproperlyConfigured
from kombu import Exchange, Queue
from kombu.common import Broadcast
from penstock.celery import BrokerError

import shop
from celery_case import CeleryCase
from harness.tiers import main, slow
from harness.waiting import LIMIT

EVENTS = Exchange("events", "topic")
ACCESS = [
    {"who": ["admin"], "queues": ["*"], "rights": ["all"]},
    {"who": ["web"], "queues": ["orders"], "rights": ["submit"]},
    {"who": ["billing"], "queues": ["billing"], "rights": ["submit", "work"]},
    {"who": ["billing"], "queues": ["celery.broadcast.*"], "rights": ["work"]},
    {"who": ["stranger"], "queues": ["other"], "rights": ["submit", "work"]},
]


class Priorities(CeleryCase):
    def setUp(self):
        super().setUp()
        self.serve()
        self.paths = itertools.count()

    def use(self, options=None, **config):
        self.connect(f"{self.url()}/app{next(self.paths)}", broker_transport_options=options or {}, **config)

    def stored(self, *priorities):
        results = [self.app.send_task("shop.record", ["x"], priority=priority) for priority in priorities]
        return [self.get(self.task_of(result)).get("priority", 0) for result in results]

    def test_the_order_is_that_of_redis(self):
        self.use()
        self.assertEqual(self.stored(None, 1, 9, -3, 250, "5", "high"), [9, 8, 0, 9, 0, 4, 9])
        self.use({"priority_steps": range(10)}, task_queue_max_priority=10)
        self.assertEqual(self.stored(0, 5, 9), [9, 4, 0])
        self.use({"priority_order": "redis"}, task_queue_max_priority=10)
        self.assertEqual(self.stored(0, 9), [9, 0])

    def test_priorities_within_a_step_are_equal(self):
        self.use({"priority_steps": [0, 3, 6, 9]})
        self.assertEqual(self.stored(0, 2, 3, 5, 8, 9), [9, 9, 6, 6, 3, 0])
        self.use({"priority_steps": [2, 5]})
        self.assertEqual(self.stored(0, 2, 5), [4, 7, 4])
        self.use({"priority_steps": [9, 0]})
        self.assertRaisesRegex(ImproperlyConfigured, "priority_steps", self.stored, 0)

    def test_the_order_of_rabbitmq_is_scaled_to_the_maximum(self):
        self.use({"priority_order": "rabbitmq", "priority_steps": [0, 9]}, task_queue_max_priority=100)
        self.assertEqual(self.stored(None, 80, 300), [0, 7, 9])

    def test_an_ambiguous_order_is_refused(self):
        for config in (
            {"task_queue_max_priority": 10},
            {"task_queues": [Queue("celery"), Queue("other", max_priority=10)]},
            {"task_queues": [Queue("celery", queue_arguments={"x-max-priority": 10})]},
        ):
            self.use(**config)
            self.assertRaisesRegex(ImproperlyConfigured, "set priority_order", self.stored, None)
        self.use(task_queues=[Queue("celery", queue_arguments={"x-queue-type": "quorum"})])
        self.assertRaisesRegex(ImproperlyConfigured, "set priority_order", self.stored, 5)
        self.assertNotIn("queues", self.call("ListQueues"))
        self.assertEqual(self.stored(None), [9])

    @slow
    def test_a_worker_refuses_an_ambiguous_order(self):
        worker = self.celery("worker", "-P", "solo", task_queue_max_priority=10)
        self.assertNotEqual(worker.wait(LIMIT), 0)
        self.assertIn("set priority_order", worker.log())

    @slow
    def test_default_and_inherited_priorities(self):
        self.use(task_inherit_parent_priority=True)
        last = (shop.add.s(1, 1).set(priority=7) | shop.add.s(1)).delay()
        self.worker("solo")
        self.assertEqual(self.value(last), 3)
        self.assertEqual(self.get(self.task_of(last))["priority"], 2)
        self.use(task_default_priority="6")
        self.assertEqual(self.get(self.task_of(shop.record.delay("x")))["priority"], 3)


class Bindings(CeleryCase):
    def channel(self, url=None):
        """A channel of another application: its declarations never reach the sender's own routes."""
        return self.enterContext(self.app.connection(url)).default_channel

    def consume(self, queue, url=None):
        """Declares and consumes as a worker does, but takes no task."""
        queue = queue(self.channel(url))
        queue.declare()
        queue.consume("tag", callback=print)
        return queue

    def send(self, exchange, key):
        """Returns the queues that get the task."""
        result = self.app.send_task("shop.record", ["x"], exchange=exchange, routing_key=key)
        request, queues = {"filter": {"tag": result.id}}, []
        while request.get("pageToken") != "":
            page = self.call("SearchTasks", **request)
            queues += [task["spec"]["queue"] for task in page.get("tasks", [])]
            request["pageToken"] = page.get("nextPageToken", "")
        return sorted(queues)

    def test_a_task_reaches_the_queues_of_other_applications(self):
        self.serve(task_queues=[Queue("orders", EVENTS, "order.#")], task_default_queue="orders")
        self.assertEqual(self.send("events", "order.created"), ["orders"])
        self.consume(Queue("billing@eu", EVENTS, "*.created"))
        self.consume(Queue("audit", Exchange("all", "fanout")))
        self.consume(Queue("mail", Exchange("mail"), "mail"))
        Queue("sms", Exchange("mail"), "mail")(self.channel()).declare()
        self.crash()
        self.assertEqual(self.send("events", "order.created"), ["billing:40eu", "orders"])
        self.assertEqual(self.send("events", "order.paid"), ["orders"])
        self.assertEqual(self.send("all", "any"), ["audit"])
        self.assertEqual(self.send("mail", "mail"), ["mail", "sms"])
        self.assertEqual(self.send("C.dq2", "w1@host"), ["w1:40host.dq2"])
        self.assertRaisesRegex(BrokerError, "no queue is bound", self.send, "mail", "other")

    def test_a_binding_stays_until_it_is_removed(self):
        self.serve()
        first, second, third = (self.consume(Queue(name, EVENTS, "#")) for name in ("first", "second", "third"))
        first.cancel("tag")
        self.assertEqual(self.send("events", "k"), ["first", "second", "third"])
        first.unbind_from(EVENTS, "#")
        self.assertEqual(self.send("events", "k"), ["second", "third"])
        Queue("second")(self.channel()).delete()
        self.assertEqual(self.send("events", "k"), ["third"])
        third.exchange.delete()
        self.assertRaisesRegex(BrokerError, "no queue is bound", self.send, "events", "k")
        second.declare()
        self.assertEqual(self.send("events", "k"), ["second"])

    def test_a_path_in_the_url_separates_exchanges(self):
        self.serve()
        for path in ("", "/a+b", "/a+b2"):
            self.consume(Queue("billing", EVENTS, "#"), self.url() + path)
        self.connect(f"{self.url()}/a+b")
        self.assertEqual(self.send("events", "k"), ["a:2bb.billing"])

    def test_a_priority_keeps_its_scale_in_the_queue_of_another_application(self):
        self.serve(task_queue_max_priority=100, broker_transport_options={"priority_order": "rabbitmq"})
        self.consume(Queue("billing", EVENTS, "#"))
        result = self.app.send_task("shop.record", ["x"], exchange="events", routing_key="k", priority=20)
        self.assertEqual(self.get(self.task_of(result))["priority"], 2)

    def test_a_fanout_exchange_reaches_queues_and_broadcast_readers(self):
        self.serve(task_queues=[Queue("audit", Exchange("everyone", "fanout"))], task_default_queue="audit")
        reader = Broadcast("everyone")(self.channel())
        reader.declare()
        self.assertEqual(self.send("everyone", "k"), ["audit"])
        self.assertEqual(reader.get().headers["task"], "shop.record")

    def test_the_default_route_stores_no_binding(self):
        self.serve()
        shop.record.delay("x")
        shop.record.apply_async(["x"], queue="other")
        self.assertEqual(self.call("ListBindings"), {})

    def test_permissions(self):
        self.token = "admin"
        self.serve(access=ACCESS)
        self.connect(self.url("web"), task_queues=[Queue("orders", EVENTS, "order.#")], task_default_queue="orders")
        self.consume(Queue("billing", EVENTS, "order.paid"), self.url("billing"))
        with self.assertLogs("penstock.celery") as logs:
            self.consume(Queue("other", EVENTS, "#"), self.url("stranger"))
        self.assertRegex("\n".join(logs.output), "Cannot store the binding of other .* work permission")
        self.assertEqual(self.send("events", "order.created"), ["orders"])
        self.assertRaisesRegex(BrokerError, "no permission, so nothing was sent", self.send, "events", "order.paid")
        self.assertEqual(self.count("available", "orders"), 1)

    def test_what_cannot_be_routed_is_refused_or_reported(self):
        self.serve(task_queues=[Queue("celery", expires=60), Queue("match", Exchange("match", "headers"), "k")])
        with self.assertLogs("penstock.celery") as logs:
            self.assertRaisesRegex(BrokerError, "got 'headers'", self.send, "match", "k")
        self.assertIn("ignores x-expires", "\n".join(logs.output))
        self.assertRaisesRegex(BrokerError, "declare the exchange", Queue("q")(self.channel()).bind_to, "new", "a.#")

    @slow
    def test_a_worker_binds_its_queues_and_those_of_add_consumer(self):
        self.serve()
        worker = self.worker("solo", with_exchanges=True)
        self.app.control.add_consumer("late", "shop", "topic", "*.created")
        self.await_log(worker, "Started consuming from late")
        self.assertEqual(self.send("shop", "order.created"), ["late", "orders"])
        self.app.send_task("shop.record", ["everyone"], exchange="everyone", routing_key="k")
        self.await_runs("everyone")


if __name__ == "__main__":
    main()
