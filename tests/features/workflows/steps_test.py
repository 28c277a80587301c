#!/usr/bin/python3
"""The step RPCs, signals, and the limits that depend on stored state."""

from harness.messages import JSON_TYPE, child, decode, encode, graph, step
from harness.tiers import main, slow
from workflow_case import WorkflowCase, page


class Steps(WorkflowCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_steps_are_idempotent_and_survive_a_crash(self) -> None:
        run = self.handler()
        large = "x" * 100_000
        run.apply("r", run={"result": {"data": encode(large)}})
        run.apply("r", run={"result": {"data": encode("other")}})
        self.assertEqual(run.apply("s", sleep="86400s"), run.apply("s", sleep="1s"))
        self.assertEqual(run.apply("c", call=child()), run.apply("c", call=child()))
        self.assertEqual(run.apply("m", map=page([1, 2])), run.apply("m", map=page([1, 2])))
        self.refused("failed_precondition", run.apply, "r", sleep="1s")
        run.suspend("s", "m")
        self.refused("aborted", run.steps)
        self.refused("aborted", run.results, "r")
        self.crash()
        self.assertEqual(self.count("available"), 3)
        self.process("c", 3)
        run = self.take("h")
        self.assertTrue(run.steps()["r"]["resultOmitted"])
        self.assertEqual((run.results("r"), run.results("m")), ([large], [1, 2]))
        self.assertFalse(any("result" in one for one in self.steps(run.id).values()))

    def test_changed_items_and_gaps_are_rejected(self) -> None:
        run = self.handler()
        run.apply("m", map=page([1, 2, 3], end=2))
        self.refused("failed_precondition", run.apply, "m", map=page([1, 9, 3]))
        self.refused("invalid_argument", run.apply, "m", map=page([1, 2, 3, 4], start=3))

    def test_a_step_that_ends_before_the_suspension_wakes_the_task(self) -> None:
        run = self.handler()
        run.apply("c", call=child())
        self.take("c").complete()
        self.assertEqual(self.state(run.suspend("c")), "available")

    def test_a_suspension_on_an_unknown_step_does_not_block(self) -> None:
        run = self.handler()
        run.report({"snoozed": {"steps": ["unknown"]}})
        self.assertNotEqual(self.state(run.id), "blocked")

    def test_a_new_step_resets_the_attempts(self) -> None:
        task = self.start({"type": "h"}, retryPolicy={"maxAttempts": 2})
        for name in "abcc":
            run = self.take("h")
            run.apply(name, run={})
            run.end({"failed": {"retryAfter": "0s"}})
        self.assertEqual(self.state(task), "dead")

    def test_signals_are_ordered_deduplicated_and_limited(self) -> None:
        run = self.handler()
        for number in [0, *range(100)]:
            self.signal(run.id, "go", number, requestId=str(number))
        self.refused("invalid_argument", self.signal, run.id, "go", "other", requestId="0")
        self.refused("resource_exhausted", self.signal, run.id, "go")
        for number in range(3):
            value = run.apply(f"w{number}", signal={"name": "go"})["result"]
            self.assertEqual((decode(value["data"]), value["contentType"]), (number, JSON_TYPE))
        self.refused("failed_precondition", self.signal, run.complete(), "go")
        self.signal(run.id, "go", 0, requestId="0")
        self.refused("failed_precondition", self.signal, self.start(graph(step("w", signal="go"))), "typo")

    @slow
    def test_a_handler_has_at_most_1000_steps(self) -> None:
        run = self.handler()
        for number in range(1000):
            run.apply(str(number), run={})
        self.assertRegex(self.refused("invalid_argument", run.apply, "more", run={}), "1,?000")

    def test_children_are_at_most_16_levels_deep(self) -> None:
        run = self.handler()
        root = run.id
        for _ in range(16):
            run.apply("c", call=child("h"))
            run.suspend("c")
            run = self.take("h")
        self.assertIn("16", self.refused("invalid_argument", run.apply, "c", call=child("h")))
        self.call("CancelTask", taskId=root)
        run.obey_cancel()
        self.ends(root, "cancelled")

    def test_a_graph_with_1000_steps_completes(self) -> None:
        names = [f"s{number}" for number in range(999)]
        root = self.start(graph(*(step(name, task={"type": "c"}) for name in names), step("c", *names)))
        self.process("c", 1000)
        self.ends(root, "completed")
        self.assertEqual(len(self.steps(root)), 1000)


if __name__ == "__main__":
    main()
