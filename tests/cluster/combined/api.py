"""gRPC calls with dictionaries as messages, retried across brokers."""

from collections import deque
from functools import cache

import grpc
from google.protobuf import json_format

from harness.broker import METHODS, Refused, class_of, path_of

ATTEMPT_SECONDS = 5
CONCURRENT_READS = 64
RETRYABLE = ("unavailable", "deadline_exceeded", "cancelled", "aborted")
CHANNEL_OPTIONS = [
    ("grpc.enable_http_proxy", 0),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 100),
    ("grpc.use_local_subchannel_pool", 1),
]


@cache
def codec(method):
    request, response = class_of(METHODS[method].input_type), class_of(METHODS[method].output_type)
    return (
        lambda fields: json_format.ParseDict(fields, request()).SerializeToString(),
        lambda data: json_format.MessageToDict(response.FromString(data), preserving_proto_field_name=True),
    )


class Api:
    def __init__(self, cluster, brokers):
        self.cluster = cluster
        self.brokers = deque(brokers)
        self.channels = {}

    def channel(self, name):
        if name not in self.channels:
            self.channels[name] = grpc.insecure_channel(self.cluster.address(name), CHANNEL_OPTIONS)
        return self.channels[name]

    def call_at(self, name, method, request):
        try:
            return self.channel(name).unary_unary(path_of(method), *codec(method))(request, timeout=ATTEMPT_SECONDS)
        except grpc.RpcError as error:
            refusal = Refused(error.code().name.lower(), f"{method} at {name}: {error.details()}")
        if refusal.code in RETRYABLE:
            del self.channels[name]  # The connection may be half-open.
        raise refusal

    def call(self, method, **request):
        def attempt():
            try:
                return [self.call_at(self.brokers[0], method, request)]
            except Refused as refusal:
                if refusal.code not in RETRYABLE:
                    raise
                self.brokers.rotate()
                return None

        return self.cluster.until(f"a broker answers {method}", attempt)[0]

    def call_unless(self, codes, method, **request):
        """None if the call fails with this status code, or one of these."""
        try:
            return self.call(method, **request)
        except Refused as refusal:
            if refusal.code not in ([codes] if isinstance(codes, str) else codes):
                raise
            return None

    def get_tasks(self, ids):
        """Yields the response for each id; None if the task does not exist."""
        for start in range(0, len(ids), CONCURRENT_READS):
            get = self.channel(self.brokers[0]).unary_unary(path_of("GetTask"), *codec("GetTask"))
            batch = ids[start : start + CONCURRENT_READS]
            for task, call in [(task, get.future({"task_id": task}, timeout=ATTEMPT_SECONDS)) for task in batch]:
                yield self.call_unless("not_found", "GetTask", task_id=task) if call.exception() else call.result()

    def stream(self, name, method, requests):
        return self.channel(name).stream_stream(path_of(method), *codec(method))(requests)

    def stats(self, queue):
        """The counters of a queue; a queue that was lost has none."""
        response = self.call_unless("not_found", "GetQueue", name=queue)
        return response["queue"].get("stats", {}) if response else {}

    def is_drained(self, queue):
        return not self.stats(queue).keys() & {"scheduled", "available", "running", "retryable"}
