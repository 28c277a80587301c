#!/usr/bin/python3
"""Fields of a graph's input, and new graphs that cannot do what their author intends."""

from harness.broker import b64
from harness.messages import child, graph, step
from harness.tiers import main
from workflow_case import WorkflowCase, page

EARLY_CLEANUP = {"queue": "q", **graph(step("a"), step("tidy", when="WHEN_ALWAYS"))}


class InputCase(WorkflowCase):
    def setUp(self):
        self.with_clock()

    def rejection(self, action, /, *args, **fields):
        return self.refused("invalid_argument", action, *args, **fields)


class Fields(InputCase):
    def test_fields_keep_their_exact_text(self):
        text = '\ufeff{"id": 12345678901234567890123, "\\u00e4": {"n": 1.10, "none": null, "list": [1e999]}, "s": "7"}'
        fields = {"id": "$input.id", "n": "$input.ä.n", "none": "$input.ä.none", "s": "$input.s"}
        steps = step("a", inputs=fields), step("b", input="$input.s"), step("c", forEach="$input.ä.list")
        self.start(graph(*steps), payload=b64(text))
        merged = '{"id":12345678901234567890123,"n":1.10,"none":null,"s":"7"}'
        for name, payload in (("a", merged), ("b", '"7"'), ("c", "1e999")):
            spec = self.take(name).spec
            self.assertEqual((spec["payload"], spec["contentType"]), (b64(payload), "application/json"))

    def test_a_missing_field_is_rejected_before_any_step_runs(self):
        spec = graph(step("a"), step("b", "a", inputs={"id": "$input.user.id"}))
        for text, problem in [
            ("", "the workflow has no input"),
            ('{"user":', "$input is not a JSON object"),
            ("{ }", "$input has no field 'user'"),
            ('{"user": [1]}', "$input.user is not a JSON object"),
            ('{"user": {"Id": 1}}', "$input.user has no field 'id'"),
        ]:
            error = self.rejection(self.start, spec, payload=b64(text))
            self.assertIn(f"steps[1].inputs.id: cannot read $input.user.id: {problem}", error)
        self.call("ValidateWorkflow", task={"queue": "q", **spec})
        self.rejection(self.call, "ValidateWorkflow", task={"queue": "q", "payloadJson": {}, **spec})
        self.assertNotIn("queues", self.call("ListQueues"))

    def test_a_field_that_a_result_lacks_fails_the_nested_step(self):
        root = self.start(graph(step("a"), step("n", forEach="a", task=graph(step("b", input="$input.day")))))
        self.take("a").complete([{"day": 1}, {"secret": 2}])
        self.process("b", 1)
        self.assertIn("$input has no field 'day'", self.failure(root))
        self.assertNotIn("secret", self.failure(root))

    def test_allow_failure_tolerates_a_missing_field(self):
        self.assertIsNone(self.result(self.start(graph(step("a", input="$input.day", allowFailure=True)))))

    def test_invalid_paths(self):
        for source in ("$input.", "$input..a", "$input.a[0]", "$input" + ".a" * 17):
            self.assertIn("invalid path", self.rejection(self.start, graph(step("a", input=source))))
        for source in ("a.id", "$item.id", "$error.message"):
            spec = graph(step("a"), step("b", forEach="a", inputs={"x": source}))
            self.assertIn("only $input has field paths", self.rejection(self.start, spec))


class Mistakes(InputCase):
    def test_placeholders_in_literal_positions(self):
        reader = graph(step("a", input="$input"))
        literal = graph(step("a", task={"payloadJson": {"days": ["$input.day"]}}))
        for spec, expected in [
            (reader | {"uniqueKey": {"key": "order-$input"}}, "task.unique_key.key: $input is not substituted"),
            (reader | {"cache": {"key": "$input.id", "ttl": "1s"}}, "task.cache.key: $input"),
            (graph(step("a", forEach="$input", task={"key": "user-$item"})), "steps[0].task.key: $item"),
            (literal, "steps[0].task.payload: $input"),
            (graph(step("n", input="$input", task=literal)), "task.workflow.steps[0].task.workflow.steps[0]"),
            (graph(step("a", signal="paid-$input")), "steps[0].signal: $input"),
            (graph(step("a", task={"tags": ["<penstock.Step b>"]})), "tags[0]: contains a step that was formatted"),
        ]:
            with self.subTest(expected):
                self.assertIn(expected, self.rejection(self.start, spec, payloadJson=[1]))

    def test_data_and_setup_steps_are_accepted(self):
        data = {"payloadJson": {"$group": {"_id": "$item"}, "php": "echo $input;"}}
        self.start(graph(step("a", task=data)))
        self.start(graph(step("a", task=data), step("b", input="$input")), payloadJson=1)
        self.start(graph(step("a", input="$input")), payloadJson="$input", uniqueKey={"key": "search-$input"})
        self.start(graph(step("setup", when="always"), step("a", "setup")), key="$inputs-$5")

    def test_every_entry_point_rejects_a_cleanup_that_runs_first(self):
        schedule = {"name": "s", "times": {"interval": "24h"}}
        self.call("CreateSchedule", schedule=schedule | {"task": child()})
        run = self.handler()
        for error in [
            self.rejection(self.start, EARLY_CLEANUP),
            self.rejection(self.call, "ValidateWorkflow", task=EARLY_CLEANUP),
            self.rejection(self.call, "EnqueueMany", tasks=[child(), EARLY_CLEANUP]),
            self.rejection(self.call, "CreateSchedule", schedule=schedule | {"name": "t", "task": EARLY_CLEANUP}),
            self.rejection(self.call, "UpdateSchedule", name="s", task=EARLY_CLEANUP),
            self.rejection(run.apply, "s", origin={}, call=EARLY_CLEANUP),
            self.rejection(run.apply, "s", origin={}, deferred=EARLY_CLEANUP),
            self.rejection(run.apply, "s", origin={}, select={"cases": [{"name": "c", "call": EARLY_CLEANUP}]}),
            self.rejection(run.apply, "s", origin={}, map=page([1], tasks=[EARLY_CLEANUP])),
            run.report({"completed": {"enqueue": [EARLY_CLEANUP]}}),
        ]:
            self.assertIn("steps[1].when: an always step without dependencies would run first", error)

    def test_a_handler_on_an_older_library_can_finish(self):
        workflow = self.handler().apply("s", call=EARLY_CLEANUP)["taskId"]
        self.take("tidy").complete()
        self.take("a").complete("done")
        self.assertEqual(self.result(workflow), "done")


if __name__ == "__main__":
    main()
