"""A real broker with an SQS port, and the base classes of the tests that call it."""

import json
import signal
import time
import uuid
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, ClassVar

from botocore.exceptions import ClientError

import aws
from harness.broker import Broker, Case
from harness.ports import reserved_port
from harness.waiting import LIMIT

Message = dict[str, Any]


class SqsBroker(Broker):
    """The SQS port stays the same across restarts."""

    def __init__(self, *options: str, **more: Any) -> None:
        self._reservation = ExitStack()
        self.sqs_port = self._reservation.enter_context(reserved_port())
        self.endpoint = f"http://127.0.0.1:{self.sqs_port}"
        super().__init__("--sqs.address", f"127.0.0.1:{self.sqs_port}", *options, **more)

    def close(self, verify: bool = False) -> None:
        with self._reservation:
            super().close(verify)

    def restart(self, how: signal.Signals = signal.SIGKILL) -> None:
        self.stop(how)
        self.start()


class SqsCase(Case):
    """The helpers use the boto3 client `sqs`."""

    b: SqsBroker
    sqs: Any

    def start(self, *options: str, **more: Any) -> SqsBroker:
        """Starts a broker for this test alone. Its store is verified afterwards, unless `dev` is set."""
        self.b = SqsBroker(*options, **more)
        self.addCleanup(self.b.close, verify=not more.get("dev"))
        self.sqs = self.client(self.b.endpoint)
        return self.b

    def client(self, endpoint: str, credentials: aws.Credentials = aws.DUMMY, **config: Any) -> Any:
        client = aws.client(endpoint, credentials, **config)
        self.addCleanup(client.close)
        return client

    def create(self, name: str = "", fifo: bool = False, **attributes: object) -> str:
        """Returns the queue's URL. The default name is unique. Attributes other than strings are sent as JSON."""
        name = name or unique_name(fifo)
        if name.endswith(".fifo"):
            attributes.setdefault("FifoQueue", True)
        strings = {key: value if isinstance(value, str) else json.dumps(value) for key, value in attributes.items()}
        return str(self.sqs.create_queue(QueueName=name, Attributes=strings)["QueueUrl"])

    def create_with_redrive(self, target: str, receives: int = 1, **attributes: Any) -> str:
        policy = {"deadLetterTargetArn": self.arn(target), "maxReceiveCount": receives}
        return self.create(fifo=target.endswith(".fifo"), RedrivePolicy=policy, **attributes)

    def task(self, message: Message) -> dict[str, Any]:
        return dict(self.b.web("GetTask", {"taskId": message["MessageId"]})["task"])

    def lease(self, url: str) -> dict[str, Any]:
        """Takes one task for 10 minutes, as a native pull worker."""
        (delivery,) = self.b.web("Lease", {"queues": [name_of(url)], "duration": "600s", "wait": "60s"})["deliveries"]
        return {key: delivery[key] for key in ("taskId", "fencingToken")}

    def fail_natively(self, url: str, **fields: Any) -> None:
        """Without `fields`, rejects the task."""
        failure = {"error": {"message": "cannot decode"}} | (fields or {"reject": True})
        outcomes = [self.lease(url) | {"failed": failure}]
        self.assertEqual(self.b.web("Finish", {"queue": name_of(url), "outcomes": outcomes}), {})

    def attributes(self, url: str) -> dict[str, str]:
        return dict(self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"])

    def arn(self, url: str) -> str:
        return self.attributes(url)["QueueArn"]

    def counts(self, url: str) -> tuple[int, ...]:
        """The numbers of visible, in-flight and delayed messages."""
        attributes = self.attributes(url)
        return tuple(int(attributes[f"ApproximateNumberOfMessages{kind}"]) for kind in ("", "NotVisible", "Delayed"))

    def send(self, url: str, body: str = "body", **fields: Any) -> Message:
        return dict(self.sqs.send_message(QueueUrl=url, MessageBody=body, **fields))

    def receive(self, url: str, **fields: Any) -> list[Message]:
        """One call for up to 10 messages with all their attributes."""
        defaults = {"MaxNumberOfMessages": 10, "AttributeNames": ["All"], "MessageAttributeNames": ["All"]}
        return list(self.sqs.receive_message(QueueUrl=url, **(defaults | fields)).get("Messages", []))

    def await_messages(self, url: str, count: int = 1, **fields: Any) -> list[Message]:
        """Long polls until it has received `count` messages."""
        messages: list[Message] = []
        deadline = time.monotonic() + LIMIT
        while missing := count - len(messages):
            self.assertLess(time.monotonic(), deadline, f"expected {count} messages, received {messages}")
            messages += self.receive(url, MaxNumberOfMessages=min(missing, 10), WaitTimeSeconds=20, **fields)
        return messages

    def delete(self, url: str, message: Message) -> None:
        self.sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])

    def change_visibility(self, url: str, message: Message, seconds: int) -> None:
        receipt = message["ReceiptHandle"]
        self.sqs.change_message_visibility(QueueUrl=url, ReceiptHandle=receipt, VisibilityTimeout=seconds)

    def rejected(self, code: str, call: Callable[..., object], /, *arguments: Any, **fields: Any) -> str:
        """Checks the Query error code, which boto3 reports in both protocols, and returns the error message."""
        with self.assertRaises(ClientError) as caught:
            call(*arguments, **fields)
        error = caught.exception.response["Error"]
        self.assertEqual(error["Code"], code, error)
        return str(error["Message"])


class SharedSqsCase(SqsCase):
    """All tests of a class share one broker with --dev, whose clock `self.b.advance` moves."""

    OPTIONS: ClassVar[tuple[str, ...]] = ()

    @classmethod
    def setUpClass(cls) -> None:
        cls.b = SqsBroker(*cls.OPTIONS, dev=True)
        cls.addClassCleanup(cls.b.close)
        cls.sqs = aws.client(cls.b.endpoint)
        cls.addClassCleanup(cls.sqs.close)


def unique_name(fifo: bool = False) -> str:
    return f"q{uuid.uuid4().hex}{'.fifo' if fifo else ''}"


def name_of(url: str) -> str:
    return url.rpartition("/")[2]


def bodies(messages: list[Message]) -> list[str]:
    return [message["Body"] for message in messages]
