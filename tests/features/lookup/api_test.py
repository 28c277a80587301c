#!/usr/bin/python3
"""The identifiers of finished tasks, and calls that name a task by its unique key."""

from urllib.parse import urlencode

from harness.cli import CliCase
from harness.messages import Json, child, decode, encode, graph, lease_of, step
from harness.tiers import main
from harness.waiting import until
from lookup_case import BY_KEY, KEY, LookupCase

IDENTIFIERS: Json = {"uniqueKey": {"key": "order-2001"}, "key": "fifo", "group": "acme", "tags": ["a", "customer-4"]}
FAILED: Json = {"failed": {"error": {"message": "it broke"}, "retryAfter": "0.001s"}}
METHODS = ("GetTask", "WaitTask", "WatchTask", "ExplainTask", "CancelTask")


class Identifiers(LookupCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_every_end_keeps_the_identifiers_and_drops_the_input(self) -> None:
        spec = IDENTIFIERS | {"payload": encode("secret"), "headers": {"h": "secret"}}
        tasks = [self.handler(**spec).complete()]
        self.handler(**spec).end(FAILED)
        tasks.append(self.take("h").complete())
        logging = self.handler(**spec)
        logging.stream.say({"logReports": [lease_of(logging.delivery) | {"lines": [{"text": "line"}]}]})
        tasks.append(logging.complete())
        running = self.handler(**spec)
        tasks.append(self.call("CancelTask", taskId=running.id)["taskId"])
        running.obey_cancel()
        tasks.append(self.call("CancelTask", taskId=self.start(child("h", **spec)))["taskId"])
        self.handler(tags=["customer-42"], group="customer-4").complete()
        self.handler().complete()
        self.crash()
        for task in tasks:
            self.assertEqual(self.get(task, includePayload=True)["spec"], child("h", priority=5, **IDENTIFIERS))
        conditions = {"uniqueKey": "order-2001", "key": "fifo", "group": "acme", "tag": "customer-4", "text": "DER-20"}
        for name, value in conditions.items():
            self.assert_matches(tasks, **{name: value})
        self.assert_matches(tasks[:3], tag="a", states=["TASK_STATE_COMPLETED"])
        self.assert_matches(tasks[3:], uniqueKey="order-2001", states=["TASK_STATE_CANCELLED"])

    def test_tasks_that_wait_or_run_during_a_restart(self) -> None:
        tasks = [self.start(child(tags=["a"])) for _ in range(2)]
        (leased,) = self.call("Lease", queues=["q"], maxTasks=1)["deliveries"]
        self.crash()
        self.call("Finish", queue="q", outcomes=[lease_of(leased) | {"completed": {}}])
        self.take("c").complete()
        self.assert_matches(tasks, tag="a", states=["TASK_STATE_COMPLETED"])

    def test_an_update_and_a_kept_input(self) -> None:
        task = self.start(child())
        self.call("UpdateTask", taskId=task, spec={"tags": ["new"]})
        self.assertEqual(self.get(self.take("c").complete())["spec"]["tags"], ["new"])
        self.assertEqual(self.get(self.handler(tags=["a"], keepInput=True).complete())["spec"]["tags"], ["a"])

    def test_a_finished_workflow_and_its_children(self) -> None:
        flow = self.start(graph(step("a"), step("b", "a")), uniqueKey=KEY, payload=encode("secret"))
        children = [self.take(name).complete() for name in "ab"]
        self.ends(flow, "completed")
        self.assertEqual(self.get(self.find(), includePayload=True)["spec"], child("flow", priority=5, uniqueKey=KEY))
        self.assertEqual(self.get(children[1])["spec"]["parent"], {"taskId": flow, "step": "b"})
        self.assert_matches(children, parent=flow)

    def test_a_deletion_between_pages_skips_no_task(self) -> None:
        tasks = [one["taskId"] for one in self.call("EnqueueMany", tasks=[child(tags=["a"])] * 4)["results"]]
        self.process("c", 4)
        request = {"filter": {"queue": "q", "tag": "a"}, "pageSize": 2}
        first = self.call("ListTasks", **request)
        self.call("DeleteTask", taskId=first["tasks"][0]["taskId"])
        second = self.call("ListTasks", pageToken=first["nextPageToken"], **request)
        self.assertCountEqual([task["taskId"] for task in first["tasks"] + second["tasks"]], tasks)

    def test_a_bulk_delete_without_states_deletes_no_more_than_before(self) -> None:
        cancelled = self.call("CancelTask", taskId=self.start(child(tags=["a"])))["taskId"]
        self.start(child(tags=["a"]))
        self.await_bulk(self.start_bulk("BULK_ACTION_DELETE", tag="a"))
        self.assert_matches([cancelled])
        self.await_bulk(self.start_bulk("BULK_ACTION_DELETE", tag="a", states=["TASK_STATE_CANCELLED"]))
        self.assert_matches([])


class Lookup(LookupCase, CliCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_every_method_takes_a_key(self) -> None:
        self.handler(uniqueKey=KEY).complete("old")
        run = self.handler(uniqueKey=KEY)
        with self.b.grpc_stream("WatchTask", BY_KEY) as watch:
            self.assertEqual(next(watch)["task"]["taskId"], run.id)
            run.complete("new")
            self.assertEqual(list(watch)[-1]["task"]["result"], encode("new"))
        for call in self.b.web, self.b.grpc:
            for method in "GetTask", "WaitTask", "WatchTask":
                self.assertEqual(call(method, BY_KEY)["task"]["result"], encode("new"))
            self.assertEqual(call("ExplainTask", BY_KEY), {"taskId": run.id, "state": "TASK_STATE_COMPLETED"})
            self.refused("failed_precondition", call, "CancelTask", BY_KEY)

    def test_invalid_and_unknown_keys(self) -> None:
        task = self.start(child(uniqueKey=KEY))
        for method in METHODS:
            for change in {"taskId": task}, {"queue": ""}, {"uniqueKey": ""}, {"uniqueKey": "k" * 257}:
                self.refused("invalid_argument", self.b.grpc, method, BY_KEY | change)
            for change in {"queue": "other"}, {"uniqueKey": "K"}:
                self.refused("not_found", self.b.grpc, method, BY_KEY | change)

    def test_the_result_url(self) -> None:
        key = "a/b &ü+"
        self.handler(uniqueKey={"key": key}).complete(7)
        response = self.b.http("GET", "/tasks/result?" + urlencode({"queue": "q", "uniqueKey": key}))
        self.assertEqual((response.body, response.headers["Cache-Control"]), (b"7", "no-store"))
        for query, status in ("uniqueKey=x", 404), ("", 400), ("uniqueKey=%ff", 400), ("uniqueKey=a&uniqueKey=b", 400):
            self.assertEqual(self.b.http("GET", f"/tasks/result?queue=q&{query}").status, status, query)

    def test_a_retried_cancellation_spares_a_newer_task(self) -> None:
        first = self.start(child(uniqueKey=KEY))
        self.assertEqual(self.call("CancelTask", requestId="r", **BY_KEY)["taskId"], first)
        second = self.start(child(uniqueKey=KEY))
        self.crash()
        self.refused("failed_precondition", self.call, "CancelTask", requestId="r", **BY_KEY)
        self.assertEqual(self.call("CancelTask", requestId="s", **BY_KEY)["taskId"], second)

    def replace(self) -> str:
        return self.start(child("h", uniqueKey=KEY | {"conflict": "UNIQUE_CONFLICT_REPLACE"}))

    def test_a_cancellation_by_key_takes_the_holder_and_its_successor_once(self) -> None:
        run, successor = self.handler(uniqueKey=KEY), self.replace()
        self.assert_matches([run.id, successor], uniqueKey="k")
        self.assertEqual(self.find(), successor)
        expected = {"taskId": run.id, "state": "TASK_STATE_RUNNING"}
        self.assertEqual(self.call("CancelTask", requestId="r", **BY_KEY), expected)
        self.assertEqual(self.state(successor), "cancelled")
        newer = self.replace()
        self.assertEqual(self.call("CancelTask", requestId="r", **BY_KEY), expected)
        run.obey_cancel()
        self.assertEqual(self.take("h").id, newer)

    def test_a_cancellation_by_id_takes_only_that_task(self) -> None:
        run = self.handler(uniqueKey=KEY)
        self.call("CancelTask", taskId=self.replace())
        self.assertNotIn("cancelRequested", self.get(run.id))
        successor = self.replace()
        self.call("CancelTask", taskId=run.id)
        run.obey_cancel()
        self.assertEqual(self.take("h").id, successor)

    def test_the_cli_cancels_both_tasks_of_a_key(self) -> None:
        run, successor = self.handler(uniqueKey=KEY), self.replace()
        output, _ = self.cli("task", "cancel", "--queue", "q", "--unique-key", "k")
        self.assertIn(f"task {run.id} is running; cancellation requested", output)
        run.obey_cancel()
        self.assertEqual(self.state(successor), "cancelled")

    def test_a_wait_by_key_gets_the_result_of_the_newest_payload(self) -> None:
        run = self.handler(uniqueKey=KEY)
        self.start(child("h", uniqueKey=KEY | {"conflict": "UNIQUE_CONFLICT_REPLACE"}))
        with self.b.grpc_stream("WatchTask", BY_KEY) as watch:
            next(watch)
            run.complete("old")
            self.take("h").complete("new")
            self.assertEqual(decode(list(watch)[-1]["task"]["result"]), "new")

    def test_tasks_that_are_gone_do_not_hide_an_older_one(self) -> None:
        run = self.handler(uniqueKey=KEY | {"scope": "UNIQUE_SCOPE_WAITING"})
        self.assertEqual(self.find(), run.id)
        moved = self.start(child(uniqueKey=KEY))
        self.call("UpdateTask", taskId=moved, spec={"queue": "other"})
        self.call("DeleteTask", taskId=self.start(child(uniqueKey=KEY)))
        self.start(child(uniqueKey=KEY))
        self.call("PurgeQueue", name="q")
        self.handler(uniqueKey=KEY | {"window": "3600s"}, resultRetention="0s").complete()
        self.take("c", "other").complete()
        self.assertEqual((self.find(), self.find(queue="other")), (run.id, moved))
        self.call("DeleteQueue", name="other")
        self.assertEqual(self.listed("SearchTasks", uniqueKey="k"), [run.id])

    def test_the_key_follows_dead_lettering_and_a_move(self) -> None:
        self.configure("dlq")
        self.configure("q", deadLetterQueue="dlq", retryPolicy={"maxAttempts": 1})
        task = self.handler(uniqueKey=KEY).end(FAILED)
        for finished in False, True:
            if finished:
                self.take("h", "dlq").complete()
            self.assertEqual((self.find(), self.find(queue="dlq")), (task, task))
            self.assert_matches([], uniqueKey="k")
            self.assert_matches([task], "dlq", uniqueKey="k")
            (found,) = self.call("SearchTasks", filter={"uniqueKey": "k"})["tasks"]
            self.assertEqual(found["spec"]["uniqueKey"], KEY)
        # The window stays with the deleted original, so the copy does not hold the key.
        self.handler(uniqueKey=KEY | {"window": "3600s"}).end(FAILED)
        self.await_bulk(self.start_bulk("BULK_ACTION_MOVE", queue="dlq"))
        self.assertEqual(self.find(), self.take("h").id)

    def test_many_tasks_with_one_key_are_paged_newest_first(self) -> None:
        tasks = []
        for number in range(140):
            tasks.append(self.start(child(queue="qr"[number % 2], uniqueKey=KEY)))
            self.call("CancelTask", taskId=tasks[-1])
        for size in 7, 64, 1000:
            self.assertEqual(self.listed("SearchTasks", size, uniqueKey="k"), tasks[::-1])
            self.assertEqual(self.listed("ListTasks", size, queue="r", uniqueKey="k"), tasks[::-2])
        counts = self.call("SearchTasks", filter={"uniqueKey": "k"}, countOnly=True)["counts"]
        self.assertEqual(counts, [{"state": "TASK_STATE_CANCELLED", "count": "140"}])


class Retention(LookupCase):
    def test_an_older_task_is_found_once_the_newest_has_expired(self) -> None:
        self.with_clock()
        older = self.handler(uniqueKey=KEY).complete()
        newer = self.handler(uniqueKey=KEY, resultRetention="3600s").complete()
        self.assertEqual(self.find(), newer)
        self.b.advance(7200)
        until(lambda: self.listed("SearchTasks") == [older])
        self.assertEqual(self.find(), older)


class Permissions(LookupCase):
    def setUp(self) -> None:
        self.on_disk(
            access=[
                {"who": ["root"], "queues": ["*"], "rights": ["administer", "enqueue", "work", "read-payloads"]},
                {"who": ["team"], "queues": ["q"], "rights": ["operate", "read-payloads"]},
                {"who": ["reader"], "queues": ["q"], "rights": ["read"]},
                {"who": ["producer", "rival"], "queues": ["q"], "rights": ["enqueue"]},
                {"who": ["stranger"], "queues": ["other"], "rights": ["operate", "enqueue", "read-payloads"]},
            ]
        )
        self.token = "root"

    def test_a_key_grants_no_more_than_an_id(self) -> None:
        self.b.enqueue(token="producer", uniqueKey=KEY)
        self.take("t").complete(1)
        self.assertEqual(self.b.web("WaitTask", BY_KEY, "producer")["task"]["result"], encode(1))
        self.assertNotIn("result", self.b.web("GetTask", BY_KEY, "reader")["task"])
        for who, method in ("rival", "WaitTask"), ("reader", "WaitTask"), ("reader", "CancelTask"):
            self.refused("permission_denied", self.b.web, method, BY_KEY, who)
        for method in METHODS:
            for key in "k", "unknown":
                self.refused("permission_denied", self.b.web, method, BY_KEY | {"uniqueKey": key}, "stranger")
        self.assertEqual(self.b.web("SearchTasks", {"filter": {"uniqueKey": "k"}}, "stranger"), {})

    def test_only_waits_for_a_dead_letter_need_no_permission_for_its_current_queue(self) -> None:
        self.configure("dlq")
        self.configure("q", deadLetterQueue="dlq", retryPolicy={"maxAttempts": 1})
        self.handler(uniqueKey=KEY).end(FAILED)
        for method in "GetTask", "ExplainTask", "CancelTask":
            self.refused("permission_denied", self.b.web, method, BY_KEY, "team")
        self.assertEqual(self.b.web("WaitTask", BY_KEY, "team")["task"]["deadLetterSource"], "q")

    def test_the_audit_log_has_the_id_instead_of_the_key(self) -> None:
        task = self.start(child(uniqueKey={"key": "order-2001"}))
        self.b.web("CancelTask", {"queue": "q", "uniqueKey": "order-2001"}, "team")
        (entry,) = self.call("ListAuditEntries", filter={"who": "team", "queue": "q"})["entries"]
        self.assertIn(task, entry["request"])
        self.assertNotIn("order-2001", str(entry))


if __name__ == "__main__":
    main()
