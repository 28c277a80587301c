#!/usr/bin/python3
"""Circuit breakers through the API, the CLI and the metrics of a real broker."""

import itertools

from breaker_case import FAILED, BreakerCase
from harness.cli import CliCase
from harness.messages import child, graph, lease_of, step
from harness.scrape import scrape
from harness.tiers import main
from harness.waiting import until


class Api(BreakerCase):
    def test_invalid_settings_name_their_field(self) -> None:
        self.with_clock()
        for field, settings in (
            ("failure_percent", {"failurePercent": 0}),
            ("failure_percent", {"failurePercent": 101}),
            ("window", {"window": 0}),
            ("window", {"window": 1001}),
            ("open_for", {"openFor": "0s"}),
            ("max_open_for", {"maxOpenFor": "9s"}),
            ("max_open_for", {"maxOpenFor": "86401s"}),
            ("error_types[1]", {"errorTypes": ["Down", ""]}),
            ("error_types", {"errorTypes": ["Down"] * 101}),
        ):
            message = self.refused("invalid_argument", self.create, circuitBreaker=settings)
            self.assertIn(f"throttle.circuit_breaker.{field}:", message)
        self.create()
        self.assertIn("scope", self.refused("invalid_argument", self.reset, "acme"))
        remove = {"name": "crm", "noCircuitBreaker": True}
        self.refused("invalid_argument", self.call, "UpdateThrottle", **remove)
        self.refused("invalid_argument", self.call, "UpdateThrottle", **remove, circuitBreaker={})
        self.call("UpdateThrottle", **remove, maxRunning=1)
        self.refused("failed_precondition", self.reset)

    def test_every_scope_is_shown_and_reset_by_name(self) -> None:
        self.with_clock()
        for per, scope in {"QUEUE": "q", "TYPE": "c", "GROUP": "acme", "KEY": "k"}.items():
            self.create(per=f"THROTTLE_PER_{per}")
            self.trip(group="acme", key="k")
            [meter] = self.call("GetThrottle", name="crm")["throttle"]["meters"]
            self.assertEqual((meter["scope"], meter["circuit"]), (scope, "CIRCUIT_STATE_OPEN"))
            self.assertEqual([self.reset("other"), self.reset(scope), self.reset(scope)], [0, 1, 0])
            self.take("c").complete()
            self.call("DeleteThrottle", name="crm")

    def test_explain_demand_and_metrics_follow_the_state(self) -> None:
        self.with_clock()
        self.create("q")
        self.trip()
        waiting = self.start(child(priority=1))
        self.assertIn("endTime", self.reason(waiting))
        self.assertEqual(self.call("GetDemand", queues=["q"]).get("startable", "0"), "0")
        self.b.advance(3600)
        until(lambda: self.call("GetDemand", queues=["q"]).get("startable") == "1")
        probe = self.take("c")
        self.assertEqual(self.reason(waiting)["taskIds"], [probe.id])
        probe.end(FAILED)
        metrics = scrape(self.b)
        self.assertEqual(metrics.values("circuits_open", throttle="crm"), [1])
        self.assertEqual(metrics.values("circuits_opened_total", throttle="crm"), [2])

    # https://github.com/diegosouzapw/OmniRoute/issues/13836
    def test_a_probe_that_hangs_is_replaced_after_its_run_timeout(self) -> None:
        self.with_clock()
        self.create("q", circuitBreaker={"window": 1, "openFor": "300s", "errorTypes": ["timeout"]})
        task = self.start(child(runTimeout="30s", retryPolicy={"maxAttempts": 2}))
        for _ in range(3):
            self.assertEqual(len(self.call("Lease", queues=["q"], workerName="w")["deliveries"]), 1)
            self.b.advance(30)
            self.assertEqual(self.open_circuits(), 1)
            self.b.advance(600)
        self.assertEqual(self.take("c").complete(), task)

    def test_an_error_type_matches_its_subclasses(self) -> None:
        self.with_clock()
        self.create("q", circuitBreaker={"window": 1, "openFor": "3600s", "errorTypes": ["OSError"]})
        for base, circuits in (("ValueError", 0), ("OSError", 1)):
            error = {"type": "Derived", "baseTypes": [base, "Exception"]}
            self.handler().end({"failed": {"error": error, "retryAfter": "3600s"}})
            self.assertEqual(self.open_circuits(), circuits)
        self.reset()
        self.handler().apply("call", origin={}, run={"error": error, "retryPolicy": {"maxAttempts": 2}})
        self.assertEqual(self.open_circuits(), 1)

    def test_urgent_tasks_that_always_fail_do_not_delay_the_recovery(self) -> None:
        self.with_clock()
        self.create("q")
        self.trip(priority=9)
        healthy = {self.start(child(priority=1)) for _ in range(20)}
        for _ in range(20):
            self.start(child(priority=9))
        worker = self.session("c", concurrency=16)
        worker.say({"frameNumber": 1, "credit": 16})
        next(frame for frame in worker if "acknowledgedFrame" in frame)
        self.b.advance(3600)
        probes = (task for frame in worker for task in frame.get("deliveries", []))
        numbers = itertools.count(2)
        worker.say({"frameNumber": next(numbers), "outcomes": [lease_of(next(probes)) | FAILED]})
        until(lambda: self.count("running") == 0)
        self.b.advance(3600)
        for task in itertools.islice(probes, 4):
            self.assertIn(task["taskId"], healthy)
            worker.say({"frameNumber": next(numbers), "outcomes": [lease_of(task) | {"completed": {}}]})
        until(lambda: self.open_circuits() == 0)

    def test_a_workflow_outlasts_an_outage_of_its_step(self) -> None:
        self.with_clock()
        self.create("q")
        root = self.start(graph(step("c", task={"retryPolicy": {"maxAttempts": 2}})))
        for _ in range(3):
            self.take("c").end(FAILED)
            self.assertEqual(self.reason(root)["throttle"], "crm")
            self.b.advance(3602)
        self.take("c").complete(7)
        self.assertEqual(self.result(root), 7)

    def test_a_team_can_neither_reset_a_shared_circuit_nor_see_its_probes(self) -> None:
        rules = [{"who": [who], "queues": [queue], "rights": ["all"]} for who, queue in (("root", "*"), ("ann", "own"))]
        self.b = self.broker(access=rules, dev=True)
        self.token = "root"
        self.create("q", "own")
        self.trip()
        self.b.advance(3600)
        self.take("c")
        self.token = "ann"
        self.assertNotIn("taskIds", self.reason(self.start(child(queue="own"))))
        self.refused("permission_denied", self.reset)
        self.create("own")
        self.assertEqual(self.reset(), 0)
        self.token = "root"
        self.assertEqual(self.open_circuits(), 1)


class Cli(BreakerCase, CliCase):
    def test_flags_change_only_their_own_setting(self) -> None:
        self.cli("throttle", "create", "flags", "--queue=unused", "--window=5", "--error-type=A")
        updated = self.cli_json("throttle", "update", "flags", "--open-for=500ms", "--error-type=B")["circuit_breaker"]
        self.assertEqual((updated["window"], updated["open_for"], updated["error_types"]), (5, "0.500s", ["B"]))
        replaced = self.cli_json("throttle", "update", "flags", "--circuit-breaker")["circuit_breaker"]
        self.assertEqual((replaced["window"], replaced["error_types"]), (20, []))

    def test_a_longer_wait_raises_the_maximum(self) -> None:
        self.cli("throttle", "create", "longer", "--queue=unused", "--circuit-breaker")
        updated = self.cli_json("throttle", "update", "longer", "--open-for=10m")["circuit_breaker"]
        self.assertEqual((updated["open_for"], updated["max_open_for"]), ("600s", "600s"))

    def test_an_open_circuit_is_shown(self) -> None:
        self.create("q")
        self.call("CancelTask", taskId=self.trip())
        self.assertIn("1 circuit open", self.cli("status")[0])
        self.assertIn("1 open", self.cli("throttle", "list")[0])
        self.assertIn("circuit open", self.cli("throttle", "get", "crm")[0])


if __name__ == "__main__":
    main()
