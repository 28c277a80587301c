"""Signed requests through nginx, which terminates TLS and has the manual's configuration."""

import re
import shutil
import socket
import ssl
from contextlib import closing
from http.client import HTTPSConnection
from urllib.parse import urlsplit

from botocore.auth import SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

import aws
from harness.tiers import main
from harness.waiting import until
from programs import HERE, running
from signature_test import AccessFiles, penstock
from sqs_case import SqsCase, bodies

CONFIG = """
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
  access_log off;
  client_body_temp_path body;
  proxy_temp_path proxy;
  fastcgi_temp_path fastcgi;
  scgi_temp_path scgi;
  uwsgi_temp_path uwsgi;
  server {{
    listen 127.0.0.1:{port} ssl;
    ssl_certificate broker.pem;
    ssl_certificate_key broker.key;
    {location}
  }}
}}
"""
[LOCATION] = re.findall(r"```nginx\n(.*?)```", (HERE / "../../../docs/guides/sqs.md").read_text(), re.DOTALL)


class Nginx(SqsCase):
    def start_proxy(self, location: str) -> None:
        self.files, port = AccessFiles(self), self.reserve_port()
        directory = self.files.directory / "tls"
        self.endpoint = f"https://localhost:{port}"
        self.start(*self.files.options, "--sqs.url", self.endpoint, "--still-clock", dev=True)
        penstock("tls", "init", directory)
        location = re.sub(r"proxy_pass [^;]+", f"proxy_pass {self.b.endpoint}", location)
        (directory / "nginx.conf").write_text(CONFIG.format(port=port, location=location))
        program = shutil.which("nginx") or "/usr/sbin/nginx"
        nginx = self.enterContext(running(program, "-p", directory, "-c", "nginx.conf", "-e", "stderr"))

        def listens() -> bool:
            self.assertIsNone(nginx.poll())
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        until(listens)
        self.ca_file = str(directory / "ca.pem")
        self.sqs = self.client(self.endpoint, self.files.admin, ca_file=self.ca_file)

    def is_polled(self) -> bool:
        workers = self.b.web("ListWorkers", token=self.files.admin.secret_key).get("workers", [])
        return any(worker.get("waitingPolls") for worker in workers)

    def test_the_largest_message(self) -> None:
        self.start_proxy(LOCATION)
        url, body = self.create("q"), "\u00e4" * 2**19
        self.assertEqual(url, f"{self.endpoint}/000000000000/q")
        self.send(url, body)
        self.assertTrue(bodies(self.receive(url)) == [body])

    def test_a_disconnect_reaches_the_broker(self) -> None:
        self.start_proxy(LOCATION)
        url = self.create("q")
        request = AWSRequest("GET", f"{url}?Action=ReceiveMessage&WaitTimeSeconds=20")
        SigV4QueryAuth(Credentials(*self.files.admin), "sqs", aws.REGION).add_auth(request)
        context = ssl.create_default_context(cafile=self.ca_file)
        with closing(HTTPSConnection(urlsplit(url).netloc, context=context)) as poll:
            poll.request("GET", request.url.removeprefix(self.endpoint))
            until(self.is_polled)
        until(lambda: not self.is_polled())  # The broker's clock stands still, so the wait cannot have ended.
        self.send(url)
        self.assertEqual(self.counts(url), (1, 0, 0))

    def test_the_error_names_a_rewritten_host(self) -> None:
        self.start_proxy(re.sub(r"proxy_set_header Host .*", "", LOCATION))
        self.assertIn("Host header", self.rejected("SignatureDoesNotMatch", self.create))


if __name__ == "__main__":
    main()
