"""Builds and reads API messages in their JSON form."""

import base64
import json
from typing import Any

from harness.broker import b64

Json = dict[str, Any]
JSON_TYPE = "application/json"
REJECTED: Json = {"failed": {"reject": True, "error": {"type": "Boom", "message": "it broke"}}}


def step(name: str, *after: str, task: Json | None = None, **fields: Any) -> Json:
    """A step whose task type is its name, unless it is a signal, a sleep or a nested graph."""
    if "signal" not in fields and "sleep" not in fields:
        fields["task"] = task if task and "workflow" in task else {"type": name, **(task or {})}
    return {"name": name, "dependsOn": list(after), **fields}


def graph(*steps: Json, **fields: Any) -> Json:
    return {"workflow": {"name": "flow", "steps": list(steps), **fields}}


def child(name: str = "c", **fields: Any) -> Json:
    return {"queue": "q", "type": name, **fields}


def encode(value: Any) -> str:
    return str(b64(json.dumps(value)))


def decode(data: str) -> Any:
    return json.loads(base64.b64decode(data)) if data else None


def completed(value: Any) -> Json:
    return {"completed": {"result": encode(value), "contentType": JSON_TYPE}}


def word(enum: str) -> str:
    return enum.split("_", 2)[2].lower()


def lease_of(delivery: Json) -> Json:
    return {"taskId": delivery["taskId"], "fencingToken": delivery["fencingToken"]}
