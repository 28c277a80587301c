"""The SQS port at the HTTP level: both protocols, malformed requests, queue URLs, disconnects and options."""

import json
import subprocess
import uuid
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, build_opener

from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until
from raw_http import FORM, Port, target
from sqs_case import SharedSqsCase, SqsCase, bodies, name_of

AWKWARD = "a\r\nb\t<&>\"']]> +%20=\\ \u00e4\U0001f600"
INVALID = (400, "InvalidParameterValue")


class Protocols(SharedSqsCase):
    def setUp(self) -> None:
        self.port = Port(self.b.sqs_port)
        self.url = self.create()
        self.path = urlsplit(self.url).path

    def test_text_survives_both_protocols(self) -> None:
        self.port.query("SendMessage", {"MessageBody": AWKWARD}, self.path)
        self.assertEqual(bodies(self.receive(self.url, VisibilityTimeout=3600)), [AWKWARD])
        self.send(self.url, AWKWARD)
        response = self.port.send("", {}, f"{self.path}?Action=ReceiveMessage", "GET")
        self.assertEqual(response.texts("Body"), [AWKWARD])
        self.assertEqual(response.texts("RequestId"), [response.headers["x-amzn-RequestId"]])
        self.assertNotRegex(response.body, rb">\s+<")  # Indentation hangs the .NET SDK.

    def test_errors_have_a_shape_and_a_query_code(self) -> None:
        code = "AWS.SimpleQueueService.NonExistentQueue"
        response = self.port.json("GetQueueUrl", QueueName="missing")
        self.assertEqual(response.json()["__type"], "com.amazonaws.sqs#QueueDoesNotExist")
        self.assertEqual(response.headers["x-amzn-query-error"], f"{code};Sender")
        self.assertEqual(uuid.UUID(response.headers["x-amzn-RequestId"]).version, 4)
        self.assertEqual(self.port.query("GetQueueUrl", {"QueueName": "missing"}).error(), (400, code))

    def test_only_required_members_appear_when_empty(self) -> None:
        self.assertEqual(self.port.json("ReceiveMessage", QueueUrl=self.url).body, b"{}")
        self.assertEqual(self.port.json("ListDeadLetterSourceQueues", QueueUrl=self.url).json(), {"queueUrls": []})
        self.assertEqual(self.port.query("ReceiveMessage", {}, self.path).texts("ReceiveMessageResult"), [""])

    def test_query_lists_follow_their_indexes(self) -> None:
        url = self.create(fifo=True, ContentBasedDeduplication=True)
        numbers = [str(number) for number in range(1, 11)]
        parameters = {
            f"SendMessageBatchRequestEntry.{number}.{member}": value
            for number in sorted(numbers)
            for member, value in {"Id": number, "MessageBody": number, "MessageGroupId": "g"}.items()
        }
        self.assertEqual(self.port.query("SendMessageBatch", {"QueueUrl": url, **parameters}).texts("Id"), numbers)
        self.assertEqual(bodies(self.receive(url)), numbers)

    def test_query_maps_and_binary_values(self) -> None:
        self.port.query("TagQueue", {"Tag.Key": "k", "Tag.Value": "v"}, self.path)
        self.assertIn(b"<Tag><Key>k</Key><Value>v</Value></Tag>", self.port.query("ListQueueTags", {}, self.path).body)
        attribute = {"Name": "a", "Value.DataType": "Binary", "Value.BinaryValue": "AP8="}
        parameters = {f"MessageAttribute.1.{name}": value for name, value in attribute.items()}
        self.port.query("SendMessage", {"MessageBody": "x", **parameters}, self.path)
        [message] = self.receive(self.url)
        self.assertEqual(message["MessageAttributes"], {"a": {"DataType": "Binary", "BinaryValue": b"\0\xff"}})

    def test_an_unpaired_surrogate_fails_only_its_entry(self) -> None:
        entries = [{"Id": "bad", "MessageBody": "\ud83d\u00e4"}, {"Id": "good", "MessageBody": "x"}]
        result = self.port.json("SendMessageBatch", QueueUrl=self.url, Entries=entries).json()
        self.assertEqual([(one["Id"], one["Code"]) for one in result["Failed"]], [("bad", "InvalidMessageContents")])
        self.assertEqual(bodies(self.receive(self.url)), ["x"])

    def test_malformed_requests(self) -> None:
        send, malformed = target("SendMessage"), (400, "MalformedInput")
        cases: list[tuple[str | bytes, dict[str, str], tuple[int, str]]] = [
            ('{"MessageBody":', send, malformed),
            ("[]", send, malformed),
            ("[" * 100_000, send, malformed),
            (b'{"MessageBody":"\xff"}', send, malformed),
            ('{"MessageBody":5}', send, malformed),
            ('{"MessageBody":"x","DelaySeconds":1.5}', send, INVALID),
            ('{"MessageBody":"x","MessageAttributes":{"a":{"DataType":"Binary","BinaryValue":"!"}}}', send, INVALID),
            (json.dumps({"Entries": [{}] * 20_000}), target("SendMessageBatch"), INVALID),
            ("{}", target("Unknown"), (400, "InvalidAction")),
            ("Action=%00%FF%3C%EF%BF%BF", FORM, (400, "InvalidAction")),
            ("", FORM, (400, "MissingAction")),
            ("Action=SendMessage&MessageBody=100%", FORM, (404, "MalformedQueryString")),
            ("Action=SendMessage&MessageBody=a&MessageBody=b", FORM, INVALID),
            ("Action=ReceiveMessage&AttributeName.99999999999=All", FORM, INVALID),
        ]
        for body, headers, expected in cases:
            with self.subTest(body[:60]):
                self.assertEqual(self.port.send(body, headers, self.path).error(), expected)
        self.assertEqual(self.port.send("", {}, method="PUT").error(), (405, "MethodNotAllowed"))
        self.assertEqual(self.counts(self.url), (0, 0, 0))

    def test_the_largest_message_fits_with_the_longest_escapes(self) -> None:
        body = '{"MessageBody":"' + "\\u003c" * 2**20 + '"}'
        self.assertEqual(self.port.send(body, target("SendMessage"), self.path).status, 200)
        self.assertTrue(bodies(self.receive(self.url)) == ["<" * 2**20])

    def test_oversized_requests(self) -> None:
        self.assertEqual(self.port.send(" " * (9 << 20), target("SendMessage")).error(), INVALID)
        never_sent = {"Content-Length": str(2**40)}
        self.assertEqual(self.port.send("", FORM | never_sent).error(), INVALID)

    def test_queue_urls_use_the_host_of_the_request(self) -> None:
        for host, base in {"penstock:4566": "http://penstock:4566", "<b>": self.b.endpoint}.items():
            response = self.port.json("GetQueueUrl", {"Host": host}, QueueName=name_of(self.url))
            self.assertEqual(response.json(), {"QueueUrl": base + self.path})

    def test_web_pages_are_rejected(self) -> None:
        path = f"{self.path}?Action=SendMessage&MessageBody=x"
        for method, headers in [
            ("POST", {"Origin": "null"}),
            ("GET", {"Host": "rebound.example"}),
            ("GET", {"Sec-Fetch-Site": "cross-site"}),
        ]:
            self.assertEqual(self.port.send("", headers, path, method).status, 403)
        self.assertEqual(self.counts(self.url), (0, 0, 0))

    def test_an_sdk_retry_is_stored_once(self) -> None:
        headers = {"amz-sdk-invocation-id": str(uuid.uuid4())}
        for body in "aab":
            self.assertEqual(self.port.json("SendMessage", headers, QueueUrl=self.url, MessageBody=body).status, 200)
        self.assertEqual(bodies(self.receive(self.url)), ["a", "b"])

    def test_an_abandoned_poll_swallows_nothing(self) -> None:
        poll = self.port.poll(self.url)
        until(lambda: any(worker.get("waitingPolls") for worker in self.b.web("ListWorkers").get("workers", [])))
        poll.close()
        self.send(self.url)
        self.assertEqual(bodies(self.await_messages(self.url)), ["body"])


class Options(SqsCase):
    def test_url_account_region_and_metrics(self) -> None:
        self.start("--sqs.url", "https://sqs.example/a/", "--sqs.account", "123456789012", "--sqs.region", "local-1")
        port = Port(self.b.sqs_port)
        url = port.json("CreateQueue", QueueName="q").json()["QueueUrl"]
        self.assertEqual(url, "https://sqs.example/a/123456789012/q")
        unsigned = port.json("GetQueueAttributes", QueueUrl="q", AttributeNames=["QueueArn"]).json()
        self.assertEqual(unsigned["Attributes"], {"QueueArn": "arn:aws:sqs:local-1:123456789012:q"})
        self.assertEqual(self.arn("q"), "arn:aws:sqs:us-east-1:123456789012:q")
        port.json("Unknown")
        with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{self.b.http_port}/metrics") as response:
            metrics = response.read().decode()
        self.assertIn('penstock_sqs_requests_total{action="GetQueueAttributes",code="200"} 2\n', metrics)
        self.assertIn('penstock_sqs_requests_total{action="other",code="400"} 1\n', metrics)

    def test_invalid_options(self) -> None:
        for option, value, problem in [
            ("address", "0.0.0.0:9324", "TLS is not configured"),
            ("address", "127.0.0.1:7420", "already used"),
            ("account", "1", "expected 12 digits"),
            ("region", "a:b", "invalid region"),
            ("url", "sqs.example", "invalid URL"),
            ("key-file", "/dev/null", "is empty"),
            ("key-file", "/proc/sys/kernel/ostype", "shorter than 32 bytes"),
            ("key-file", "/dev/null", "has no effect without access.file"),
        ]:
            command = [str(BIN / "penstock-broker"), "--check-config", f"--sqs.{option}", value]
            checked = subprocess.run(command, capture_output=True, text=True)
            self.assertEqual(checked.returncode, 78)
            self.assertIn(problem, checked.stderr)


if __name__ == "__main__":
    main()
