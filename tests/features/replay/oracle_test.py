"""The oracle accepts correct histories, and rejects each after one change."""

import random
import re
import unittest
from dataclasses import replace

import edits
import oracle
from generator import Concurrency, generate
from history import Effect, History
from programs import RESUME, TASK_ATTEMPTS, walk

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

    def test_a_map_pairs_each_item_with_its_result(self):
        program = [{"op": "map", "name": "m", "items": ["a", "b"]}]
        a, b = Effect("m.a", "", "a1"), Effect("m.b", "", "b1")
        self.accepts(program, completed("m=a:a1,b:b1,;", b, a))
        self.accepts(program, dead("child_failed", replace(b, label="Child")))
        self.rejects("instead of returning", completed("m=a:b1,b:a1,;", a, b))
        self.rejects("m.b did not run", completed("m=a:a1,;", a))
        self.rejects("m.a ran 2 times", completed("m=a:a1,b:b1,;", a, a, b))
        self.rejects("did not take", completed("m=a:a1,b:b1,;", a, b, Effect("m.z", "", "z1")))

    def test_a_timeout_that_the_handler_has_acted_on_is_final(self):
        program = saga(body=[run("ship", timeout=30, label="Timeout")], labels=["Timeout"])
        late, refund = Effect("ship", "", "late", "Timeout"), Effect("refund", "caught=Timeout;", "1")
        self.accepts(program, completed("caught=Timeout;refund=1;", late, refund))
        self.accepts(program, completed("ship=late;", late))
        self.rejects("instead of returning", completed("ship=late;", late, refund))
        self.rejects("ship ran 2 times", completed("caught=Timeout;refund=1;", late, late, refund))

    def test_a_step_with_one_attempt_starts_once_and_only_a_crash_interrupts_it(self):
        program = saga(body=[run("ship", attempts=1)], labels=["Interrupted"])
        ship, refund = Effect("ship", "", "1"), Effect("refund", "caught=Interrupted;", "1")
        self.accepts(program, completed("caught=Interrupted;refund=1;", ship, refund, crashed=True))
        self.accepts(program, completed("caught=Interrupted;refund=1;", refund, crashed=True))
        self.rejects("instead of returning", completed("caught=Interrupted;refund=1;", ship, refund, drained=True))
        self.rejects("has one attempt", completed("ship=1;", ship, replace(ship, after_crash=True), crashed=True))

    def test_a_drain_repeats_no_step(self):
        a = Effect("a", "", "1")
        self.accepts([run("a")], completed("a=1;", a, drained=True))
        self.rejects("a ran 2 times", completed("a=1;", a, a, drained=True))

    def test_only_a_task_that_is_older_than_a_patch_takes_the_old_path(self):
        patch = {"op": "patched", "name": "p", "then": [run("new")], "else": [run("old")]}
        new, old = Effect("new", "", "1"), Effect("old", "", "1")
        self.accepts([patch], completed("new=1;", new))
        self.rejects("new did not run", completed("old=1;", old))
        self.accepts([{**patch, "deployed": True}], completed("old=1;", old))
        self.rejects("did not take", completed("new=1;", old, new))

    def test_a_cancellation_ends_the_run_anywhere_and_runs_the_deferred_tasks(self):
        program = [{"op": "defer", "name": "undo"}, *saga(**{"finally": [run("close")]})]
        undo, ship = Effect("undo", "", "1"), Effect("ship", "undo=;", "1")

        def cancelled(*effects):
            return History(list(effects), ending="cancelled", cancel_requested=True)

        self.accepts(program, cancelled())
        self.accepts(program, cancelled(ship, undo))
        self.rejects("deferred", cancelled(ship))
        self.rejects("close ran after", cancelled(ship, Effect("close", "undo=;", "1"), undo))
        self.rejects("close did not run", replace(cancelled(ship, undo), cancel_requested=False))

    def test_a_stop_or_a_fault_that_the_runner_saw_is_a_violation(self):
        self.accepts([], completed(""))
        self.rejects("stopped: no", dead("stopped"))
        self.rejects("wrong release", completed("", faults=["wrong release"]))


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
        steps |= {"map", "timeout", "patched"}
        self.assertEqual((steps | control_flow) - self.features(), set())

    def test_a_few_seeds_get_every_edit(self):
        resume = {"op": "signal", "name": RESUME, "signal": RESUME}
        programs = {seed: [resume, *generate(seed, Concurrency.NONE)] for seed in range(1, 45)}
        chosen = [(edits.choose(program, random.Random(seed)), program) for seed, program in programs.items()]
        self.assertTrue(all(edit.program != program for edit, program in chosen))
        self.assertEqual(len({re.sub(r" (resume|end|\w+\d).*", "", edit.description) for edit, _ in chosen}), 8)


if __name__ == "__main__":
    unittest.main()
