#!/usr/bin/python3
"""Event tasks with other features, and cases from other projects' bug reports."""

from event_case import FAILED, EventCase
from harness.messages import child, graph, step
from harness.tiers import main, slow
from harness.waiting import until


class Features(EventCase):
    def setUp(self) -> None:
        self.on_disk()
        self.create_queues(includeResult=True)

    def test_events_cause_no_events(self) -> None:
        self.update("e", events={"queue": "q"})
        self.handler().complete()
        self.event("completed")
        self.assertEqual(self.count("enqueuedTotal"), 1)

    def test_retries_cache_hits_deletions_and_purges_have_no_event(self) -> None:
        self.handler(cache={"ttl": "3600s"}).end(FAILED)
        self.take("h").complete()
        self.start(child("h"), cache={"ttl": "3600s"})
        self.call("DeleteTask", taskId=self.start(child()))
        self.start(child())
        self.call("PurgeQueue", name="q")
        self.assertEqual((self.event("completed")["data"]["attempts"], self.emitted()), (2, 1))

    def test_an_event_has_the_tags_keys_and_trace_of_its_task(self) -> None:
        trace = {"traceparent": f"00-{'1' * 32}-{'2' * 16}-01", "tracestate": "a=b"}
        names = {"tags": ["uid", 'a"ä'], "key": "k", "group": "g"}
        fields = names | {"uniqueKey": {"key": "u"}, "headers": trace | {"baggage": "user=42", "other": "x"}}

        def check(state: str, **changed: object) -> None:
            run = self.take(f"penstock.task.{state}", "e")
            run.complete()
            expected = names | {"unique_key": "u"} | changed
            self.assertEqual({name: run.input["data"].get(name) for name in expected}, expected)
            self.assertEqual({name: run.input.get(name) for name in trace}, trace)
            self.assertEqual(run.spec["headers"], trace)

        self.handler(**fields).complete()
        check("completed")
        self.handler(**fields).end(FAILED)
        self.crash()
        self.take("h").reject()
        check("dead")
        for state in ("cancelled", "completed"):
            task = self.start(child("h"), **fields)
            self.call("UpdateTask", taskId=task, spec={"tags": ["new"]}, updateMask="tags")
            if state == "cancelled":
                self.call("CancelTask", taskId=task)
            else:
                self.take("h").complete()
            check(state, tags=["new"])

        self.configure("dlq", events={"queue": "e"})
        self.update("q", deadLetterQueue="dlq")
        self.handler(retryPolicy={"maxAttempts": 1}, **fields).end(FAILED)
        check("dead")
        self.take("h", "dlq").complete()
        check("completed")

    def test_a_dead_lettered_task_is_reported_as_dead(self) -> None:
        self.configure("dlq")
        self.update("q", deadLetterQueue="dlq")
        self.handler(retryPolicy={"maxAttempts": 1}, key="k").end(FAILED)
        data = self.event("dead")["data"]
        self.assertEqual((data["queue"], data["dead_letter_queue"], data["error"]["message"]), ("q", "dlq", "it broke"))

    @slow
    def test_a_task_that_loses_its_worker_during_a_callback_is_dead_lettered(self) -> None:
        self.configure("dlq")
        self.update("q", deadLetterQueue="dlq")
        run = self.handler(retryPolicy={"maxAttempts": 1})
        callback = {"taskId": run.id, "callbackId": run.call("OpenCallback", timeout="3600s")["callbackId"]}
        until(lambda: any("startTime" in attempt for attempt in self.get(run.id).get("attempts", [])))
        run.stream.close()
        self.assertEqual(self.event("dead")["data"].get("dead_letter_queue"), "dlq")
        self.refused("aborted", self.call, "FinishCallback", **callback, outcome={"complete": {}})

    def test_a_workflow_continues_while_the_event_queue_is_full(self) -> None:
        self.update("e", maxWaiting=1)
        flow = self.start(graph(step("a"), step("b", "a")))
        ended = [self.take("a").complete(1), self.take("b").complete(2), flow]
        self.refused("resource_exhausted", self.start, graph(step("a", task=child())), queue="other")
        self.assertEqual([self.event("completed")["subject"] for _ in ended], ended)

    def test_the_setting_survives_a_crash_and_a_draining_queue_receives_events(self) -> None:
        self.call("DrainQueue", name="e")
        self.crash()
        self.handler().complete(7)
        self.assertEqual(self.event("completed")["data"]["result"], 7)

    def test_an_event_is_retried_by_the_policy_of_its_queue(self) -> None:
        """After pg-boss #359, where completion jobs had no retries."""
        self.handler().complete()
        first = self.take("penstock.task.completed", "e")
        first.end(FAILED)
        self.assertEqual(self.event("completed"), first.input)

    def test_an_event_is_complete_although_its_task_is_not_retained(self) -> None:
        """After BullMQ #1629, where the event of a removed job had no job."""
        self.update("q", deadRetention="0s")
        task = self.handler().reject()
        until(lambda: self.count("dead") == 0)
        data = self.event("dead")["data"]
        self.assertEqual((data["task_id"], data["type"], data["error"]["type"]), (task, "h", "Boom"))

    @slow
    def test_a_task_that_dies_with_its_worker_has_an_event(self) -> None:
        """After Bull #2041, where a stalled job failed without an event."""
        run = self.handler(retryPolicy={"maxAttempts": 1})
        until(lambda: any("startTime" in attempt for attempt in self.get(run.id).get("attempts", [])))
        run.stream.close()
        self.assertEqual(self.event("dead")["data"]["error"]["type"], "worker lost")


class Limits(EventCase):
    def test_no_limit_loses_an_event(self) -> None:
        self.on_disk("--limits.queues", "2", "--limits.types", "1")
        self.create_queues()
        self.call("DeleteQueue", name="e")
        self.configure("other")
        task = self.handler().complete()
        self.crash()
        self.assertEqual(self.event("completed")["subject"], task)


if __name__ == "__main__":
    main()
