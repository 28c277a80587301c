#!/usr/bin/python3
"""The result cache over HTTP and gRPC: responses, validation and permissions."""

from cache_case import DAY, FAILED, POLICY, CacheCase, status_of
from harness.broker import b64
from harness.messages import Json, child, decode, graph, step
from harness.tiers import main

FRAME: Json = {"producerId": b64("p" * 16), "frameNumber": 1}


class Api(CacheCase):
    def test_a_result_is_fresh_then_stale_then_a_fallback(self) -> None:
        self.with_clock()
        policy = POLICY | {"staleWhileRevalidate": f"{DAY}s", "staleIfError": f"{2 * DAY}s"}
        old = self.fill("old", cache=policy)
        self.assertEqual(decode(self.look("hit", cache=policy)["cache"]["cached"]["result"]), "old")
        tasks = [child(queue="plain"), child(cache=policy)]
        for response in self.call("EnqueueMany", tasks=tasks), self.b.grpc("EnqueueStream", FRAME | {"tasks": tasks}):
            plain, hit = response["results"]
            self.assertNotIn("cache", plain)
            self.assertEqual((status_of(hit), hit["taskId"]), ("hit", old))

        self.b.advance(DAY)
        refresh = self.look("stale", cache=policy)["cache"]["refreshTaskId"]
        self.assertIn(f"replacing that of task {old}", self.call("ExplainTask", taskId=refresh)["cache"])

        self.b.advance(DAY)
        fallback = {"queue": "q", "key": "k", "maxAge": self.look("joined", cache=policy)["cache"]["fallbackMaxAge"]}
        with self.b.grpc_stream("WaitTask", {"taskId": refresh, "untilFailure": True}) as wait:
            self.take("c").end(FAILED)
            self.assertEqual(next(wait)["task"]["state"], "TASK_STATE_RETRYABLE")
        self.assertEqual(self.result(self.call("GetCachedResult", **fallback)["cached"]["taskId"]), "old")
        self.assertTrue(self.call("InvalidateCache", queue="q", key="k")["found"])
        self.refused("not_found", self.call, "GetCachedResult", **fallback)
        self.assertIn("will not be cached", self.call("ExplainTask", taskId=refresh)["cache"])

    def test_invalid_requests_name_their_field(self) -> None:
        self.with_clock()
        cached = child(cache=POLICY)
        cases: list[tuple[str, Json, str]] = [
            ("Enqueue", {"task": child(cache={})}, "task.cache.ttl"),
            ("Enqueue", {"task": child(cache={"ttl": "0s"})}, "task.cache.ttl"),
            ("Enqueue", {"task": child(cache=POLICY | {"key": "k" * 257})}, "task.cache.key"),
            ("Enqueue", {"task": child(cache=POLICY | {"staleIfError": "-1s"})}, "task.cache.stale_if_error"),
            ("Enqueue", {"task": cached | {"delay": "1s"}}, "task.cache"),
            ("Enqueue", {"task": cached | {"uniqueKey": {"key": "u"}}}, "task.cache"),
            ("Enqueue", {"task": {"queue": "q", **graph(step("a", task=cached))}}, "steps[0].task.cache"),
            ("EnqueueMany", {"tasks": [cached, child(cache=POLICY | {"key": "k" * 257})]}, "tasks[1].cache.key"),
            ("CreateSchedule", {"schedule": {"name": "s", "times": {"interval": "60s"}, "task": cached}}, "task.cache"),
            ("UpdateTask", {"taskId": self.start(child()), "spec": {"cache": POLICY}}, "spec.cache"),
            ("InvalidateCache", {"queue": "q", "all": False}, "key"),
            ("InvalidateCache", {"queue": "other", "task": cached}, "task.queue"),
        ]
        for method, request, field in cases:
            with self.subTest(request):
                self.assertIn(field, self.refused("invalid_argument", self.b.grpc, method, request))
        self.assertIn("enqueue[0].cache", self.take("c").report({"completed": {"enqueue": [cached]}}))

    def test_only_callers_who_may_read_results_use_the_cache(self) -> None:
        access = [
            {"who": ["root"], "queues": ["*"], "rights": ["all"]},
            {"who": ["producer", "reader"], "queues": ["q"], "rights": ["enqueue", "read"]},
            {"who": ["producer"], "queues": ["own"], "rights": ["all"]},
            {"who": ["reader"], "queues": ["q"], "rights": ["read-payloads"]},
        ]
        self.b = self.broker(access=access, dev=True)
        self.token = "root"
        task = self.fill("secret", keepInput=True)
        self.token = "reader"
        self.assertEqual(self.result(self.look("hit")["taskId"]), "secret")
        self.assertEqual(self.get(task)["spec"]["cache"]["effectiveKey"], "k")

        self.token = "producer"
        tasks = [child(), child(cache=POLICY)]
        self.assertIn("read-payloads", self.refused("permission_denied", self.look, "hit"))
        self.refused("permission_denied", self.call, "EnqueueMany", tasks=tasks)
        self.assertEqual(self.b.grpc("EnqueueStream", FRAME | {"tasks": tasks}, self.token)["errorCode"], 7)
        self.assertFalse(self.get(task)["spec"]["cache"].get("effectiveKey"))
        self.assertEqual(self.state(self.call("RerunTask", taskId=task)["taskId"]), "available")
        self.look("miss", queue="own")


if __name__ == "__main__":
    main()
