#!/usr/bin/python3
"""Compares the broker's CPU time and the latency of an enqueue with a local token and with a verified JWT.

The JWT has the size of a service account token. A second local token of that size shows the cost of the transport.
"""

import hashlib
import json
import statistics
import sys
import time
from contextlib import ExitStack, closing
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))

from harness.broker import METHODS, Broker, bearer, class_of, path_of
from harness.issuer import Issuer, Key

ROUNDS = 100
CALLS = 50
TASK = {"queue": "q", "type": "t"}


def cpu_nanoseconds(broker):
    return time.clock_gettime_ns(~broker.process.pid << 3 | 2)  # what clock_getcpuclockid(3) returns on Linux


def compare(broker, transport, call, tokens):
    """Alternates the tokens in short rounds, so that other load affects all of them alike."""
    samples = {(metric, name): [] for metric in ("broker CPU", "latency") for name in tokens}
    for _ in range(ROUNDS):
        for name, token in tokens.items():
            cpu, start = cpu_nanoseconds(broker), time.monotonic_ns()
            for _ in range(CALLS):
                call(token)
            samples["broker CPU", name].append(cpu_nanoseconds(broker) - cpu)
            samples["latency", name].append(time.monotonic_ns() - start)
    for (metric, name), values in samples.items():
        ratio = statistics.median(value / base for value, base in zip(values, samples[metric, "local"], strict=True))
        micros = statistics.median(values) / CALLS / 1000
        print(f"{transport} {metric:10} {name:11} {len(tokens[name]):5} bytes {micros:7.1f} µs {ratio - 1:+.1%}")


def main(stack):
    issuer = stack.enter_context(closing(Issuer()))
    issuer.keys = [Key("RS256")]
    jwt = issuer.token(groups=["team"], padding="x" * 350)
    local = {"local": "pst_" + jwt[-43:], "large local": "pst_" + jwt[4:]}
    access = {
        "issuers": [issuer.entry()],
        "rules": [{"who": ["shop", "group:corp:team"], "queues": ["q"], "rights": ["submit"]}],
        "tokens": [
            {"who": "shop", "sha256": hashlib.sha256(token.encode()).hexdigest(), "ends": "2999-01-01"}
            for token in local.values()
        ],
    }
    broker = stack.enter_context(closing(Broker(access=[])))
    broker.replace_access(json.dumps(access))
    request = class_of(METHODS["Enqueue"].input_type)(task=TASK).SerializeToString()
    enqueue = broker.channel.unary_unary(path_of("Enqueue"))
    connection = stack.enter_context(closing(broker.connect()))

    def post(token):
        headers = {"Content-Type": "application/json", **bearer(token)}
        connection.request("POST", path_of("Enqueue"), json.dumps({"task": TASK}), headers)
        response = connection.getresponse()
        body = response.read()
        assert response.status == 200, body

    tokens = local | {"JWT": jwt}
    compare(broker, "gRPC", lambda token: enqueue(request, metadata=list(bearer(token).items())), tokens)
    compare(broker, "HTTP", post, tokens)


if __name__ == "__main__":
    with ExitStack() as cleanup:
        main(cleanup)
