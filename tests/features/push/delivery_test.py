"""Requests, outcomes and the allow-list."""

import errno
import socket

from standardwebhooks import Webhook

from harness.broker import b64
from harness.tiers import main
from harness.waiting import LIMIT, until
from push_case import SECRET, PushCase, retries


class Delivery(PushCase):
    def setUp(self) -> None:
        super().setUp()
        self.with_clock("--limits.payload", "2MiB", "--limits.result", "4KiB")

    def test_the_request_has_the_payload_and_only_the_listed_headers(self) -> None:
        self.push(forward_headers=["X-Tenant"], headers={"X-Team": "images"})
        trace = f"00-{'1' * 32}-{'2' * 16}-01"
        payload = bytes(range(256)) * 5000
        headers = {"x-tenant": "a", "x-private": "b", "traceparent": trace}
        untyped = {"queue": "q", "type": "t", "payload": b64(payload), "headers": headers}
        task = self.b.grpc("Enqueue", {"task": untyped})["result"]["taskId"]
        request = self.endpoint.next().respond(201, b"\0\xff", content_type="image/png")
        self.assertEqual(request.body, payload)
        expected = {
            "content-type": "application/octet-stream",
            "penstock-task-id": task,
            "penstock-queue": "q",
            "penstock-type": "t",
            "traceparent": trace,
            "x-tenant": "a",
            "x-team": "images",
            "x-private": None,
            "expect": None,  # liblifthttp #45: large requests waited for "100 Continue"
        }
        self.assertEqual({name: request.headers.get(name) for name in expected}, expected)
        self.assertEqual(self.output(task), b"\0\xff")
        self.assertEqual(self.get(task)["resultContentType"], "image/png")
        for fields in ({"headers": {"x-tenant": "a\r\nX-Admin: 1"}}, {"contentType": "a/b\nX-Admin: 1"}):
            (error,) = self.errors(self.send(**fields))
            self.assertIn("control characters", error["message"])

    def test_a_retry_keeps_the_webhook_id_and_the_connection(self) -> None:
        self.push(secret_file=self.write("secret", SECRET))
        task = self.send()
        first, second = self.endpoint.next().respond(500), self.endpoint.next().respond()
        self.output(task)
        self.assertEqual(first.headers["webhook-id"], second.headers["webhook-id"])
        self.assertEqual([one.headers["penstock-attempt"] for one in (first, second)], ["1", "2"])
        Webhook(SECRET).verify(second.body, second.headers)
        self.assertEqual(self.endpoint.connections, 1)

        # libcurl would repeat this request if it reused the connection.
        task = self.send(retryPolicy=retries(1))
        self.endpoint.next().disconnect()
        self.assertEqual(self.error_types(task), ["http connection"])

    def test_every_2xx_completes_whatever_its_body(self) -> None:
        self.push()
        for status, body, headers, logged in [
            (200, b"", {"content_type": "application/json"}, "^$"),  # lago-api #245: an empty body failed the job
            (202, b"", {}, "^$"),
            (200, b"", {"content_type": "a/" + "b" * 200}, "Content-Type"),
            (200, b"x" * 4097, {}, "limits.result"),
        ]:
            task = self.send(b"")
            self.endpoint.next().respond(status, body, **headers)
            self.assertEqual(self.output(task), b"")
            self.assertRegex(self.task_log(task), logged)
        task = self.send()
        self.endpoint.next().respond(200, b"half", content_length=8).disconnect()
        self.assertEqual(self.output(task), b"")
        self.assertIn("the body is not stored", self.task_log(task))

    def test_other_statuses_retry_or_reject(self) -> None:
        self.push()
        task = self.send(retryPolicy=retries(9))
        location = self.endpoint.url + "hidden?key=hidden"
        self.endpoint.next().respond(307, f"Redirecting to {location}".encode(), location=location)  # polar #7760
        self.endpoint.next().respond(404, b"\0\xff oops")  # goflow #1074: such bytes could not be recorded
        self.endpoint.next().respond(429, retry_after="soon")
        self.endpoint.next().respond(422)
        errors = self.errors(task)
        self.assertEqual([error["type"] for error in errors], ["http 307", "http 404", "http 429", "http 422"])
        self.assertIn(f"Location http://127.0.0.1:{self.endpoint.port} with another path;", errors[0]["message"])
        self.assertNotIn("hidden", str(errors))
        self.assertIn("oops", errors[1]["detail"])

    def test_retry_after_pauses_the_type_unless_tasks_have_their_own_urls(self) -> None:
        url = self.endpoint.url
        self.start_worker({"t": {"url": url}, "own": {"allow": [url], "allow_networks": ["127.0.0.1"]}}, lease="12h")
        own = {"type": "own", "headers": {"penstock-url": url}}
        for fields in ({}, own):
            task = self.send(**fields)
            self.endpoint.next().respond(429, retry_after=1000)
            until(lambda task=task: self.state(task) == "retryable")
        paused, free = self.send(), self.send(**own)
        self.assertEqual(self.endpoint.next().respond().headers["penstock-task-id"], free)
        self.output(free)
        self.assertEqual(self.state(paused), "available")
        self.b.advance(1001)
        for _ in range(3):
            self.endpoint.next().respond()
        self.output(paused)

    def test_a_short_retry_after_sets_the_cooldown_but_keeps_the_backoff(self) -> None:
        self.start_worker({"t": {"url": self.endpoint.url, "cool": "type"}}, lease="12h")
        task = self.send(retryPolicy=retries(2, "3000s"))
        self.endpoint.next().respond(503, retry_after=1000)
        until(lambda: self.state(task) == "retryable")
        self.b.advance(1001)
        self.deliver()
        self.assertEqual(self.state(task), "retryable")
        self.b.advance(2000)
        self.endpoint.next().respond()
        self.output(task)

    def test_only_a_fixed_url_gets_trace_headers_by_default_and_no_baggage(self) -> None:
        trace = {"traceparent": f"00-{'1' * 32}-{'2' * 16}-01", "tracestate": "a=b", "baggage": "user=42"}
        url = self.endpoint.url
        allow = {"allow": [url], "allow_networks": ["127.0.0.1"]}
        cases = {
            "fixed": ({"url": url}, ["traceparent", "tracestate"]),
            "all": ({"url": url, "trace_headers": list(trace)}, list(trace)),
            "disabled": ({"url": url, "trace_headers": []}, []),
            "foreign": (allow, []),
            "listed": (allow | {"trace_headers": ["Traceparent"]}, ["traceparent"]),
        }
        self.start_worker({name: http for name, (http, _) in cases.items()})
        for name, (_, expected) in cases.items():
            request = self.deliver(type=name, headers=trace | {"penstock-url": url})
            self.assertEqual([header for header in trace if header in request.headers], expected, name)

    def test_status_503_pauses_the_type_only_for_two_tasks_in_a_row(self) -> None:
        self.start_worker({"t": {"url": self.endpoint.url}, "other": {"url": self.endpoint.url}})

        def fail_one_task() -> None:
            task = self.send(retryPolicy=retries(2, "3000s"))
            self.endpoint.next().respond(503, retry_after=3000)
            until(lambda: self.state(task) == "retryable")

        fail_one_task()
        self.deliver()
        fail_one_task()
        fail_one_task()
        paused = self.send()
        self.deliver(type="other")
        self.assertEqual(self.state(paused), "available")

    def test_without_retry_after_the_cooldown_is_the_backoff(self) -> None:
        http = {"url": self.endpoint.url, "cool": "type"}
        self.start_worker({"t": http, "other": http}, lease="12h")
        task = self.send(retryPolicy=retries(3, "1000s") | {"maxBackoff": "9000s", "multiplier": 9})
        self.endpoint.next().respond(503)
        until(lambda: self.state(task) == "retryable")
        paused = self.send()
        self.deliver(type="other")
        self.assertEqual(self.state(paused), "available")
        self.b.advance(1001)
        for _ in range(2):
            request = self.endpoint.next()
            request.respond(200 if request.headers["penstock-task-id"] == paused else 500)
        self.output(paused)
        self.assertEqual(self.get(task)["attempts"][0]["error"]["type"], "http 503")

    def test_a_timeout_or_a_cancellation_aborts_the_request(self) -> None:
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        impatient = {"url": f"http://127.0.0.1:{silent.getsockname()[1]}/", "timeout": "20ms"}
        self.start_worker({"t": {"url": self.endpoint.url, "timeout": "1h"}, "impatient": impatient})
        self.assertEqual(self.error_types(self.send(type="impatient")), ["http timeout"] * 2)
        task = self.send()
        self.endpoint.next()
        self.call("CancelTask", taskId=task)
        self.ends(task, "cancelled")
        self.assertTrue(self.endpoint.disconnected.wait(LIMIT))

    def test_the_run_timeout_ends_a_request_without_a_timeout(self) -> None:
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.start_worker({"t": {"url": f"http://127.0.0.1:{silent.getsockname()[1]}/"}})
        self.assertEqual(self.error_types(self.send(runTimeout="0.2s")), ["timeout"] * 2)

    def test_a_url_from_a_task_needs_an_allowed_prefix_and_address(self) -> None:
        url, port = self.endpoint.url, self.endpoint.port
        try:  # so that both addresses of localhost belong to this test
            self.enterContext(socket.socket(socket.AF_INET6)).bind(("::1", port))
        except OSError as failure:
            self.assertIn(failure.errno, (errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL))
        proxy = self.new_endpoint()
        handlers = {"t": {"allow": [f"http://*:{port}/hooks/"]}, "trusted": {"url": url}}
        self.start_worker(handlers, {"http_proxy": f"http://127.0.0.1:{proxy.port}", "no_grpc_proxy": "127.0.0.1"})
        task = self.send(type="trusted", headers={"penstock-url": proxy.url})
        self.endpoint.next().respond()  # leaves a connection that the other handler must not use
        self.output(task)
        for headers, problem in [
            ({}, "needs the header"),
            ({"penstock-url": url + "../admin"}, "matches no entry"),
            ({"penstock-url": proxy.url}, "matches no entry"),
            ({"penstock-url": url}, "allow_networks"),
            ({"penstock-url": f"http://localhost:{port}/hooks/"}, "allow_networks"),
        ]:
            (error,) = self.errors(self.send(headers=headers))
            self.assertIn(problem, error["message"])
        self.assertEqual((self.endpoint.connections, proxy.connections), (1, 0))

    def test_a_configured_proxy_is_never_bypassed(self) -> None:
        url, proxy = self.endpoint.url, self.new_endpoint()
        self.start_worker({"t": {"allow": [url], "proxy": f"http://127.0.0.1:{proxy.port}"}}, {"no_proxy": "*"})
        task = self.send(headers={"penstock-url": url})
        self.assertEqual(proxy.next().respond().target, url)
        self.output(task)


if __name__ == "__main__":
    main()
