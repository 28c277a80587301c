#!/usr/bin/python3
"""The forms of JSON values, and request fields in the URL and in headers."""

import base64
import json
import subprocess
from typing import Any

from harness.broker import SharedBroker, WebStream, b64, envelope, path_of
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT

JSON = {"Content-Type": "application/json"}
TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


class InputCase(SharedBroker):
    def task(self, **fields: Any) -> dict[str, Any]:
        return {"queue": self.queue, "type": "t", **fields}

    def spec(self, task: str) -> dict[str, Any]:
        return self.b.web("GetTask", {"taskId": task, "includePayload": True})["task"]["spec"]

    def available(self) -> int:
        return int(self.b.web("GetQueue", {"name": self.queue})["queue"]["stats"].get("available", 0))

    def invalid(self, method: str, request: Any, **more: Any) -> str:
        return self.refused("invalid_argument", self.b.web, method, request, **more)


class JsonForms(InputCase):
    def test_values_of_the_cli_and_of_protobuf_are_accepted(self) -> None:
        ten = "2030-03-01T10:00:00Z"
        for field, given, stored in [
            ("runTimeout", "5m", "300s"),
            ("runTimeout", "1250ms", "1.250s"),
            ("runTimeout", "2 hours", "7200s"),
            ("runTimeout", "1m30s", "90s"),
            ("runTimeout", "1.5s", "1.500s"),
            ("runTimeout", {"seconds": 7}, "7s"),
            ("runTime", "2030-03-01 10:00:00+00:00", ten),
            ("runTime", "2030-03-01 11:00+0100", ten),
            ("runTime", "2030-03-01 10:00:00 UTC", ten),
            ("runTime", "2030-03-01T11:00:00+01:00", ten),
            ("retryPolicy", {"backoff": "Fixed"}, {"backoff": "BACKOFF_FIXED"}),
            ("retryPolicy", {"backoff": 1, "max_attempts": "3"}, {"backoff": "BACKOFF_EXPONENTIAL", "maxAttempts": 3}),
            ("headers", {"delay": "5m"}, {"delay": "5m"}),
            ("payload", "order-42", b64(base64.urlsafe_b64decode("order-42"))),
        ]:
            with self.subTest(given):
                task = self.b.enqueue(self.queue, contentType="application/octet-stream", **{field: given})
                self.assertEqual(self.spec(task)[field], stored)

    def test_sizes_counts_and_lists_of_enums(self) -> None:
        settings = {"maxWaiting": "1,000", "maxWaitingBytes": "1.5 MiB", "overflowPolicy": "drop-oldest"}
        stored = self.b.web("CreateQueue", {"queue": {"name": self.queue, "settings": settings}})["queue"]["settings"]
        self.assertEqual([stored[name] for name in settings], ["1000", "1572864", "OVERFLOW_POLICY_DROP_OLDEST"])
        self.b.enqueue(self.queue)
        later = self.b.enqueue(self.queue, delay="1d")
        listed = self.b.web("ListTasks", {"filter": {"queue": self.queue, "states": ["scheduled", "TASK_STATE_DEAD"]}})
        self.assertEqual([task["taskId"] for task in listed["tasks"]], [later])

    def test_null_is_absent_unless_it_is_the_json_payload(self) -> None:
        for fields, payload in [
            ({"payload": None, "payloadText": "ä€😀\n", "payloadJson": None}, "ä€😀\n"),
            ({"payloadText": None, "payloadJson": [1]}, "[1]"),
            ({"payloadJson": None, "payload": b64("x")}, "x"),
            ({"payloadText": None, "delay": None, "tags": None, "headers": None, "retryPolicy": None}, ""),
            ({"payloadJson": None}, "null"),
        ]:
            with self.subTest(fields):
                self.assertEqual(self.spec(self.b.enqueue(self.queue, **fields)).get("payload", ""), b64(payload))

    def test_errors_name_the_field_and_say_what_to_write(self) -> None:
        for fields, expected in [
            ({"payload": {"a": 1}}, "payload: .*payloadJson"),
            ({"payload": [1]}, "payload: .*payloadJson"),
            ({"payload": "hello"}, "payload: .*payloadText"),
            ({"payload": "hello world"}, "payload: .*payloadText"),
            ({"payload": "42"}, "payload: .*payloadText"),
            ({"priority": "1.0"}, "priority: expected an integer"),
            ({"delay": 30}, 'delay: .*"30s"'),
            ({"runTime": "2030-03-01 10:00"}, "runTime: .*time zone"),
            ({"retryPolicy": {"backoff": "slow"}}, 'retryPolicy.backoff: .*"fixed"'),
            ({"priority": "high"}, "priority: expected an integer"),
            ({"priority": 1 << 40}, "priority: expected an integer from"),
            ({"tags": ["a", 1]}, r"tags\[1\]: expected a string"),
            ({"headers": {"n": 1}}, r'headers\["n"\]: expected a string'),
            ({"maxAttempts": 3}, 'maxAttempts: .*"retryPolicy"'),
            ({"priorty": 3}, "priorty: unknown field.* priority"),
            ({"delay": "1s", "runTime": "2030-03-01T10:00:00Z"}, "runTime: conflicts with delay"),
        ]:
            with self.subTest(fields):
                message = self.invalid("EnqueueMany", {"tasks": [self.task(), self.task(**fields)]})
                self.assertRegex(message, r"^tasks\[1\]\." + expected)

    def test_error_details_are_readable(self) -> None:
        response = self.b.http("POST", path_of("Enqueue"), json.dumps({"task": self.task(priority=11)}), JSON)
        (detail,) = json.loads(response.body)["details"]
        self.assertEqual(detail["debug"]["fieldViolations"][0]["field"], "task.priority")

    def test_programs_enqueue_with_the_same_forms(self) -> None:
        line = '{"queue": "next", "type": "t", "runTimeout": "5m", "text": null, "payloadJson": {"b": 1.10, "a": 2}}'
        handler = {"type": "t", "command": ["sh", "-c", 'cat > "$PENSTOCK_ENQUEUE_FILE"']}
        config = self.b.folder / "worker.yaml"
        broker = f"127.0.0.1:{self.b.grpc_port}"
        config.write_text(json.dumps({"broker": broker, "queues": [self.queue], "handlers": [handler]}))
        worker = self.enterContext(subprocess.Popen([BIN / "penstock-worker", "--config", config]))
        self.addCleanup(worker.terminate)
        task = self.b.enqueue(self.queue, payloadText=line, retryPolicy={"maxAttempts": 1})
        finished = self.b.web("WaitTask", {"taskId": task, "timeout": f"{LIMIT}s"})["task"]
        self.assertEqual(finished["state"], "TASK_STATE_COMPLETED", finished)
        spec = self.spec(self.b.web("ListTasks", {"filter": {"queue": "next"}})["tasks"][0]["taskId"])
        self.assertEqual((spec["runTimeout"], spec["payload"]), ("300s", b64('{"b": 1.10, "a": 2}')))


class UrlAndHeaders(InputCase):
    def test_a_dry_run_in_the_url_is_a_dry_run(self) -> None:
        self.b.enqueue(self.queue)
        request = {"spec": {"action": "BULK_ACTION_DELETE", "filter": {"queue": self.queue}}}
        for query in ("dryRun=true", "dry_run=1", "spec.dryRun=true", "spec%5Bdry-run%5D=True", "dryrun"):
            with self.subTest(query):
                self.assertTrue(self.b.web("StartBulkJob", request, query="?" + query)["job"]["spec"].get("dryRun"))

    def test_what_cannot_be_applied_is_rejected(self) -> None:
        self.b.enqueue(self.queue)
        spec = {"action": "BULK_ACTION_DELETE", "filter": {"queue": self.queue}}
        name = {"name": self.queue}
        for method, request, query, expected in [
            ("StartBulkJob", {"spec": spec}, "dryRun=maybe", "true or false"),
            ("StartBulkJob", {"spec": spec}, "dryRun=true&dry_run=false", "more than once"),
            ("StartBulkJob", {"spec": spec}, "spec.dryRan=true", "field name"),
            ("StartBulkJob", {"spec": spec}, "queue=other", "different values"),
            ("StartBulkJob", {"spec": spec | {"dryRun": True}}, "dryRun=false", "different values"),
            ("DeleteQueue", name | {"force": False}, "force=true", "different values"),
            ("PurgeQueue", name, "dryRun=true", "no such field"),
            ("PurgeQueue", name, "_dryRun=true", "no such field"),
            ("PurgeQueue", name, "message=%7B%7D", "requires GET"),
            ("PauseQueue", name | {"type": "t"}, "group=g", "conflicts with type"),
            ("EnqueueMany", {"tasks": [self.task()]}, "delay=5m", "request body"),
            ("Enqueue", {"task": self.task()}, "payloadText=x", "request body"),
            ("Enqueue", {"task": self.task()}, "headers.a=b", "request body"),
            ("GetQueue", name, "bytes=text", "plain"),
        ]:
            with self.subTest(query):
                self.assertIn(expected, self.invalid(method, request, query="?" + query))
        self.assertEqual(self.available(), 1)

    def test_an_unknown_parameter_does_not_widen_a_deletion(self) -> None:
        self.b.enqueue(self.queue)
        in_url = f"queue={self.queue}&action=delete"
        in_body = {"spec": {"action": "delete", "filter": {"queue": self.queue}}}
        for request, query, expected in [
            ({}, f"{in_url}&status=dead", "^status: .*did you mean spec.filter.states"),
            ({}, f"{in_url}&aaa=dead", "^aaa: .*no such field"),
            ({}, f"{in_url}&%FF=dead", "no such field"),
            (in_body, "limit=5&only=dead", "^only: .*no such field"),
            (in_body, "status=dead", "did you mean spec.filter.states"),
            (in_body, "dryrn", "did you mean spec.dryRun"),
            (in_body, "tpye=other", "did you mean spec.filter.type"),
        ]:
            with self.subTest(query):
                self.assertRegex(self.invalid("StartBulkJob", request, query="?" + query), expected)
        self.assertEqual(self.available(), 1)

    def test_unrelated_parameters_are_ignored(self) -> None:
        for query in ("t=1&ts=1&cb=1&rand=1&nocache=1&connect=v1", "priority=1&&_ts=1&utm_medium=x&"):
            self.b.web("Enqueue", {"task": self.task()}, query="?" + query)
        self.b.web("Enqueue", {"task": self.task()}, query="?no-cache=1&noCache=1&cachebust=1&cacheBuster=1")
        self.assertEqual(self.available(), 3)
        self.b.web("GetQueue", {}, query=f"?name={self.queue}&nmae=x&cb=1")

    def test_fields_in_the_url_are_applied(self) -> None:
        query = f"?queue={self.queue}&runTimeout=2m&tag=a&tag=b&maxAttempts=2&_=1&utm_source=x"
        task = self.b.web("Enqueue", {"task": self.task()}, query=query)["result"]["taskId"]
        self.assertEqual(self.spec(task), self.task(runTimeout="120s", tags=["a", "b"], retryPolicy={"maxAttempts": 2}))
        for query, body in [(f"?name={self.queue}&limit=1", None), ("", json.dumps({"name": self.queue}))]:
            response = self.b.http("GET", path_of("GetQueue") + query, body)
            self.assertEqual(json.loads(response.body)["queue"]["name"], self.queue)
        for state, count in [("dead", 0), ("dead&state=available", 1)]:
            listed = json.loads(self.b.http("GET", f"{path_of('ListTasks')}?queue={self.queue}&state={state}").body)
            self.assertEqual(len(listed.get("tasks", [])), count)
        headers = {"Content-Type": "application/connect+json"}
        with WebStream(self.b.send("POST", f"{path_of('WatchTask')}?taskId={task}", envelope({}), headers)) as stream:
            self.assertEqual(next(stream)["task"]["taskId"], task)

    def test_an_idempotency_key_is_the_request_id(self) -> None:
        request = {"task": self.task()}
        for key in ("order-7", '"order-7"', "x" * 200, "x" * 200, "x" * 201):
            self.b.web("Enqueue", request, headers={"Idempotency-Key": key})
        self.b.web("Enqueue", request | {"requestId": "order-7"})
        self.assertEqual(self.available(), 3)
        headers = {"Idempotency-Key": "order-8"}
        self.assertIn("requestId", self.invalid("Enqueue", request | {"requestId": "other"}, headers=headers))
        self.assertIn("does not support", self.invalid("PauseSchedule", {"name": "s"}, headers=headers))
        self.b.web("GetQueue", {"name": self.queue}, headers=headers)

    def test_trace_context_reaches_tasks_without_their_own(self) -> None:
        trace = {"traceparent": TRACE, "tracestate": "a=b", "baggage": "k=" + "v" * 500}
        own, large = {"traceparent": TRACE.replace("0af", "1af")}, {"large": "x" * 8000}
        tasks = [self.task(), self.task(headers=own), self.task(headers=large)]
        results = self.b.web("EnqueueMany", {"tasks": tasks}, headers=trace)["results"]
        results.append(self.b.web("Enqueue", {"task": self.task()}, headers=trace)["result"])
        self.assertEqual(
            [self.spec(result["taskId"]).get("headers") for result in results],
            [trace, own, large | {"traceparent": TRACE, "tracestate": "a=b"}, trace],
        )

    def test_a_result_waits_as_the_url_says(self) -> None:
        path = f"/tasks/{self.b.enqueue(self.queue)}/result"
        for query, status in [("wait=soon", 400), ("wait=1&wait=2", 400), ("wait=10ms", 202), ("wait=0", 202)]:
            self.assertEqual(self.b.http("GET", f"{path}?{query}").status, status, query)
        connection = self.b.connect()
        self.addCleanup(connection.close)
        connection.request("GET", f"{path}?wait={LIMIT}")
        self.b.finish(self.queue, {"completed": {"result": b64("late")}})
        response = connection.getresponse()
        self.assertEqual((response.read(), response.headers["Preference-Applied"]), (b"late", f"wait={LIMIT}"))
        self.assertEqual(self.b.http("GET", f"{path}?wait=7d").status, 200)


if __name__ == "__main__":
    main()
