"""Unusual servers and networks, mostly from bug reports of other webhook senders."""

import gzip
import time
import zlib

from standardwebhooks import Webhook

from harness.tiers import main
from harness.waiting import until
from push_case import SECRET, PushCase, retries

CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
UNFRAMED_JSON = b"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n"


class Protocol(PushCase):
    def setUp(self) -> None:
        super().setUp()
        self.with_clock("--limits.result", "4KiB")

    def test_a_refused_connection_is_retried_and_recorded(self) -> None:  # hookdeck/outpost #600, inngest #432
        origin = f"http://127.0.0.1:{self.reserve_port()}"
        self.push(url=origin + "/hush?hush")
        errors = self.errors(self.send())
        self.assertEqual([error["type"] for error in errors], ["http connection"] * 2)
        self.assertRegex(errors[0]["message"], f"^{origin}: .*connect")
        self.assertNotIn("hush", str(errors))

    def test_a_retry_is_signed_again(self) -> None:  # reapit/foundations #10219
        self.push(secret_file=self.write("secret", SECRET))
        task = self.send(retryPolicy=retries(1))
        first = self.endpoint.next().respond(500)
        self.errors(task)
        until(lambda: int(time.time()) > int(first.headers["webhook-timestamp"]))
        self.call("RetryTask", taskId=task)
        second = self.endpoint.next().respond()
        Webhook(SECRET).verify(second.body, second.headers)
        self.assertGreater(int(second.headers["webhook-timestamp"]), int(first.headers["webhook-timestamp"]))
        self.assertEqual(second.headers["webhook-id"], first.headers["webhook-id"])
        self.assertEqual(second.headers["penstock-attempt"], "2")  # nodejs-tasks #344: the count never changed
        self.assertNotIn(".", second.headers["webhook-id"])

    def test_no_redirect_is_followed(self) -> None:  # vantage-point #49: the GET that followed counted as a delivery
        self.push()
        elsewhere = self.new_endpoint()
        task = self.send(retryPolicy=retries(3))
        for status in (301, 302, 303):
            self.endpoint.next().respond(status, location=elsewhere.url)
        self.assertEqual(self.error_types(task), ["http 301", "http 302", "http 303"])
        self.assertEqual(elsewhere.connections, 0)

    def test_the_result_is_decoded(self) -> None:
        self.push()
        for response in [
            CHUNKED + b"2\r\nre\r\n4\r\nsult\r\n0\r\nTrailer: 1\r\n\r\n",
            b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" + CHUNKED + b"6\r\nresult\r\n0\r\n\r\n",
        ]:
            task = self.send()
            self.endpoint.next().write(response)
            self.assertEqual(self.output(task), b"result")
        for encoding, body in [
            ("gzip", gzip.compress(b"result")),
            ("GZIP", gzip.compress(b"re") + gzip.compress(b"sult")),
            ("deflate", zlib.compress(b"result")),
            ("deflate", zlib.compress(b"result", wbits=-15)),
        ]:
            task = self.send()
            self.endpoint.next().respond(200, body, content_encoding=encoding)
            self.assertEqual(self.output(task), b"result")
        task = self.send()
        self.endpoint.next().write(UNFRAMED_JSON + rb'{"a": ["\"[", "\\"]}').disconnect()
        self.assertEqual(self.result(task), {"a": ['"[', "\\"]})
        task = self.send()
        self.endpoint.next().write(b"HTTP/1.0 200 OK\r\n\r\nresult").disconnect()
        self.assertEqual(self.output(task), b"result")

    def test_a_corrupt_body_is_never_a_result(self) -> None:  # inngest #1155 and #1913
        self.push()
        for send in (
            lambda request: request.write(CHUNKED + b"2\r\nre\r\n").disconnect(),
            lambda request: request.write(CHUNKED + b"2\r\nre\r\nnot a size\r\n"),
            lambda request: request.respond(200, b"not compressed", content_encoding="gzip"),
            lambda request: request.respond(200, gzip.compress(bytes(1_000_000)), content_encoding="gzip"),
            lambda request: request.respond(200, gzip.compress(bytes(range(256)))[:100], content_encoding="gzip"),
            lambda request: request.respond(200, b"unknown", content_encoding="compress"),
            lambda request: request.write(b"HTTP/1.1 200 OK\r\nContent-Ty").disconnect(),
            lambda request: request.write(UNFRAMED_JSON).disconnect(),
            lambda request: request.write(UNFRAMED_JSON + b'{"price": 4').disconnect(),
        ):
            task = self.send()
            send(self.endpoint.next())
            self.assert_unavailable(task)
            self.assertIn("the body is not stored", self.task_log(task))

    def test_oversized_headers_are_named(self) -> None:
        self.push()
        for size, count in ((110_000, 1), (90_000, 3)):
            task = self.send()
            self.endpoint.next().write(b"HTTP/1.1 200 OK\r\n" + (b"A: " + b"a" * size + b"\r\n") * count)
            self.assert_unavailable(task)
            self.assertIn("headers exceed 100 KiB in one line or 256 KiB in total", self.task_log(task))

    def test_only_a_final_status_counts(self) -> None:
        self.push()
        for response in (b"", b"HTTP/1.1 100 Continue\r\n\r\n"):
            self.deliver()  # leaves the status 200 in the client
            task = self.send(retryPolicy=retries(1))
            self.endpoint.next().write(response).disconnect()
            self.assertEqual(self.error_types(task), ["http connection"], response)

    def test_the_status_of_a_proxy_tunnel_is_not_a_response(self) -> None:
        proxy = self.new_endpoint()
        self.push(url=self.endpoint.url.replace("http:", "https:"), proxy=f"http://user:hush@127.0.0.1:{proxy.port}")
        task = self.send(retryPolicy=retries(3))
        proxy.next().write(b"HTTP/1.1 200 OK\r\n").disconnect()
        proxy.next().write(b"HTTP/1.1 200 OK\r\n\r\n").disconnect()
        proxy.next().respond(410)
        self.assertEqual(self.error_types(task), ["http connection"] * 3)
        self.assertNotIn("hush", str(self.errors(task)))

    def test_a_closed_idle_connection_costs_no_attempt(self) -> None:
        self.push()
        self.deliver().disconnect()
        self.assertEqual(self.deliver().headers["penstock-attempt"], "1")

    def test_retry_after_delays_only_the_task_for_other_statuses(self) -> None:
        self.start_worker({"t": {"url": self.endpoint.url}}, lease="12h")
        task = self.send()
        self.endpoint.next().respond(502, retry_after=1000)
        for _ in range(3):
            self.deliver()
        self.assertEqual(self.state(task), "retryable")
        self.b.advance(1001)
        self.endpoint.next().respond()
        self.output(task)


if __name__ == "__main__":
    main()
