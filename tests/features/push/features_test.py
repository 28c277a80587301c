"""Push together with other features of the broker."""

import json

from standardwebhooks import Webhook

from harness.broker import b64
from harness.messages import graph, step
from harness.tiers import main
from harness.waiting import LIMIT, until
from push_case import SECRET, PushCase, retries


class Events(PushCase):
    def test_task_events_reach_a_webhook_that_verifies_them(self) -> None:
        self.with_clock()
        self.configure("events", retryPolicy=retries(2))
        self.configure("q", events={"queue": "events", "includeResult": True})
        webhook = self.new_endpoint()
        signed = {"url": webhook.url, "secret_file": self.write("secret", SECRET)}
        handlers = {f"penstock.task.{state}": signed for state in ("completed", "dead")}
        self.start_worker(handlers | {"t": {"url": self.endpoint.url}}, queues=["q", "events"])

        task = self.send()
        self.endpoint.next().respond(200, '{"name": "Zoë"}'.encode(), content_type="application/json")
        request = webhook.next().respond()
        event = Webhook(SECRET).verify(request.body, request.headers)
        self.assertEqual(request.headers["content-type"], "application/cloudevents+json")
        self.assertEqual((event["type"], event["subject"]), ("penstock.task.completed", task))
        self.assertEqual(event["data"]["result"], {"name": "Zoë"})

        task = self.send()
        self.endpoint.next().respond(410)
        first, second = webhook.next().respond(500), webhook.next().respond()
        event = Webhook(SECRET).verify(second.body, second.headers)
        self.assertEqual((event["subject"], event["data"]["error"]["type"]), (task, "http 410"))
        self.assertEqual((first.body, first.headers["webhook-id"]), (second.body, second.headers["webhook-id"]))


class Features(PushCase):
    def setUp(self) -> None:
        super().setUp()
        self.with_clock()
        http = {"url": self.endpoint.url, "secret_file": self.write("secret", SECRET), "timeout": "1h"}
        self.worker = self.start_worker({"t": http, "u": http | {"cool": "group"}}, concurrency=4, lease="12h")

    def test_a_circuit_stops_requests_for_one_tenant(self) -> None:  # hookdeck/outpost #596
        breaker = {"window": 1, "openFor": "1000s", "errorTypes": ["http 500"]}
        throttle = {"name": "fn", "queues": ["q"], "per": "THROTTLE_PER_GROUP", "circuitBreaker": breaker}
        self.call("CreateThrottle", throttle=throttle)
        task = self.send(group="down")
        self.endpoint.next().respond(404)
        self.endpoint.next().respond(500)
        until(lambda: "CIRCUIT" in str(self.call("ExplainTask", taskId=task)))
        self.deliver(group="up")
        self.b.advance(1001)
        self.endpoint.next().respond()
        self.output(task)

    def test_a_throttle_limits_the_requests_in_flight(self) -> None:
        self.call("CreateThrottle", throttle={"name": "one", "types": ["t"], "maxRunning": 1})
        first, second = self.send(), self.send()
        held = self.endpoint.next()
        self.deliver(type="u")
        self.assertEqual((self.state(first), self.state(second)), ("running", "available"))
        held.respond()
        self.endpoint.next().respond()
        self.output(second)

    def test_the_cooldown_of_a_long_backoff_ends_after_an_hour(self) -> None:
        self.configure("q", retryPolicy=retries(2, "9000s") | {"maxBackoff": "9000s"})
        task = self.start({"type": "u", "group": "busy"})
        self.endpoint.next().respond(429)
        until(lambda: self.state(task) == "retryable")
        paused = self.send(type="u", group="busy")
        self.b.advance(2000)
        self.deliver(type="u", group="idle")
        self.assertEqual(self.state(paused), "available")
        self.b.advance(1601)
        self.endpoint.next().respond()
        self.output(paused)
        self.assertEqual(self.state(task), "retryable")

    def test_a_workflow_passes_a_response_on_and_its_cancellation_aborts_a_request(self) -> None:
        root = self.start(graph(step("t"), step("u", input="t")))
        self.endpoint.next().respond(200, b'{"n": 1}', content_type="application/json")
        request = self.endpoint.next()
        self.assertEqual(Webhook(SECRET).verify(request.body, request.headers), {"n": 1})
        self.assertEqual(request.headers["content-type"], "application/json")
        self.call("CancelTask", taskId=root)
        self.ends(root, "cancelled")
        self.assertTrue(self.endpoint.disconnected.wait(LIMIT))

    def test_the_tasks_of_a_batch_have_distinct_ids_and_keep_their_order_per_key(self) -> None:
        tasks = [{"queue": "q", "type": "t", "key": f"k{i % 4}", "payload": b64(str(i))} for i in range(200)]
        self.call("EnqueueMany", tasks=tasks)
        requests = [self.endpoint.next().respond() for _ in tasks]
        self.assertEqual(len({request.headers["webhook-id"] for request in requests}), len(tasks))
        numbers = [Webhook(SECRET).verify(request.body, request.headers) for request in requests]
        for key in range(4):
            self.assertEqual([number for number in numbers if number % 4 == key], list(range(key, len(tasks), 4)))
        self.assertLessEqual(self.endpoint.connections, 4)

    def test_a_cached_response_needs_no_request(self) -> None:
        cache = {"key": "k", "ttl": "3600s"}
        task = self.send(cache=cache)
        self.endpoint.next().respond(200, b"cached")
        self.output(task)
        hit = self.call("Enqueue", task={"queue": "q", "type": "t", "cache": cache})
        self.assertIn(b64("cached"), json.dumps(hit))
        self.deliver()

    def test_a_scheduled_task_without_a_payload_is_signed(self) -> None:  # upstash/workflow-js #67
        self.call(
            "CreateSchedule",
            schedule={"name": "s", "times": {"interval": "1000s"}, "task": {"queue": "q", "type": "t"}},
        )
        self.b.advance(1000)
        request = self.endpoint.next().respond()
        self.assertEqual((request.body, request.headers["content-length"]), (b"", "0"))
        Webhook(SECRET).verify(request.body, request.headers, json_parse=False)

    def test_a_shutdown_aborts_the_request_without_using_an_attempt(self) -> None:
        task = self.send()
        first = self.endpoint.next()
        self.worker.terminate()
        self.assertEqual(self.worker.wait(LIMIT), 0)
        self.push()
        second = self.endpoint.next().respond()
        self.output(task)
        self.assertEqual(
            (second.headers["penstock-attempt"], second.headers["webhook-id"]), ("1", first.headers["webhook-id"])
        )


if __name__ == "__main__":
    main()
