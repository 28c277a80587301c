"""Asks before a call that needs an optional permission, because `penstock status` reports denied calls."""

from __future__ import annotations

from fnmatch import fnmatchcase

from penstock.celery._http import Http


def is_permitted(http: Http, right: str, queues: list[str], retry_for: float = 0) -> bool:
    rules = http.call("AccessService/GetCaller", {}, retry_for=retry_for).get("rules", ())
    patterns = [pattern for rule in rules if right in rule.get("rights", ()) for pattern in rule["queues"]]
    return all(any(fnmatchcase(queue, pattern) for pattern in patterns) for queue in queues)
