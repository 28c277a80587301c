#!/usr/bin/python3
"""Cache entries of 7bab2374, whose keys ignored headers."""

from cache_case import CacheCase
from harness.messages import Json
from harness.old_build import FORMAT_5_RELEASE, old_programs
from harness.tiers import main


def call(payload: str, **headers: str) -> Json:
    return {"cache": {"ttl": "24h"}, "payloadText": payload, "headers": headers}


class StoredKeys(CacheCase):
    def test_only_results_without_headers_stay(self) -> None:
        self.on_disk(programs=old_programs(FORMAT_5_RELEASE))
        self.fill(**call("plain"))
        self.fill(**call("completed", tenant="ann"))
        self.look("miss", **call("running", tenant="ann"))
        self.look("miss", **call("waiting", tenant="ann"))
        self.look("miss", **call("plain and waiting"))
        self.crash()

        self.take("c").complete()
        self.look("hit", **call("plain"))
        self.look("joined", **call("plain and waiting"))
        self.look("miss", **call("completed", tenant="bob"))
        for payload in "completed", "running", "waiting":
            self.look("miss", **call(payload))


if __name__ == "__main__":
    main()
