"""Push over TLS and HTTP/2, as cloud functions receive it. nginx passes the requests on to the test's endpoint."""

import random
import subprocess
from contextlib import ExitStack
from typing import Any

from standardwebhooks import Webhook

from harness.ports import reserved_port
from harness.tiers import main, slow
from harness.waiting import LIMIT
from push_case import SECRET, PushCase, retries, running

NGINX = """
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {{}}
http {{
  access_log off;
  client_body_temp_path body; proxy_temp_path proxy;
  fastcgi_temp_path unused; uwsgi_temp_path unused; scgi_temp_path unused;
  server {{
    listen {address} ssl http2;
    ssl_certificate cert; ssl_certificate_key key;
    {directives}
    location / {{
      proxy_pass http://127.0.0.1:{upstream};
      proxy_read_timeout 1h;
      proxy_set_header X-Protocol $server_protocol;
      proxy_set_header X-Connection $connection;
    }}
  }}
}}
"""


class Http2(PushCase):
    def setUp(self) -> None:
        super().setUp()
        self.with_clock()
        command = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -out cert -keyout key -addext"
        subprocess.run(
            [*command.split(), "subjectAltName=IP:127.0.0.1,IP:::1"], cwd=self.files, check=True, capture_output=True
        )
        self.tls = {"ca": str(self.files / "cert")}
        self.nginx = self.enterContext(ExitStack())

    def serve(self, directives: str = "", host: str = "127.0.0.1") -> str:
        """Starts nginx, and returns its URL."""
        port = self.enterContext(reserved_port(host.strip("[]")))
        self.listen_address, address = (host.strip("[]"), port), f"{host}:{port}"
        self.write("nginx.conf", NGINX.format(address=address, directives=directives, upstream=self.endpoint.port))
        self.start_nginx()
        return f"https://{address}/"

    def start_nginx(self) -> None:
        process = self.nginx.enter_context(running("nginx", "-e", "stderr", "-p", self.files, "-c", "nginx.conf"))
        self.await_listening(process, self.listen_address)

    def push_through_nginx(self, directives: str = "", **http: Any) -> None:
        self.push(url=self.serve(directives), tls=self.tls, **http)

    def test_bodies_exceed_the_flow_control_window(self) -> None:
        self.push_through_nginx(secret_file=self.write("secret", SECRET))
        connections = set()
        for size in (0, 450_000, 32_767, 450_000):
            body = b'"%s"' % random.Random(size).randbytes(size).hex().encode()
            task = self.send(body)
            request = self.endpoint.next()
            self.assertEqual(request.headers["x-protocol"], "HTTP/2.0")
            Webhook(SECRET).verify(request.body, request.headers)
            request.respond(200, request.body)
            self.assertEqual(self.output(task), body)
            connections.add(request.headers["x-connection"])
        self.assertEqual(len(connections), 1)

    def test_retry_after(self) -> None:
        self.start_worker({"t": {"url": self.serve(), "tls": self.tls, "cool": "none"}}, lease="12h")
        task = self.send()
        self.endpoint.next().respond(429, retry_after=1000)
        self.deliver()
        self.assertEqual(self.state(task), "retryable")
        self.b.advance(1001)
        self.endpoint.next().respond()
        self.output(task)

    def test_goaway_and_restarts_cost_no_attempt(self) -> None:
        self.push_through_nginx("keepalive_requests 2;")
        for _ in range(2):
            requests = [self.deliver() for _ in range(5)]
            self.assertEqual({request.headers["penstock-attempt"] for request in requests}, {"1"})
            self.assertEqual(len({request.headers["x-connection"] for request in requests}), 3)
            self.nginx.close()
            self.start_nginx()

    def test_a_response_before_the_end_of_the_upload(self) -> None:
        self.push_through_nginx("client_max_body_size 1k;")
        self.assertEqual(self.error_types(self.send(bytes(900_000))), ["http 413"] * 2)
        self.assertEqual(self.deliver().headers["penstock-attempt"], "1")

    @slow
    def test_an_oversized_result_does_not_affect_the_next_task(self) -> None:
        self.push_through_nginx()
        task = self.send()
        self.endpoint.next().respond(200, bytes((1 << 20) + 1), content_length=5 << 20)
        self.assertEqual(self.output(task), b"")
        task = self.send(retryPolicy=retries(1))
        self.endpoint.next().respond(200, b"next")
        self.assertEqual(self.output(task), b"next")

    @slow
    def test_a_connection_is_not_reused_after_a_timeout(self) -> None:
        """A firewall may have dropped it, and then every later attempt would time out too."""
        self.push_through_nginx(timeout="5s")
        task = self.send()
        first, second = self.endpoint.next(), self.endpoint.next()
        self.assertNotEqual(first.headers["x-connection"], second.headers["x-connection"])
        self.assertEqual(self.error_types(task), ["http timeout"] * 2)

    def test_cancellation_aborts_the_request_and_its_connection(self) -> None:
        self.push_through_nginx(timeout="1h")
        task = self.send()
        cancelled = self.endpoint.next()
        self.call("CancelTask", taskId=task)
        self.assertTrue(self.endpoint.disconnected.wait(LIMIT))
        self.assertNotEqual(self.deliver().headers["x-connection"], cancelled.headers["x-connection"])

    def test_an_ipv6_address_must_be_in_allow_networks(self) -> None:
        url = self.serve(host="[::1]")
        http = {"allow": [url], "tls": self.tls}
        self.start_worker({"t": http | {"allow_networks": ["::1"]}, "ipv4": http | {"allow_networks": ["127.0.0.0/8"]}})
        self.deliver(headers={"penstock-url": url})
        (error,) = self.errors(self.send(type="ipv4", headers={"penstock-url": url}))
        self.assertIn("neither public nor in allow_networks", error["message"])


if __name__ == "__main__":
    main()
