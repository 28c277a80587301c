"""A real broker on free ports, and the two ways to call it: JSON over HTTP, and gRPC."""

import base64
import hashlib
import http.client
import json
import queue
import signal
import struct
import subprocess
import tempfile
import unittest
from pathlib import Path

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

from harness.launcher import BrokerProcess
from harness.paths import BIN, BUILD
from harness.ports import reserved_port
from harness.waiting import LIMIT

POOL = descriptor_pool.DescriptorPool()
METHODS = {}  # By their short names.
STREAMS = {}  # Whether the requests, and the answers, of each are a stream.
for _file in descriptor_pb2.FileDescriptorSet.FromString((BUILD / "proto/api.descriptors").read_bytes()).file:
    POOL.Add(_file)
    for _service in _file.service:
        STREAMS |= {m.name: (m.client_streaming, m.server_streaming) for m in _service.method}
        if _service.name != "DevService":
            METHODS |= POOL.FindServiceByName(f"penstock.v1.{_service.name}").methods_by_name


def class_of(descriptor):
    if hasattr(message_factory, "GetMessageClass"):  # From Protobuf 4.22 on.
        return message_factory.GetMessageClass(descriptor)
    return message_factory.MessageFactory(POOL).GetPrototype(descriptor)


def path_of(method):
    return f"/{METHODS[method].containing_service.full_name}/{method}"


def b64(text):
    return base64.b64encode(text if isinstance(text, bytes) else text.encode()).decode()


def envelope(message):
    text = json.dumps(message).encode()
    return struct.pack(">BI", 0, len(text)) + text


class Refused(Exception):
    def __init__(self, code, message):
        super().__init__(f"{code}: {message}")
        self.code, self.message = code, message


class Broker:
    def __init__(self, *options, access=None, dev=False, programs=BIN):
        self._folder = tempfile.TemporaryDirectory(prefix="penstock_web_")
        self.folder = Path(self._folder.name)
        self.options = [word for port in ("grpc", "http", "web") for word in (f"--{port}.address", "127.0.0.1:0")]
        self.options += ["--disk.watermark", "0", "--disk.ballast", "0", "--log.level", "info", *options]
        self.options += ["--dev"] if dev else ["--data-dir", str(self.folder / "data")]
        if access is not None:
            self.write_access(access)
            self.options += ["--access.file", str(self.folder / "access.yaml")]
        self.start(programs)

    def start(self, programs=BIN):
        log = self.folder / "broker.log"
        process = self.process = BrokerProcess(*self.options, log=log, programs=programs, stdout=subprocess.PIPE)
        self.grpc_port, self.http_port, self.web_port = process.grpc_port, process.http_port, process.web_port
        self.channel = grpc.insecure_channel(f"127.0.0.1:{self.grpc_port}", [("grpc.enable_http_proxy", 0)])

    @property
    def log(self):
        """The lines logged since the last start."""
        return self.process.log().splitlines(keepends=True)

    def stop(self, how=signal.SIGTERM):
        self.channel.close()
        code = self.process.stop(how)
        # A sanitizer ends it with another code.
        assert code == (0 if how == signal.SIGTERM else -how), self.process.log()

    def close(self, verify=False):
        with self._folder:
            self.stop()
            if verify:
                command = [BIN / "penstock-broker", "--data-dir", self.folder / "data", "--verify"]
                verified = subprocess.run(command, capture_output=True, text=True)
                assert verified.returncode == 0, verified.stdout + verified.stderr

    def write_access(self, rules, ends=None):
        """Each principal's token is its name; `ends` has other ends than the far one."""
        names = {who for rule in rules for who in rule["who"] if who != "anonymous" and ":" not in who}
        tokens = [
            {
                "who": who,
                "sha256": hashlib.sha256(who.encode()).hexdigest(),
                "ends": (ends or {}).get(who, "2999-01-01"),
            }
            for who in sorted(names)
        ]
        self.replace_access(json.dumps({"rules": rules, "tokens": tokens}, indent=1))

    def replace_access(self, text):
        (self.folder / "access.new").write_text(text)
        (self.folder / "access.new").replace(self.folder / "access.yaml")

    def advance(self, seconds):
        """Moves the clock of a broker that runs with --dev."""
        if not hasattr(self, "_dev"):
            self._dev = next(line for line in self.process.stdout if "DEV_ENDPOINT" in line).split("=")[1].strip()
        request = class_of(POOL.FindMessageTypeByName("penstock.v1.AdvanceClockRequest"))()
        request.by.seconds = seconds
        with grpc.insecure_channel(self._dev, [("grpc.enable_http_proxy", 0)]) as channel:
            channel.unary_unary("/penstock.v1.DevService/AdvanceClock")(request.SerializeToString(), timeout=LIMIT)

    def connect(self):
        return http.client.HTTPConnection("127.0.0.1", self.web_port, timeout=LIMIT)

    def send(self, verb, path, body=None, headers=None, token=None):
        """The answer, before its body is read."""
        connection = self.connect()
        connection.request(verb, path, body, {"Connection": "close", **bearer(token), **(headers or {})})
        return connection.getresponse()

    def http(self, verb, path, body=None, headers=None, token=None):
        with self.send(verb, path, body, headers, token) as answer:
            answer.body = answer.read()
        return answer

    def web(self, method, request=None, token=None, query="", headers=None):
        """The answer of a unary method, or the first message of a stream."""
        if STREAMS[method][1]:
            with self.web_stream(method, request, token) as stream:
                return next(stream)
        headers = {"Content-Type": "application/json", **(headers or {})}
        answer = self.http("POST", path_of(method) + query, json.dumps(request or {}), headers, token)
        body = json.loads(answer.body)
        if answer.status != 200:
            raise Refused(body["code"], body["message"])
        return body

    def web_stream(self, method, request=None, token=None):
        headers = {"Content-Type": "application/connect+json"}
        return WebStream(self.send("POST", path_of(method), envelope(request or {}), headers, token))

    def grpc(self, method, request=None, token=None):
        with self.grpc_stream(method, request, token) as stream:
            return next(stream)

    def grpc_stream(self, method, request=None, token=None):
        stream = GrpcStream(self.channel, method, token)
        stream.say(request or {})
        if not STREAMS[method][0]:
            stream.say(None)
        return stream

    def enqueue(self, queue="q", token=None, **task):
        return self.web("Enqueue", {"task": {"queue": queue, "type": "t", **task}}, token)["result"]["taskId"]

    def worker(self, *queues, token=None, name="w"):
        hello = {"workerName": name, "queues": queues, "types": [{"type": "t"}], "concurrency": 1, "lease": "3600s"}
        stream = self.grpc_stream("Work", {"hello": hello}, token)
        assert "welcome" in next(stream)
        return stream

    def finish(self, queue, outcome, token=None):
        """Runs the next task of the queue."""
        with self.worker(queue, token=token) as work:
            work.say({"credit": 1})
            task = next(frame["deliveries"][0] for frame in work if "deliveries" in frame)
            ended = {"taskId": task["taskId"], "fencingToken": task["fencingToken"], **outcome}
            work.say({"frameNumber": 1, "outcomes": [ended], "goodbye": True})
            list(work)


def bearer(token):
    return {} if token is None else {"authorization": f"Bearer {token}"}


class Stream:
    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def __iter__(self):
        return self


class WebStream(Stream):
    def __init__(self, answer):
        self.answer = answer

    def __next__(self):
        if self.answer.status != 200:
            raise Refused(**json.loads(self.answer.read()))
        flags, size = struct.unpack(">BI", self.answer.read(5))
        message = json.loads(self.answer.read(size))
        if flags == 0:
            return message
        if "error" in message:
            raise Refused(message["error"]["code"], message["error"]["message"])
        raise StopIteration

    def close(self):
        self.answer.close()


class GrpcStream(Stream):
    """On the wire every method is a stream both ways."""

    def __init__(self, channel, method, token, metadata=()):
        self._method = METHODS[method]
        self._requests = queue.SimpleQueue()
        call = channel.stream_stream(path_of(method))
        self._call = call(iter(self._requests.get, None), metadata=[*bearer(token).items(), *metadata], timeout=LIMIT)

    def say(self, request):
        if request is not None:
            request = json_format.ParseDict(
                json.loads(json.dumps(request)), class_of(self._method.input_type)()
            ).SerializeToString()
        self._requests.put(request)

    def __next__(self):
        try:
            response = class_of(self._method.output_type).FromString(next(self._call))
        except grpc.RpcError as error:
            raise Refused(error.code().name.lower(), error.details()) from None
        if self._method.name == "EnqueueStream":
            response.ClearField("error_details")  # their google.rpc types are not in the pool
        return json_format.MessageToDict(response)

    def close(self):
        self._requests.put(None)
        self._call.cancel()


class Case(unittest.TestCase):
    def broker(self, *options, **more):
        broker = Broker(*options, **more)
        self.addCleanup(broker.close)
        return broker

    def reserve_port(self):
        return self.enterContext(reserved_port())

    def refused(self, code, call, /, *arguments, **more):
        with self.assertRaises(Refused) as caught:
            call(*arguments, **more)
        self.assertEqual(caught.exception.code, code, caught.exception.message)
        return caught.exception.message


class SharedBroker(Case):
    """One broker for all tests of a class: each has queues of its own."""

    OPTIONS = ()
    ACCESS = None

    @classmethod
    def setUpClass(cls):
        cls.b = Broker(*cls.OPTIONS, access=cls.ACCESS, dev=True)
        cls.addClassCleanup(cls.b.close)

    def setUp(self):
        self.queue = self.id().rpartition(".")[2]
