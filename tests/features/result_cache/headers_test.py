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
        self.assertEqual(self.warnings(), [])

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
        self.assertEqual(self.warnings(), [])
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

    def test_an_explicit_key_warns_of_different_headers(self) -> None:
        self.fill(headers=ANN)
        self.look("hit", headers=ANN | {"traceparent": "1"})
        self.assertEqual(self.warnings(), [])
        self.look("hit", headers=BOB)
        self.assertEqual(self.warnings(), ["shared-cache-key"])

    def test_a_header_that_defeats_the_cache_warns(self) -> None:
        for name, calls in ("x-request-id", 2), ("nonce", 1000):
            tasks = [child(queue=name, cache=DEFAULT, headers={name: str(i)}) for i in range(calls)]
            self.call("EnqueueMany", tasks=tasks[1:])
            self.assertEqual(self.warnings(name), [])
            self.start(tasks[0])
            self.assertEqual(self.warnings(name), ["per-request-cache-key"])

    def test_cancelling_a_shared_task_warns(self) -> None:
        self.assertNotIn("warning", self.call("CancelTask", taskId=self.look("miss")["taskId"]))
        self.look("miss")
        self.assertIn("for all callers", self.cli("task", "cancel", self.look("joined")["taskId"])[1])
        self.assertEqual(self.warnings(), ["cancelled-shared-task"])

    def test_the_cli_sets_vary(self) -> None:
        enqueue = ("enqueue", "q", "c", "--cache-ttl", "1h", "--header", "tenant=ann", "--header", "n=1")
        for names, headers in ("", {}), ("region, tenant", ANN):
            self.fill(cache=DEFAULT, headers=headers, payloadText="x")
            self.assertEqual(status_of(self.cli_json(*enqueue, "--cache-vary", names, "x")), "hit")
            out, _ = self.cli(*enqueue, "--cache-vary", names, "--stdin-lines", "-o", "json", stdin=b"x\n")
            self.assertEqual(status_of(json.loads(out)["items"][0]), "hit")


if __name__ == "__main__":
    main()
