#!/usr/bin/python3
"""Headers in cache keys, and callers that share a task."""

import json

from cache_case import POLICY, CacheCase, status_of
from harness.cli import CliCase
from harness.messages import Json, child
from harness.tiers import main, slow

DEFAULT: Json = {"ttl": "3600s"}
ANN, BOB = {"tenant": "ann"}, {"tenant": "bob"}


class Headers(CacheCase, CliCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_tenants_have_their_own_results(self) -> None:
        callers = [ANN, BOB, {}, {"baggage": "tenant=ann"}, {"baggage": "tenant=bob"}, {"penstock-url": "/a"}]
        for headers in callers:
            self.fill(headers, cache=DEFAULT, headers=headers)
        self.crash()
        for headers in callers:
            hit = self.look("hit", cache=DEFAULT, headers=headers)
            self.assertEqual(self.result(hit["taskId"]), headers)
            cached = self.call("GetCachedResult", queue="q", key=hit["cache"]["key"])["cached"]
            self.assertEqual(cached["taskId"], hit["taskId"])

    def test_tracing_and_bookkeeping_are_ignored(self) -> None:
        self.fill(cache=DEFAULT)
        for name in "traceparent", "tracestate", "X-B3-TraceId", "x-datadog-parent-id", "penstock-positional":
            self.look("hit", cache=DEFAULT, headers={name: "1"})
        self.look("hit", cache=DEFAULT, headers={"baggage": "sentry-trace_id=1"})
        self.fill(cache=DEFAULT, headers={"baggage": "a=1,b=2"})
        self.look("hit", cache=DEFAULT, headers={"baggage": "b=2, sentry-trace_id=2, a=1"})

    def test_vary_selects_headers(self) -> None:
        for policy in DEFAULT, POLICY | {"key": "k" * 256}:
            by_tenant, by_none = policy | {"vary": {"headers": ["Tenant"]}}, policy | {"vary": {}}
            self.fill(cache=by_tenant, headers=ANN | {"request-id": "1"})
            self.look("hit", cache=by_tenant, headers=ANN | {"request-id": "2"})
            self.fill(cache=by_tenant, headers=BOB)
            self.fill(cache=by_none, headers=ANN)
            self.look("hit", cache=by_none, headers=BOB)
        for names in [""], ["*"], ["a, b"], ["a"] * 65:
            self.refused("invalid_argument", self.start, child(cache=DEFAULT | {"vary": {"headers": names}}))

    def test_an_invalidation_covers_every_variant(self) -> None:
        self.fill(cache=DEFAULT, headers=ANN, payloadText="other")
        base, variant = (self.look("miss", cache=DEFAULT, headers=one)["cache"]["key"] for one in ({}, ANN))
        for target in {"key": base}, {"key": variant}, {"task": child()}, {"task": child(headers=BOB)}:
            self.assertTrue(self.call("InvalidateCache", queue="q", **target)["found"])
            for headers in {}, ANN, BOB:
                self.look("miss", cache=DEFAULT, headers=headers)
        self.look("hit", cache=DEFAULT, headers=ANN, payloadText="other")

    @slow
    def test_an_invalidation_covers_more_variants_than_it_scans(self) -> None:
        batches = [[child(cache=DEFAULT, headers={"n": f"{i}.{j}"}) for j in range(1000)] for i in range(11)]
        for batch in batches:
            self.call("EnqueueMany", tasks=batch)
        self.call("InvalidateCache", queue="q", task=child())
        self.assertEqual({status_of(one) for one in self.call("EnqueueMany", tasks=batches[0])["results"]}, {"miss"})

    def test_a_task_with_updated_headers_leaves_the_cache(self) -> None:
        for mask in "headers", "headers.tenant":
            task = self.look("miss", cache=DEFAULT, headers=ANN)["taskId"]
            self.call("UpdateTask", taskId=task, spec={"headers": BOB}, updateMask=mask)
            self.take("c").complete()
        self.look("miss", cache=DEFAULT, headers=ANN)

    def test_an_explicit_key_replaces_only_the_payload(self) -> None:
        callers: list[Json] = [{"headers": ANN}, {"headers": BOB}, {"group": "ann"}, {"group": "bob"}, {}]
        tasks = [self.fill(**caller) for caller in callers]
        self.crash()
        for caller, task in zip(callers, tasks, strict=True):
            hit = self.look("hit", payloadText="other", **caller)
            cached = self.call("GetCachedResult", queue="q", key=hit["cache"]["key"], maxAge="3600s")["cached"]
            self.assertEqual((hit["taskId"], cached["taskId"]), (task, task))
        self.assertTrue(self.call("InvalidateCache", queue="q", key="k")["found"])
        for caller in callers:
            self.look("miss", **caller)

    def test_types_share_an_explicit_key_but_not_its_result(self) -> None:
        results = self.call("EnqueueMany", tasks=[child(name, queue="q", cache=POLICY) for name in "cdd"])["results"]
        self.assertEqual([status_of(one) for one in results], ["miss", "miss", "joined"])
        self.call("CancelTask", taskId=results[0]["taskId"])
        task = self.take("d").complete()
        self.assertEqual(self.look("hit", type="d")["taskId"], task)
        self.look("miss")

    def test_an_explicit_key_reads_its_only_result(self) -> None:
        get = {"queue": "q", "key": "k"}
        self.fill(cache=POLICY | {"vary": {"headers": ["region"]}}, headers={"region": "emea"})
        self.refused("not_found", self.call, "GetCachedResult", **get)
        task = self.fill(headers=ANN)
        self.assertEqual(self.call("GetCachedResult", **get)["cached"]["taskId"], task)
        self.refused("not_found", self.call, "GetCachedResult", maxAge="3600s", **get)
        self.fill(group="bob")
        self.assertIn("such as k#vary-", self.refused("failed_precondition", self.call, "GetCachedResult", **get))

    def test_cancelling_a_shared_task_needs_force(self) -> None:
        self.call("CancelTask", taskId=self.look("miss")["taskId"])
        self.look("miss")
        task = self.look("joined")["taskId"]
        self.crash()
        self.assertIn("--force", self.refused("failed_precondition", self.call, "CancelTask", taskId=task))
        self.assertEqual(self.state(task), "available")
        self.cli("task", "cancel", task, "--force")
        self.assertEqual(self.state(task), "cancelled")

    def test_a_bulk_job_cancels_a_shared_task(self) -> None:
        self.look("miss")
        task = self.look("joined")["taskId"]
        self.cli("bulk", "cancel", "--queue", "q", "--yes")
        self.ends(task, "cancelled")

    def test_the_cli_sets_vary(self) -> None:
        enqueue = ("enqueue", "q", "c", "--cache-ttl", "1h", "--header", "tenant=ann", "--header", "n=1")
        for names, headers in ("", {}), ("region, tenant", ANN):
            self.fill(cache=DEFAULT, headers=headers, payloadText="x")
            self.assertEqual(status_of(self.cli_json(*enqueue, "--cache-vary", names, "x")), "hit")
            out, _ = self.cli(*enqueue, "--cache-vary", names, "--stdin-lines", "-o", "json", stdin=b"x\n")
            self.assertEqual(status_of(json.loads(out)["items"][0]), "hit")


if __name__ == "__main__":
    main()
