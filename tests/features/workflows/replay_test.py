#!/usr/bin/python3
"""What the broker tells a replay: required steps, the cases of selects, renamed waits and patches."""

from harness.messages import Json, child, decode
from harness.tiers import main
from workflow_case import WorkflowCase, page

ERROR: Json = {"error": {"type": "Boom"}}


class Replay(WorkflowCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_started_steps_are_required(self) -> None:
        run = self.handler()
        actions: dict[str, Json] = {
            "run": {"run": {}},
            "handled": {"run": ERROR},
            "exhausted": {"run": ERROR | {"retryPolicy": {"maxAttempts": 1}}},
            "once": {"start": {"once": True}},
            "sleep": {"sleep": "86400s"},
            "signal": {"signal": {"name": "go"}},
            "call": {"call": child()},
            "map": {"map": page([1])},
            "select": {"select": {"cases": [{"name": "a", "signal": "go"}]}},
            "deferred": {"deferred": child()},
        }
        optional: dict[str, Json] = {
            "pending": {"start": {}},
            "unhandled": {"run": ERROR},
            "retried": {"run": ERROR | {"retryPolicy": {"maxAttempts": 2}}},
            "(lost race after 1)": {"run": {}},
            "(native timer before 2)": {"run": {}},
            "sleep (lost race)": {"run": {}},
        }
        for name, action in (actions | optional).items():
            run.apply(name, origin={}, handled=["handled"], **action)
        for _ in range(2):
            self.assertEqual({name for name, one in run.steps().items() if one.get("required")}, set(actions))
            run.end({"released": {}})
            run = self.take("h")

    def test_a_running_select_shows_its_cases(self) -> None:
        cases = [{"name": "a/b", "signal": "go"}, {"name": "late", "sleep": "86400s"}, {"name": "c", "call": child()}]
        run = self.handler()
        run.apply("s", origin={}, select={"cases": cases})
        self.assertEqual(
            run.steps()["s"]["cases"],
            [
                {"name": "a/b", "kind": "STEP_KIND_SIGNAL", "type": "go"},
                {"name": "late", "kind": "STEP_KIND_SLEEP"},
                {"name": "c", "kind": "STEP_KIND_CALL", "type": "c"},
            ],
        )

    def test_a_renamed_wait_keeps_its_state(self) -> None:
        run = self.handler()
        for number in range(20):  # Long names give each step its own key.
            run.apply(f"{number:0200}", origin={}, run={})
        run.apply("old", origin={}, signal={"name": "go"})
        self.signal(run.suspend("old"), "go", 7)
        run = self.take("h")
        before = run.steps()["old"]
        for name, replaces in ("stop", "old"), ("go", "unknown"), ("go", f"{0:0200}"):
            self.refused(
                "failed_precondition", run.apply, "new", origin={}, signal={"name": name, "replaces": replaces}
            )
        for _ in range(2):
            renamed = run.apply("new", origin={}, signal={"name": "go", "replaces": "old"})
            self.assertEqual(renamed, before | {"name": "new"})
        self.assertEqual(decode(renamed["result"]["data"]), 7)
        self.crash()
        self.assertEqual(list(self.steps(run.id))[20:], ["new"])

    def test_patches_are_stored_once_and_limited(self) -> None:
        run = self.handler()
        run.apply("a", origin={}, run={}, patches=["one", "two", "one"])
        run.call("ApplyStep", poll={"seen": 1}, patches=["two", "three"])
        self.refused("invalid_argument", run.apply, "b", run={}, patches=[""])
        self.refused("invalid_argument", run.apply, "b", run={}, patches=[str(number) for number in range(998)])
        run.end({"released": {}})
        self.crash()
        response = self.take("h").call("ReadSteps", ordered=True)
        self.assertEqual((response["patches"], len(response["steps"])), (["one", "two", "three"], 1))

    def test_the_step_limit_is_known_before_a_body_starts(self) -> None:
        run = self.handler()
        self.assertEqual(run.call("ReadSteps", ordered=True)["history"]["stepsLeft"], 1000)
        cases = [{"name": str(number), "signal": "go"} for number in range(99)]
        for number in range(1, 11):
            response = run.call("ApplyStep", name=f"s{number}", origin={}, select={"cases": cases})
            self.assertEqual(response["history"].get("stepsLeft", 0), 1000 - 100 * number)
        self.assertIn("1000 steps", self.refused("invalid_argument", run.apply, "more", origin={}, start={}))


if __name__ == "__main__":
    main()
