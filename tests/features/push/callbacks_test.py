"""Status 202 and a later callback."""

import gzip
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import urlsplit

from harness.broker import b64
from harness.messages import REJECTED, Json, completed, graph, lease_of, step, word
from harness.tiers import main, slow
from harness.waiting import until
from push_case import PushCase, retries


class Callbacks(PushCase):
    def setUp(self) -> None:
        super().setUp()
        self.with_clock()
        self.first_worker = self.start_worker({"t": {"url": self.endpoint.url, "callback": "1h"}}, lease="12h")

    def test_a_worker_without_the_option_does_not_repeat_the_request(self) -> None:
        task = self.send(b"1")
        request = self.accept(task)
        self.first_worker.terminate()
        self.first_worker.wait()
        self.assertEqual(self.call_back(request, b"late"), 200)
        self.send(b"2")
        self.push()
        self.assertEqual(self.endpoint.next().respond(200).body, b"2")
        self.assertEqual(self.output(task), b"late")

    def test_a_waiting_task_holds_no_slot_and_completes_once(self) -> None:
        task = self.send(retryPolicy=retries(1))
        request = self.accept(task)
        self.assertRegex(request.headers["penstock-callback"], rf"^http://[\w.]+:{self.b.web_port}/callbacks/")
        self.assertIn("waiting for a callback", str(self.call("ExplainTask", taskId=task)))
        other = self.send()
        direct = self.endpoint.next().respond(200, b"direct")
        self.assertEqual(self.output(other), b"direct")
        self.assertEqual(self.call_back(direct), 409)

        body = bytes(range(256)) * 256
        self.assertEqual(self.call_back(request, method="GET"), 405)
        self.assertEqual(self.call_back(request, body + b"x"), 413)
        for suffix, status in (("AAAA", 404), ("?outcome=failed", 400), ("?outcom=retry", 400)):
            self.assertEqual(self.call_back(request, suffix=suffix), status)
        self.assertEqual(self.call_back(request, body), 200)
        self.assertEqual(self.output(task), body)
        self.assertEqual(self.get(task)["resultContentType"], "text/plain")
        self.assertEqual(self.call_back(request, b"again"), 200)
        self.assertEqual(self.call_back(request, suffix="?outcome=reject"), 409)

    def test_an_encoded_body_is_decoded_or_rejected(self) -> None:
        task = self.send()
        path = urlsplit(self.accept(task).headers["penstock-callback"]).path
        for encoding, body, status in [
            ("br", b"x", 415),
            ("gzip, gzip", gzip.compress(gzip.compress(b"x")), 415),
            ("gzip", gzip.compress(b"result")[:-1], 400),
            ("gzip", gzip.compress(bytes(65537)), 413),
            ("gzip", gzip.compress(b"result"), 200),
        ]:
            self.assertEqual(self.b.http("POST", path, body, {"Content-Encoding": encoding}).status, status)
        self.assertEqual(self.output(task), b"result")

    def test_without_an_access_file_the_host_must_be_allowed(self) -> None:
        task = self.send()
        request = self.accept(task)
        path = urlsplit(request.headers["penstock-callback"]).path
        self.assertEqual(self.b.http("POST", path, b"", {"Host": "other.test"}).status, 403)
        self.assertEqual(self.call_back(request, b"allowed"), 200)
        self.assertEqual(self.output(task), b"allowed")

    def test_a_callback_may_arrive_before_the_response(self) -> None:  # awa #17
        for status in (202, 200, 500):
            task = self.send()
            request = self.endpoint.next()
            self.assertEqual(self.call_back(request, b"early"), 200)
            request.respond(status)
            self.assertEqual(self.output(task), b"early")

    def test_failures_use_attempts_and_end_their_urls(self) -> None:
        task = self.send(retryPolicy=retries(3))
        first = self.endpoint.next().respond(500)
        second = self.accept(task)
        self.assertEqual(self.call_back(first), 409)
        self.assertEqual(self.call_back(second, b"busy", "?outcome=retry"), 200)
        third = self.accept(task)
        self.assertEqual(self.call_back(second, b"busy", "?outcome=retry"), 200)
        self.b.advance(3601)
        errors = self.errors(task)
        self.assertEqual([error["type"] for error in errors], ["http 500", "callback", "callback timeout"])
        self.assertEqual(errors[1]["message"], "busy")

        self.call("RetryTask", taskId=task)
        fourth = self.accept(task)
        self.assertEqual(self.call_back(third), 409)
        self.assertEqual(self.call_back(fourth, b"bad \xff", "?outcome=reject"), 200)
        self.assertEqual(self.errors(task)[-1]["message"], "bad ?")


class Races(PushCase):
    """A callback arrives after the worker's last look, but before the attempt ends."""

    def setUp(self) -> None:
        super().setUp()
        self.with_clock()

    def open(self, **fields: Any) -> tuple[str, Json, str]:
        """Enqueues and leases a task. Returns it with its lease and the path of its callback."""
        task = self.send(**fields)
        held = lease_of(self.call("Lease", queues=["q"], wait="200s", duration="1000s")["deliveries"][0])
        return task, held, urlsplit(self.call("OpenCallback", **held, timeout="3600s")["url"]).path

    def post(self, path: str) -> int:
        return int(self.b.http("POST", path, b"x" * 2000, {"Content-Type": "text/plain"}).status)

    def test_an_accepted_callback_replaces_the_workers_outcome(self) -> None:
        for outcome in (completed("direct"), REJECTED, {"failed": {"error": {"type": "timeout"}}}):
            task, held, path = self.open(retryPolicy=retries(1))
            self.assertEqual(self.post(path), 200)
            self.assertEqual(self.call("Finish", queue="q", outcomes=[held | outcome]), {})
            self.assertEqual(self.output(task), b"x" * 2000)
            self.assertEqual(self.get(task)["resultContentType"], "text/plain")
        for kind, reason in (("retry", "attempts_used_up"), ("reject", "rejected")):
            task, held, path = self.open(retryPolicy=retries(1))
            self.assertEqual(self.post(f"{path}?outcome={kind}"), 200)
            self.call("Finish", queue="q", outcomes=[held | completed("direct")])
            self.assertEqual(word(self.ends(task, "dead")["deadReason"]), reason)
            self.assertEqual(self.error_types(task), ["callback"])

    def test_an_accepted_callback_outlasts_the_lease(self) -> None:
        task, _, path = self.open(retryPolicy=retries(1))
        self.assertEqual(self.post(path), 200)
        self.b.advance(1001)
        self.assertEqual(self.output(task), b"x" * 2000)

    def test_an_accepted_callback_outlasts_the_worker(self) -> None:
        worker = self.push(callback="1h")
        task = self.send(retryPolicy=retries(1))
        self.assertEqual(self.call_back(self.endpoint.next(), b"early"), 200)
        worker.kill()
        until(lambda: self.b.advance(60) or self.state(task) != "running")
        self.assertEqual(self.output(task), b"early")

    def test_a_callback_after_a_request_to_cancel_is_rejected(self) -> None:
        task, _, path = self.open()
        self.call("CancelTask", taskId=task)
        self.assertEqual(self.post(path), 409)


class WithOtherFeatures(PushCase):
    def setUp(self) -> None:
        super().setUp()
        self.token = "root"
        self.on_disk(access=[{"who": ["root"], "queues": ["*"], "rights": ["all"]}])
        self.worker = self.push(callback="1h")

    def test_the_url_and_the_outcome_survive_crashes(self) -> None:
        task = self.send()
        request = self.accept(task)
        self.worker.kill()
        self.crash()
        self.assertEqual(self.call_back(request, b"x" * 2000), 200)
        self.crash()
        self.push(callback="1h")
        self.assertEqual(self.output(task), b"x" * 2000)
        self.accept(self.send())  # for --verify

    @slow
    def test_a_request_that_lost_its_worker_is_repeated_with_the_same_url(self) -> None:
        task = self.send()
        first = self.endpoint.next()
        self.worker.kill()
        self.push(callback="1h")
        self.assertEqual(self.accept(task).headers["penstock-callback"], first.headers["penstock-callback"])
        self.assertEqual(self.call_back(first, b"done"), 200)
        self.assertEqual(self.output(task), b"done")

    def test_a_removed_task_rejects_its_callback(self) -> None:
        for method in ("CancelTask", "DeleteTask", "PurgeQueue"):
            task = self.send()
            request = self.accept(task)
            self.call(method, **({"name": "q"} if method == "PurgeQueue" else {"taskId": task}))
            self.assertEqual(self.call_back(request), 409, method)

    @slow
    def test_a_callback_that_races_the_response_counts_if_it_gets_200(self) -> None:  # trigger.dev #2034
        with ThreadPoolExecutor(1) as pool:
            for status in (202, 200, 422) * 50:
                task = self.send()
                request = self.endpoint.next()
                responded = pool.submit(request.respond, status, b"direct")
                accepted = self.call_back(request, b"callback")
                responded.result()
                if accepted == 200:
                    self.assertEqual(self.output(task), b"callback")
                elif status == 200:
                    self.assertEqual((accepted, self.output(task)), (409, b"direct"))
                else:
                    self.assertEqual((accepted, self.error_types(task)), (409, ["http 422"]))

    def test_a_waiting_task_does_not_hold_a_concurrency_limit(self) -> None:  # trigger.dev #1296
        self.call("CreateThrottle", throttle={"name": "one", "queues": ["q"], "maxRunning": 1})
        requests = {(task := self.send()): self.accept(task) for _ in range(3)}
        for task, request in requests.items():
            self.assertEqual(self.call_back(request, task.encode()), 200)
        for task in requests:
            self.assertEqual(self.output(task), task.encode())

    def test_a_signal_cannot_stand_in_for_the_callback(self) -> None:
        task = self.send()
        request = self.accept(task)
        self.signal(task, "callback", "forged")
        self.assertEqual(self.call_back(request, suffix="?outcome=retry"), 200)
        self.assertEqual(self.call_back(self.accept(task), b"x" * 2000), 200)
        self.assertEqual(self.output(task), b"x" * 2000)

    def test_the_task_keeps_its_fifo_key_and_is_routed_to_the_dead_letter_queue(self) -> None:
        self.configure("failed")
        self.start({"type": "unhandled"})  # creates the queue
        self.call("UpdateQueue", queue={"name": "q", "settings": {"deadLetterQueue": "failed"}})
        first, second = self.send(key="k", retryPolicy=retries(1)), self.send(key="k")
        request = self.accept(first)
        unordered = self.send()
        self.assertEqual(self.endpoint.next().respond().headers["penstock-task-id"], unordered)
        self.assertEqual(self.call_back(request, suffix="?outcome=retry"), 200)
        self.accept(second)
        self.assertEqual(self.take("t", "failed", durableSteps=False).complete(), first)

    def test_the_result_reaches_a_workflow_and_the_cache(self) -> None:
        root = self.start(graph(step("t")))
        self.assertEqual(self.call_back(self.accept(self.child_of(root, "t")), b"child"), 200)
        self.assertEqual(self.output(root), b"child")
        task = self.send(cache={"key": "k", "ttl": "3600s"})
        self.assertEqual(self.call_back(self.accept(task), b"cached"), 200)
        self.output(task)
        self.assertIn(b64("cached"), str(self.call("GetCachedResult", queue="q", key="k")))

    def test_a_failure_opens_a_circuit(self) -> None:
        breaker = {"window": 1, "openFor": "3600s"}
        self.call("CreateThrottle", throttle={"name": "fn", "queues": ["q"], "circuitBreaker": breaker})
        task = self.send()
        self.assertEqual(self.call_back(self.accept(task), suffix="?outcome=retry"), 200)
        until(lambda: "CIRCUIT" in str(self.call("ExplainTask", taskId=task)))

    def test_a_pull_worker_can_use_callbacks(self) -> None:
        task = self.send(queue="pulled")

        def lease() -> dict[str, str]:
            return lease_of(self.call("Lease", queues=["pulled"], wait="200s")["deliveries"][0])

        held = lease()
        opened = self.call("OpenCallback", **held, timeout="3600s")
        self.assertEqual(
            self.call("Finish", queue="pulled", outcomes=[held | {"snoozed": {"steps": ["callback"]}}]), {}
        )
        self.refused("aborted", self.call, "OpenCallback", **held, timeout="3600s")
        self.call("FinishCallback", taskId=task, callbackId=opened["callbackId"], outcome={"reject": "no"})
        self.assertEqual(self.call("OpenCallback", **lease(), timeout="3600s")["outcome"], {"reject": "no"})


if __name__ == "__main__":
    main()
