"""Signature Version 4 with an access file. botocore signs the requests."""

import json
import tempfile
import time
from functools import partial
from pathlib import Path
from subprocess import PIPE, check_output

from botocore import UNSIGNED
from botocore.auth import SigV4Auth, SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import BotoCoreError

import aws
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until
from raw_http import Port, target
from sqs_case import SqsCase, bodies

MISMATCH = (403, "SignatureDoesNotMatch")
INCOMPLETE = (403, "IncompleteSignature")
RULES = """rules:
  - {who: [admin], queues: ['*'], rights: [all]}
  - {who: [producer], queues: [q], rights: [enqueue]}
  - {who: ['cert:shop'], queues: [q], rights: [enqueue]}
"""


def penstock(*arguments: str | Path) -> str:
    return check_output([BIN / "penstock", *arguments], text=True, stderr=PIPE)


class AccessFiles:
    def __init__(self, case: SqsCase) -> None:
        self.directory = Path(case.enterContext(tempfile.TemporaryDirectory()))
        self.rules, self.key = self.directory / "access.yaml", self.directory / "sqs.key"
        self.rules.write_text(RULES)
        self.admin = self.create("admin")
        self.options = ["--access.file", str(self.rules), "--sqs.key-file", str(self.key)]

    def create(self, who: str, *options: str) -> aws.Credentials:
        lines = penstock("access", "token", "create", who, "--file", self.rules, "--sqs", self.key, *options)
        variables = dict(line.split("=") for line in lines.splitlines())
        return aws.Credentials(variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"])


class Signatures(SqsCase):
    def setUp(self) -> None:
        self.files = AccessFiles(self)
        self.start(*self.files.options, dev=True)
        self.port = Port(self.b.sqs_port)
        self.sqs = self.client(self.b.endpoint, self.files.admin, region_name="eu-west-3")
        self.url = self.create("q")

    def sign(
        self,
        body: str,
        headers: dict[str, str],
        path: str = "/",
        service: str = "sqs",
        key: aws.Credentials | None = None,
    ) -> dict[str, str]:
        request = AWSRequest("POST", self.b.endpoint + path, headers, body.encode())
        SigV4Auth(Credentials(*(key or self.files.admin)), service, aws.REGION).add_auth(request)
        return dict(request.headers)

    def presign(self, path: str, seconds: int) -> str:
        request = AWSRequest("GET", self.b.endpoint + path)
        SigV4QueryAuth(Credentials(*self.files.admin), "sqs", aws.REGION, seconds).add_auth(request)
        return str(request.url).removeprefix(self.b.endpoint)

    def find_queue(self, key: aws.Credentials) -> tuple[int, str]:
        body = json.dumps({"QueueName": "q"})
        return self.port.send(body, self.sign(body, target("GetQueueUrl"), key=key)).error()

    def test_a_new_key_has_its_permissions_until_it_is_revoked(self) -> None:
        key = self.files.create("producer")
        producer = self.client(self.b.endpoint, key)
        producer.send_message(QueueUrl=self.url, MessageBody="x")
        self.rejected("AccessDenied", producer.receive_message, QueueUrl=self.url)
        self.assertEqual(bodies(self.receive(self.url)), ["x"])
        penstock("access", "token", "revoke", "producer", "--file", self.files.rules)
        until(lambda: self.find_queue(key) == (403, "InvalidClientTokenId"))

    def test_a_key_expires(self) -> None:
        key = self.files.create("producer", "--for", "1s")
        until(lambda: self.find_queue(key) == (403, "InvalidClientTokenId"))

    def test_wrong_or_missing_credentials(self) -> None:
        self.assertEqual(self.find_queue(self.files.admin._replace(secret_key="wrong")), MISMATCH)
        self.assertEqual(self.find_queue(aws.DUMMY), (403, "InvalidClientTokenId"))
        self.assertEqual(self.port.json("ListQueues").error(), (403, "MissingAuthenticationToken"))
        for header in ("AWS4-HMAC-SHA256", "Bearer x", "AWS4-HMAC-SHA256 Credential=,SignedHeaders=,Signature="):
            self.assertEqual(self.port.json("ListQueues", {"Authorization": header}).error(), INCOMPLETE)

    def test_the_access_file_reveals_no_secret(self) -> None:
        self.assertNotIn(self.files.admin.secret_key, self.files.rules.read_text())
        self.assertEqual(self.files.key.stat().st_mode & 0o777, 0o600)

    def test_the_signature_covers_the_request(self) -> None:
        body, path = json.dumps({"QueueUrl": "q"}), "/a%20b//c/?b=%2F&a="
        headers = self.sign(body, target("ReceiveMessage") | {"X-Note": "a   b"}, path)
        self.assertEqual(self.port.send(body, headers, path).status, 200)
        self.assertEqual(self.port.send(body + " ", headers, path).error(), MISMATCH)
        self.assertEqual(self.port.send(body, headers, path + "1").error(), MISMATCH)
        self.assertEqual(self.port.send(body, headers | target("DeleteQueue"), path).error(), MISMATCH)
        self.assertEqual(self.port.send(body, self.sign(body, {}) | target("DeleteQueue")).error(), INCOMPLETE)
        self.assertEqual(self.port.send(body, self.sign(body, target("DeleteQueue"), service="sns")).error(), MISMATCH)
        unsigned_payload = target("DeleteQueue") | {"X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
        self.assertEqual(self.port.send(body, self.sign(body, unsigned_payload)).error(), MISMATCH)

    def test_clock_skew(self) -> None:
        for seconds, message in {-1000: "Signature expired", 3600: "Signature not yet current"}.items():
            date = {"X-Amz-Date": time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() + seconds))}
            response = self.port.send("{}", self.sign("{}", target("ListQueues")) | date)
            self.assertEqual(response.error(), MISMATCH)
            self.assertIn(message, response.json()["message"])

    def test_presigned_urls(self) -> None:
        path = self.presign("/000000000000/q?Action=SendMessage&MessageBody=one%20%2B", 3600)
        self.assertEqual(self.port.send("", {}, path, "GET").status, 200)
        self.assertEqual(self.port.send("", {}, path.replace("=one", "=two"), "GET").error(), MISMATCH)
        self.assertEqual(bodies(self.receive(self.url)), ["one +"])
        short_lived = self.presign("/?Action=ListQueues", 1)
        until(lambda: b"Signature expired" in self.port.send("", {}, short_lived, "GET").body)

    def test_tls(self) -> None:
        tls = self.files.directory / "tls"
        penstock("tls", "init", tls)
        self.start(*self.files.options, "--tls.cert", f"{tls}/broker.pem", "--tls.key", f"{tls}/broker.key", dev=True)
        endpoint = f"https://localhost:{self.b.sqs_port}"
        self.sqs = self.client(endpoint, self.files.admin, ca_file=f"{tls}/ca.pem")
        self.assertEqual(self.create("q"), f"{endpoint}/000000000000/q")

    def test_mutual_tls(self) -> None:
        tls = self.files.directory / "tls"
        penstock("tls", "init", tls, "--client", "shop")
        options = ["--tls.cert", f"{tls}/broker.pem", "--tls.key", f"{tls}/broker.key"]
        self.start(*self.files.options, *options, "--tls.client-ca", f"{tls}/ca.pem", dev=True)
        connect = partial(self.client, f"https://localhost:{self.b.sqs_port}", ca_file=f"{tls}/ca.pem")
        certificate = (f"{tls}/shop.pem", f"{tls}/shop.key")
        self.assertRaises(BotoCoreError, connect(self.files.admin).list_queues)
        self.sqs = connect(self.files.admin, client_cert=certificate)
        url = self.create("q")
        unsigned = connect(client_cert=certificate, signature_version=UNSIGNED)
        unsigned.send_message(QueueUrl=url, MessageBody="x")
        self.rejected("AccessDenied", unsigned.receive_message, QueueUrl=url)
        self.rejected("InvalidClientTokenId", connect(aws.DUMMY, client_cert=certificate).list_queues)
        self.assertEqual([message["Attributes"]["SenderId"] for message in self.receive(url)], ["cert:shop"])

    def test_without_a_key_file_no_signature_is_accepted(self) -> None:
        self.start("--access.file", str(self.files.rules), dev=True)
        client = self.client(self.b.endpoint, self.files.admin)
        self.assertIn("sqs.key_file", self.rejected("InvalidClientTokenId", client.list_queues))


if __name__ == "__main__":
    main()
