#!/usr/bin/python3
"""Cache entries of 7bab2374, whose keys ignored headers, and of 8c2ac4de, whose explicit keys did."""

from cache_case import POLICY, CacheCase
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

    def test_explicit_keys_of_format_6_reach_no_other_tenant(self) -> None:
        def keyed(key: str, **policy: Json) -> Json:
            return POLICY | {"key": key} | policy

        ann, by_tenant = {"tenant": "ann"}, keyed("varied", vary={"headers": ["tenant"]})
        self.on_disk(programs=old_programs("8c2ac4de"))
        self.fill(cache=keyed("plain"))
        self.fill(cache=by_tenant, headers=ann)
        self.fill(cache=keyed("completed"), headers=ann)
        self.fill(cache=keyed("grouped"), group="ann")
        self.look("miss", cache=keyed("waiting"), headers=ann)
        self.crash()

        self.take("c").complete()
        self.look("hit", cache=keyed("plain"))
        self.look("hit", cache=by_tenant, headers=ann)
        for key in "completed", "grouped", "waiting":
            self.look("miss", cache=keyed(key), headers={"tenant": "bob"})
            self.look("miss", cache=keyed(key))


if __name__ == "__main__":
    main()
