"""The SQS endpoint, in the JSON protocol and without an SDK."""

import itertools
import json
import uuid
from typing import Any, override

from interface import Absent, Handler, Interface, Json, only, require
from server import Server
from via_http import Connection


class Sqs(Interface):
    def __init__(self, server: Server) -> None:
        super().__init__()
        self._port = server.sqs_port
        self.connection = Connection(self._port)

    def url(self, queue: str) -> str:
        return f"http://127.0.0.1:{self._port}/000000000000/{queue}"

    def act(self, action: str, queue: str = "", **members: Any) -> Any:
        self.used.add(action)
        body = json.dumps(members | ({"QueueUrl": self.url(queue)} if queue else {})).encode()
        headers = {"Content_Type": "application/x-amz-json-1.0", "X_Amz_Target": f"AmazonSQS.{action}"}
        response = json.loads(self.connection.send("/", body, **headers) or "{}")
        require(not response.get("Failed"), f"{action}: {response}")
        return response

    def act_on_batch(self, action: str, queue: str, entries: list[Json]) -> list[Json]:
        if len(entries) == 1:
            return [self.act(action, queue, **entries[0])]
        numbered = [entry | {"Id": str(number)} for number, entry in enumerate(entries)]
        return list(self.act(f"{action}Batch", queue, Entries=numbered)["Successful"])

    @override
    def call(self, method: str, /, **request: Any) -> Any:
        """Responses have the fields of the API that the features check."""
        match method, request:
            case ("Enqueue", {"task": task}):
                return self.call("EnqueueMany", tasks=[task])
            case ("EnqueueMany", {"tasks": tasks}):
                batches = itertools.batched(map(_message, tasks), 10, strict=False)
                sent = [self.act_on_batch("SendMessage", tasks[0]["queue"], list(batch)) for batch in batches]
                return [{"task_id": message["MessageId"]} for message in itertools.chain(*sent)]
            case ("CreateQueue", {"queue": {"name": name}}):
                return {"name": self.act("CreateQueue", QueueName=name)["QueueUrl"].rpartition("/")[2]}
            case ("GetQueue", {"name": name}) if len(request) == 1:
                attributes = self.act("GetQueueAttributes", name, AttributeNames=["All"])["Attributes"]
                return {"name": attributes["QueueArn"].rpartition(":")[2]}
            case ("ListQueues", {"page_size": size}):
                return [{"name": url} for url in self.act("ListQueues", MaxResults=size)["QueueUrls"]]
            case ("PurgeQueue" | "DeleteQueue", {"name": name}):
                return self.act(method, name)
        return super().call(method)

    @override
    def work(self, queue: str, count: int, handler: Handler) -> None:
        if handler.outcome not in ("done", "retry") or handler != Handler(outcome=handler.outcome, slots=handler.slots):
            raise Absent("a consumer can only delete or return a message")
        while count > 0:
            returned, deleted = list[Json](), list[Json]()
            for message in self.receive(queue, min(count, handler.slots, 10)):
                receipt = {"ReceiptHandle": message["ReceiptHandle"]}
                if handler.outcome == "retry" and message["Attributes"]["ApproximateReceiveCount"] == "1":
                    returned.append(receipt | {"VisibilityTimeout": 0})
                else:
                    deleted.append(receipt)
            for action, entries in (("ChangeMessageVisibility", returned), ("DeleteMessage", deleted)):
                if entries:
                    self.act_on_batch(action, queue, entries)
            count -= len(deleted)

    def receive(self, queue: str, limit: int) -> list[Json]:
        names = {"AttributeNames": ["All"], "MessageAttributeNames": ["All"]}
        response = self.act("ReceiveMessage", queue, MaxNumberOfMessages=limit, WaitTimeSeconds=20, **names)
        require(bool(response.get("Messages")), f"{queue} has no visible message")
        return list(response["Messages"])

    @override
    def close(self) -> None:
        self.connection.close()


def _message(task: Json) -> Json:
    supported = {"queue", "type", "payload", "content_type", "headers", "delay", "group", "key"}
    is_fifo = task["queue"].endswith(".fifo")
    only(task, supported | ({"unique_key"} if is_fifo else set()))
    only(task.get("unique_key", {}), {"key"})
    message = {"MessageBody": task["payload"].decode()}
    if "delay" in task:
        message["DelaySeconds"] = int(float(task["delay"].removesuffix("s"))) or 1
    if is_fifo or "group" in task:
        message["MessageGroupId"] = task.get("key") or task.get("group") or uuid.uuid4().hex
    if is_fifo:
        message["MessageDeduplicationId"] = task.get("unique_key", {}).get("key") or uuid.uuid4().hex
    if "headers" in task:
        headers = task["headers"].items()
        message["MessageAttributes"] = {name: {"DataType": "String", "StringValue": value} for name, value in headers}
    return message
