"""Detects a broker that leaves headers out of cache keys. The rules mirror broker/core/result_cache/variants.cc."""

from __future__ import annotations

import re

from penstock._frames import Part
from penstock._proto import task_pb2 as task_pb
from penstock._warnings import warn

VARIANT_MARK = "#vary-"
_IGNORED_HEADER = re.compile(
    "traceparent|tracestate|b3|x-b3-.*|uber-trace-id|ot-tracer-.*|grpc-trace-bin|x-amzn-trace-id|x-cloud-trace-context|"
    "x-datadog-.*|dd-pathway-ctx.*|sentry-trace|newrelic|elastic-apm-traceparent|x-instana-.*|x-dynatrace|sw8|sw8-x|"
    "penstock-.*"
)


def has_key_headers(spec: task_pb.TaskSpec) -> bool:
    if not spec.headers:
        return False
    names = {name.lower() for name, value in spec.headers.items() if name.lower() != "baggage" or _has_members(value)}
    if spec.cache.HasField("vary") or spec.cache.key:
        return any(name.lower() in names for name in spec.cache.vary.headers)
    return not all(map(_IGNORED_HEADER.fullmatch, names))


def _has_members(baggage: str) -> bool:
    return any(member and not member.startswith("sentry-") for member in map(str.strip, baggage.split(",")))


def check_key(key: str, part: Part, index: int = 0) -> None:
    if VARIANT_MARK not in key and has_key_headers(spec := part.spec(index)):
        warn(
            "old-broker",
            "cache-vary",
            f"the broker ignores headers in cache keys, so calls of {spec.type} with different headers share a result, "
            "even between tenants; upgrade the broker, or move the values into the payload or key and set vary to []",
        )
