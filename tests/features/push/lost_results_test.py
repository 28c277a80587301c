"""Results that are lost or cut short, and everything that would use them."""

from harness.cli import CliCase
from harness.messages import JSON_TYPE, encode, graph, step
from harness.tiers import main
from push_case import PushCase


class LostResults(PushCase, CliCase):
    def setUp(self) -> None:
        super().setUp()
        self.with_clock()
        self.start_worker({"t": {"url": self.endpoint.url}}, lease="12h")

    def break_off(self) -> str:
        request = self.endpoint.next()
        request.respond(200, b"half", content_length=8).disconnect()
        return request.headers["penstock-task-id"]

    def test_the_cli_http_and_events_report_it(self) -> None:
        self.configure("e")
        self.configure("q", events={"queue": "e", "includeResult": True})
        task = self.send(uniqueKey={"key": "k", "window": "3600s"})
        self.break_off()
        self.cli("task", "wait", task)
        for command in (("task", "result", task), ("enqueue", "q", "t", "x", "--unique-key", "k", "--wait")):
            self.assertIn("its result is unavailable", self.cli(*command, code=1)[1])
        self.assertIn("unavailable", self.cli("task", "get", task)[0])
        self.assertEqual(self.b.http("GET", f"/tasks/{task}/result").status, 409)
        data = self.take("penstock.task.completed", "e").input["data"]
        self.assertEqual({key: data[key] for key in data if key.startswith("result")}, {"result_unavailable": True})

    def test_it_is_not_cached(self) -> None:
        self.send(cache={"ttl": "3600s"})
        self.assert_unavailable(self.break_off())
        self.deliver(cache={"ttl": "3600s"})

    def test_a_step_that_needs_it_fails_and_a_retry_sends_nothing(self) -> None:
        for source in ({"input": "t"}, {"inputs": {"a": "t"}}, {"forEach": "t"}):
            root = self.start(graph(step("t"), step("u", **source)))
            child = self.break_off()
            self.assertIn(f"step t is unavailable; see the log of task {child}", self.failure(root))
            self.call("RetryTask", taskId=root)
            self.assertIn("is unavailable", self.failure(root))

    def test_a_step_that_only_follows_it_runs(self) -> None:
        root = self.start(graph(step("t"), step("u", "t"), output="t"))
        self.break_off()
        self.take("u").complete()
        self.assert_unavailable(root)

    def test_it_is_no_element_of_a_fan_out(self) -> None:
        fan_out, items = step("t", forEach="$input"), {"payload": encode([1]), "contentType": JSON_TYPE}
        root = self.start(graph(fan_out, step("u", input="t")), **items)
        child = self.break_off()
        self.assertIn(f"result 0 of step t is unavailable; see the log of task {child}", self.failure(root))
        root = self.start(graph(fan_out, output="t"), **items)
        self.break_off()
        self.assert_unavailable(root)


class ProgramOutput(PushCase):
    def test_output_after_the_exit_is_never_dropped(self) -> None:
        self.with_clock()
        scripts = {
            "filter": "exec > >(sleep 0.05; cat); echo whole",
            "redirected": "sleep 1000 > /dev/null 2>&1 & echo whole",
        }
        self.start_worker({}, programs={name: ["/bin/bash", "-c", script] for name, script in scripts.items()})
        for name in scripts:
            self.assertEqual(self.output(self.send(type=name)), b"whole\n", name)


if __name__ == "__main__":
    main()
