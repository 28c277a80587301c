"""The oracle accepts correct histories, and rejects each after one change."""

import unittest
from dataclasses import replace

import oracle
from generator import Concurrency, generate
from history import Effect, History
from programs import TASK_ATTEMPTS, walk

DECLINED = "Declined:402"
CAUGHT = f"caught={DECLINED}:no;"
FAILURE = Effect("ship", "", "no", DECLINED)


def run(name, **fields):
    return {"op": "run", "name": name, **fields}


def wait(name):
    return {"op": "signal", "name": name, "signal": "x"}


def saga(rethrow=False, **fields):
    node = {"body": [run("ship")], "labels": [DECLINED], "catch": [run("refund")], "rethrow": rethrow, "finally": []}
    return [{"op": "try", **node, **fields}]


def completed(output, *effects, **fields):
    return History(list(effects), ending="completed", output=output, **fields)


def dead(reason, *effects):
    return History(list(effects), ending=reason, output="no")


class OracleTest(unittest.TestCase):
    def accepts(self, program, history):
        self.program = program
        oracle.check(program, history)

    def rejects(self, problem, history):
        with self.assertRaisesRegex(oracle.Violation, problem):
            oracle.check(self.program, history)

    def test_a_sequence_has_exactly_its_effects_and_result(self):
        a, b = Effect("a", "", "1"), Effect("b", "a=1;", "1")
        self.accepts([run("a"), run("b")], completed("a=1;b=1;", a, b))
        self.rejects("b did not run", completed("a=1;b=1;", a))
        self.rejects("did not take", completed("a=1;b=1;", a, b, Effect("c", "", "1")))
        self.rejects("instead of returning", completed("a=1;b=2;", a, b))
        self.rejects("instead of returning", dead("rejected", a, b))
        self.rejects("hangs", History([a, b]))

    def test_only_a_step_in_flight_repeats(self):
        first, again, b = Effect("a", "", "1"), Effect("a", "", "2", after_crash=True), Effect("b", "a=2;", "1")
        self.accepts([run("a"), run("b")], completed("a=2;b=1;", first, again, b))
        self.rejects("a ran 2 times", completed("a=2;b=1;", first, replace(again, after_crash=False), b, retries=1))
        self.rejects("a ran 3 times", completed("a=2;b=1;", first, again, again, b))
        self.rejects("b ran after", completed("a=1;b=1;", first, replace(b, trace="a=1;"), again))
        self.rejects("different histories", completed("a=2;b=1;", first, replace(b, trace="a=1;"), again, b))

    def test_a_refunded_order_is_not_shipped(self):
        refund, shipped = Effect("refund", CAUGHT, "1"), Effect("ship", "", "2")
        self.accepts(saga(), completed(CAUGHT + "refund=1;", FAILURE, refund))
        self.accepts(saga(), completed("ship=2;", FAILURE, shipped, retries=1))
        self.rejects("did not take", completed("ship=2;", FAILURE, refund, shipped, retries=1))
        self.rejects("ship ran 2 times", completed("ship=2;", FAILURE, shipped))

    def test_an_error_keeps_its_class_and_code(self):
        refund = Effect("refund", CAUGHT, "1")
        self.accepts(saga(), completed(CAUGHT + "refund=1;", FAILURE, refund))
        self.rejects("instead of returning", completed("caught=Declined:0:no;refund=1;", FAILURE, refund))
        self.rejects("instead of returning", dead("rejected", FAILURE, refund))

    def test_a_final_failure_rejects_the_task(self):
        for program, trace in ((saga(rethrow=True), CAUGHT), (saga(labels=[], **{"finally": [run("refund")]}), "")):
            effects = FAILURE, Effect("refund", trace, "1")
            self.accepts(program, dead("rejected", *effects))
            self.rejects("ended as attempts_used_up", dead("attempts_used_up", *effects))
            self.rejects("'other'", replace(dead("rejected", *effects), output="other"))

    def test_an_uncaught_failure_is_retried(self):
        for program in ([run("ship")], [{"op": "parallel", "branches": [[run("ship")], [run("other")]]}]):
            self.accepts(program, dead("attempts_used_up", *[FAILURE] * TASK_ATTEMPTS))
            self.rejects("without running", dead("attempts_used_up", FAILURE))
            self.rejects("ended as rejected", dead("rejected", FAILURE))

    def test_a_step_uses_exactly_its_own_attempts(self):
        self.accepts([run("ship", attempts=3)], dead("rejected", *[FAILURE] * 3))
        self.rejects("all its attempts", dead("rejected", *[FAILURE] * 2))
        self.rejects("ran 4 times", dead("rejected", *[FAILURE] * 4))

    def test_the_order_of_completion_is_free_but_never_changes(self):
        program = [{"op": "completed", "steps": [run("a"), run("b")], "body": [run("mail")]}]

        def history(mailed, first, second):
            trace = f"{first}=1;mail.0=1;{second}=1;"
            mails = Effect("mail.0", f"{mailed}=1;", "1"), Effect("mail.1", trace, "1")
            return completed(trace + "mail.1=1;", Effect("a", "", "1"), Effect("b", "", "1"), *mails)

        self.accepts(program, history("a", "a", "b"))
        self.accepts(program, history("b", "b", "a"))
        self.rejects("mail.1 ran after", history("b", "a", "b"))

    def test_a_race_keeps_its_winner(self):
        program = [{"op": "race", "steps": [run("a"), {"op": "timer", "name": "t"}]}, run("b")]
        a, b = Effect("a", "", "1"), Effect("b", "t=;", "1")
        self.accepts(program, completed("t=;b=1;", b))
        self.accepts(program, completed("t=;b=1;", a, b))
        self.rejects("instead of returning", completed("a=1;b=1;", a, b))

    def test_each_signal_is_received_once_and_in_order_or_is_unread(self):
        signals = {"x": ["x1", "x2", "x3"]}
        self.accepts([wait("a"), wait("b")], completed("a=x1;b=x2;", signals=signals, unread=["x"]))
        self.rejects("0 are unread", completed("a=x1;b=x2;", signals=signals))
        self.rejects("2 are unread", completed("a=x1;b=x2;", signals=signals, unread=["x", "x"]))
        self.rejects("of the signals", completed("a=x1;b=x3;", signals=signals, unread=["x"]))
        self.rejects("instead of returning", completed("a=x2;b=x1;", signals=signals, unread=["x"]))
        self.rejects("instead of returning", completed("a=x1;b=x1;", signals=signals, unread=["x", "x"]))

    def test_the_loser_of_a_race_takes_no_signal(self):
        program = [{"op": "race", "steps": [wait("a"), {"op": "sleep", "name": "s"}]}, wait("b")]
        signals = {"x": ["x1", "x2"]}
        self.accepts(program, completed("s=;b=x1;", signals=signals, unread=["x"]))
        self.rejects("of the signals", completed("s=;b=x2;", signals=signals))

    def test_deferred_tasks_run_in_reverse_and_only_after_a_failure(self):
        program = [{"op": "defer", "name": "a"}, {"op": "defer", "name": "b"}, {"op": "call", "name": "c"}]
        a, b, success = Effect("a", "", "1"), Effect("b", "a=;", "1"), Effect("c", "a=;b=;", "1")
        failure = replace(success, label="Child")
        self.accepts(program, completed("a=;b=;c=1;", success))
        self.accepts(program, dead("child_failed", failure, b, a))
        self.rejects("deferred", completed("a=;b=;c=1;", success, b, a))
        self.rejects("deferred", dead("child_failed", failure, a, b))
        self.rejects("deferred", dead("child_failed", failure, b))
        self.rejects("a ran 2 times", dead("child_failed", failure, b, a, a))


class GeneratorTest(unittest.TestCase):
    def features(self):
        nodes = [node for seed in range(1, 23) for node in walk(generate(seed, Concurrency.NATIVE))]
        return {word for node in nodes for word in (node["op"], *(field for field in node if node[field]))}

    def test_a_seed_determines_its_program(self):
        self.assertEqual(generate(7, Concurrency.NATIVE), generate(7, Concurrency.NATIVE))
        self.assertNotEqual(generate(7, Concurrency.NATIVE), generate(8, Concurrency.NATIVE))

    def test_the_default_seeds_use_every_feature(self):
        steps = {"run", "sleep", "signal", "call", "defer", "timer", "select", "fails", "attempts", "releases"}
        control_flow = {"if", "loop", "try", "rethrow", "finally", "parallel", "completed", "race"}
        self.assertEqual((steps | control_flow) - self.features(), set())


if __name__ == "__main__":
    unittest.main()
