#!/usr/bin/python3
"""The submit permission adds work on every path, and changes none."""

from harness.broker import Refused, b64
from harness.messages import Json, child, graph, step
from harness.tiers import main
from producer_case import ACCESS, ProducerCase, enqueue_requests, keyed


class Submit(ProducerCase):
    def setUp(self) -> None:
        self.on_disk(access=ACCESS)

    def error_of(self, method: str, request: Json) -> str:
        try:
            return str(self.b.grpc(method, request, "submit").get("errorMessage", ""))
        except Refused as refusal:
            return str(refusal.message)

    def test_a_producer_adds_tasks_and_reads_only_its_own_results(self) -> None:
        foreign = self.start(keyed("foreign"))
        self.take("c").complete("secret")
        requests = enqueue_requests(child())
        for method, request in requests:
            self.assertEqual(self.error_of(method, request), "")
        own = self.b.enqueue("q", "submit", type="c", uniqueKey={"key": "own"}, payloadJson=7)
        self.process("c", len(requests) + 1)
        self.token = "submit"
        self.assertEqual(self.result(own), 7)
        self.assertEqual(self.call("WaitTask", queue="q", uniqueKey="own")["task"]["taskId"], own)
        self.refused("permission_denied", self.result, foreign)
        self.assertEqual(self.entries("submit"), [])

    def test_no_path_replaces_a_task(self) -> None:
        task = self.start(keyed("k", payload=b64("original")))
        self.token = "submit"
        for conflict in ("REPLACE", "DEBOUNCE"):
            spec = keyed("k", conflict)
            for method, request in enqueue_requests(spec):
                with self.subTest(method, request=request):
                    self.assertIn("replace and debounce require", self.error_of(method, request))
            self.refused("permission_denied", self.call, "AdvanceCursor", queue="own", name="n", tasks=[spec])
            run = self.handler(queue="own", retryPolicy={"maxAttempts": 1})
            self.refused("permission_denied", run.apply, "s", origin={}, run={"followUps": [spec]})
            self.assertIn("replace and debounce require", run.report({"completed": {"enqueue": [spec]}}))
        self.assertEqual(self.start(keyed("k", "KEEP")), task)
        self.token = "root"
        self.assertEqual(self.get(task, includePayload=True)["spec"]["payload"], b64("original"))

    def test_a_team_hands_work_to_another_queue(self) -> None:
        self.configure("q")
        self.configure("q-events")
        self.token = "submit"
        self.configure("own", deadLetterQueue="q", events={"queue": "q-events", "states": ["dead"]})
        self.start(child(queue="own"))
        move = {"action": "move", "filter": {"queue": "own"}, "targetQueue": "q"}
        self.assertEqual(self.await_bulk(self.call("StartBulkJob", spec=move)["job"]["jobId"])["changed"], "1")
        self.call("UpdateTask", taskId=self.start(child(queue="own")), spec={"queue": "q"})
        self.handler(queue="own").end({"completed": {"enqueue": [child()]}})
        self.child_of(self.start(graph(step("c", task=child()), step("last", "c")), queue="own"), "c")
        self.token = "root"
        self.assertEqual(self.count("available"), 4)

    def test_lists_show_the_narrow_permissions_only_without_enqueue(self) -> None:
        for name in ("submit", "signal", "enqueue"):
            self.assertEqual(self.b.web("GetCaller", {}, name)["rules"][0]["rights"], [name])
        rules = self.call("CheckAccess", action="signal", queue="q")["rules"]
        self.assertEqual([rule["who"] for rule in rules], [["root"], ["signal"], ["enqueue"]])


if __name__ == "__main__":
    main()
