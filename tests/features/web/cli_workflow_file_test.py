#!/usr/bin/python3
"""The YAML format of workflows: what a file means, and where its errors are reported."""

import json
import subprocess
from typing import Any

from harness.broker import b64
from harness.cli import CliCase
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT

HEAD = "name: w\nqueue: q\nsteps:\n  "

# Steps, with ^ before the position of the error, and a part of the message.
STEP_ERRORS = [
    ("a: {type: t, ^depend_on: b}", "did you mean depends_on?"),
    ("ä🙂: {type: t, ^zzzzzz: 1}", "expected one of type, workflow"),
    ("a: {type: t, ^type: u}", "duplicate key 'type'"),
    ("a: {type: t}\n  ^a: {type: t}", "first set on line 4"),
    ("^a:", "needs one of"),
    ("^a: mail.send", "needs one of"),
    ("a: {type: t, ^sleep: 1s}", "either type or sleep"),
    ("a: {sleep: 1s, ^priority: 1}", "only to a step with type"),
    ("a: {sleep: ^soon}", "duration"),
    ("a: {type: ^[t]}", "single value"),
    ("a:\n    type: t\n    ^group:", "missing"),
    ("a: {type: t, for_each: ^''}", "empty"),
    ("a: {type: t, priority: ^10}", "priority: invalid value '10'"),
    ("a: {type: t, when: ^never}", "success, failure or always"),
    ("a: {type: t, allow_failure: ^1}", "true or false"),
    ("a: {type: t, max_failures: ^4294967296}", "0 to 1000000"),
    ("a: {type: t, inputs: ^[b]}", "mapping"),
    ("a: {type: t, delay: 1s, ^run_at: 2030-01-01T00:00:00Z}", "not both"),
    ("a: {type: t, payload: {zip: ^01234}}", "ambiguous"),
    ("a: {type: t, payload: [^.inf]}", "ambiguous"),
    ("a: {type: t, payload: ^'{a: 1}'}", "invalid JSON"),
    ("a: {type: t, payload: ^!!binary AA==}", "tags"),
    ("a: {type: t, payload_base64: ^'?'}", "Base64"),
    ('a: {type: t, payload: [^"\\_"]}', "escapes"),
    ("a: {type: t^\0}", "invalid byte 0x00"),
    ("a: {type: t, group: M^\udcfcller}", "UTF-8"),
    ('a:\n    type: t\n    ^payload: "open\n  b: {type: t}', "never closed"),
    ("a: {type: t}\n^---\nname: x", "second YAML document"),
    ("a: ^*nothing", "anchor"),
    ("a: &a {type: t, payload: ^*a}", "contains it"),
    ("a: {type: t, ^<<: 1}", "mapping"),
    # The broker finds the rest.
    ("a: {type: t}\n  b: {type: t, depends_on: [a, ^nope]}", "nope"),
    ("a: {type: t, input: ^nope}", "nope"),
    ("a: {type: t, inputs: {x: $input, y.z: ^nope}}", "nope"),
    ("a: {type: t, for_each: ^nope}", "nope"),
    ("a: {type: t}\noutput: ^nope", "nope"),
    ("a: {type: t}\n  ^b: {type: t, input: c}\n  c: {type: t, depends_on: [a, b]}", "cycle: b -> c -> b"),
    ("a: {type: ^two words}", "type: "),
    ("^$a: {type: t}", "$"),
    ("a: {type: t, timeout: ^1s}", "signal"),
    ("a: {type: t, unique_key: ^k}", "unique_key: "),
    ("a: {type: t, initial_backoff: ^31d, jitter: 0}", "initial_backoff: "),
    ("a: {type: t}\nmax_attempts: ^3", "max_attempts: "),
    ("a: {workflow: {steps: {b: {type: t, depends_on: ^nope}}}}", "nope"),
]

PLACEHOLDERS = [
    "a: {type: t, input: $input}\nunique_key: ^order-$input",
    "a: {type: t}\nunique_key: ^order-$ORDER_ID",
    "a: {type: t}\nunique_key: ^order-{id}",
    "a: {type: ^$input.type}",
    "a: {sleep: ^$input.wait}",
    "a: {signal: ^paid-$input}",
    "a: {type: t, for_each: $input, tags: [x, ^row-$item]}",
    "a: {type: t, group: ^'{{ tenant }}'}",
    "a: {type: t, headers: {auth: ^'Bearer ${TOKEN}'}, literal: payload}",
    "a: {type: t, payload: {day: ^$input}}",
    "a: {type: t, payload: {^$input: 1}}",
    "a: {type: t, payload: {a: [{b: ^'Failed: $error.'}]}}",
    'a: {type: t, payload: ^\'{"day": "$input"}\'}',
    "a: {type: t, payload: [^'on ${input.day}']}",
    "a: {type: t, payload: [^'on ${{ inputs.day }}']}",
    "a: {type: t, payload: [^'on {{workflow.parameters.day}}']}",
    "a: {type: t, payload: [^'of {{tasks.b.outputs.result}}']}",
    "a: {type: t, payload: [^'on $(params.day)']}",
    "a: {type: t, payload: [^'{% $states.input.day %}']}",
    "a: {type: t, payload: {^day.$: $.date}}",
    "a: {type: t, payload: {day: ^$.day}}",
    "a: {type: t, for_each: $input, inputs: {row: $item}, payload: {file: ^'{{item}}.csv'}}",
    "get-rows: {type: t}\n  b: {type: t, payload: {rows: ^$get-rows}}",
    "a: {workflow: {steps: {b: {type: t, payload: ^$input}}}}",
]

ALERT = "a: {type: t}\n  alert: {type: t, depends_on: a, when: failure}\n"

IMPOSSIBLE_STEPS = [
    ("a: {type: t}\n  b: {type: t, when: ^always}", "would run first"),
    ("b: {type: t, when: ^always, input: $input.dir, depends_on: []}", "depends_on"),
    ("a: {workflow: {steps: {b: {type: t, when: ^failure}}}}", "depends_on"),
    ("a: {type: t, allow_failure: true}\n  b: {type: t, depends_on: a, when: ^failure}", "no dependency can fail"),
    ("a: {signal: go}\n  b: {type: t, depends_on: a, when: ^failure}", "no dependency can fail"),
    (ALERT + "  b: {type: t, input: a}\n  ^c: {type: t, depends_on: [b, alert]}", "can never run"),
    (ALERT + "output: ^alert", "no result"),
    ("a: {type: t}\n  b: {type: t, depends_on: a, input: ^$error}", "add when: failure"),
    ("a: {type: t}\n  b: {type: t, depends_on: a, when: failure, for_each: ^$error}", "never an array"),
    ("a: {type: t}\n  b: {type: t, when: failure, input: ^a}", "always null"),
    ("a: {sleep: 1s}\n  b: {type: t, inputs: {x: ^a}}", "no result"),
    ("^a: {workflow: {steps: {b: {type: t, input: $input}}}}", "add input: $input"),
    ("a: {type: t, inputs: {day: ^$input.day}}\npayload: {dya: 1}", "no field 'day'"),
    ("a: {type: t, input: ^'${{ inputs.day }}'}", "$input.FIELD"),
    ("a: {type: t, literal: ^true}", "payload, headers"),
]

WARNINGS = [
    ("a: {type: t, payload: {day: ^'${DAY}'}}", "not substituted"),
    ("a: {signal: go, allow_failure: ^true}", "no effect"),
    ("a: {type: t, max_attempts: ^1, initial_backoff: 1m}", "no effect"),
    ("a: {signal: go, timeout: ^2d}\nlife_timeout: 1d", "no effect"),
    ("a: {sleep: 20h}\n  ^b: {type: t, depends_on: a, delay: 5h}\nlife_timeout: 1d", "cannot end"),
    ("a: {type: t}\n  b: {type: t, when: failure, inputs: {x: ^a}}", "always null"),
    ("^a: {workflow: {steps: {b: {type: t}}}, input: $input}", "reads its input"),
    ("^x-base: {type: t}", "runs as a step"),
]


class FileCase(CliCase):
    def parse(self, text: str | bytes, *args: str) -> Any:
        data = text.encode() if isinstance(text, str) else text
        return json.loads(self.cli("workflow", "run", "-", *args, "--dry-run", "-o", "json", stdin=data)[0])["task"]

    def step_task(self, options: str) -> Any:
        return self.parse(HEAD + f"a: {{type: t, {options}}}")["workflow"]["steps"][0]["task"]

    def error(self, text: str, *command: str) -> str:
        (self.b.folder / "w.yaml").write_bytes(text.encode(errors="surrogateescape"))
        return self.cli(*(command or ("workflow", "run")), "w.yaml", code=2)[1]

    def check_error(self, marked: str, message: str, *command: str) -> None:
        before = marked.partition("^")[0].split("\n")
        error = self.error(marked.replace("^", ""), *command)
        self.assertRegex(error, f"^penstock: w.yaml:{len(before)}:{len(before[-1]) + 1}: ")
        self.assertIn(message, error)


class Errors(FileCase):
    def test_errors_have_a_position_and_nothing_is_stored(self) -> None:
        for steps, message in STEP_ERRORS:
            with self.subTest(steps):
                self.check_error(HEAD + steps + "\n", message)
        self.check_error("^", "expected a mapping")
        self.check_error("^name: w\nqueue: q", "'steps' is required")
        self.check_error("^steps: {a: {type: t}}", "'name' is required")
        self.check_error("^name: w\nsteps: {a: {type: t}}", "'queue' is required")
        self.check_error("name: w\n^steps: [{type: t}]", "mapping of step names")
        self.assertEqual(self.cli_json("queue", "list")["items"], [])

    def test_dry_runs_and_schedules_report_the_same_position(self) -> None:
        text = (HEAD + "a: {type: t, input: ^nope}").replace("\n", "\r\n")
        self.check_error(text, "nope", "workflow", "run", "--dry-run")
        self.check_error(text, "nope", "schedule", "create", "s", "--every", "1d", "--workflow")

    def test_an_invalid_flag_is_not_blamed_on_the_file(self) -> None:
        self.assertNotIn("w.yaml", self.error(HEAD + "a: {type: t}", "workflow", "run", "--queue", "two words"))

    def test_a_configuration_file_with_an_unclosed_quote_is_rejected(self) -> None:
        config = self.b.folder / "broker.yaml"
        config.write_text('data_dir: "data\nlog: {level: info}\n')
        command = [str(BIN / "penstock-broker"), "--check-config", "--config", str(config)]
        run = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)
        self.assertIn("broker.yaml:1: a quote after this key is never closed", run.stdout + run.stderr)


class Mistakes(FileCase):
    def dry_run(self, steps: str) -> tuple[str, str]:
        return self.cli("workflow", "run", "-", "--dry-run", "-o", "json", stdin=(HEAD + steps).encode())

    def test_placeholders_in_literal_positions(self) -> None:
        for steps in PLACEHOLDERS:
            with self.subTest(steps):
                self.check_error(HEAD + steps, "is not substituted here; ")
        for value in ("{{ inputs.day }}", "{day: ${{ inputs.day }}}"):
            error = self.error(HEAD + f"a:\n    type: t\n    payload: {value}")
            self.assertRegex(error, r"w.yaml:6:\d+: .*templates are not substituted")

    def test_steps_that_cannot_work(self) -> None:
        for steps, message in IMPOSSIBLE_STEPS:
            with self.subTest(steps):
                self.check_error(HEAD + steps, message)

    def test_ineffective_settings_cause_a_warning(self) -> None:
        for steps, message in WARNINGS:
            with self.subTest(steps):
                before = (HEAD + steps).partition("^")[0].split("\n")
                expected = f"^penstock: warning: <stdin>:{len(before)}:{len(before[-1]) + 1}: .*{message}.*\n$"
                self.assertRegex(self.dry_run(steps.replace("^", ""))[1], expected)

    def test_legitimate_text_is_unchanged(self) -> None:
        mail = "Hi {{ user.name }}, {{tasks.count}} cost ${{total}}: {% for item in items %}{{ item.name }}"
        texts = ["$5", "US$", "$", "{", "$items", "$$item", "cd ${HOME}; echo $(date) $a", "Translate {input}", mail]
        for payload, options in (
            ({"texts": texts, "$set": {"grades.$": 1}}, "tags: [$5], key: Outer$Inner"),
            ({"template": "Hi {{ input.name }}"}, "inputs: {input: $input}"),
            ({"_id": "$item", "ci": "$input ${{ inputs.day }}"}, "group: $Default, literal: [payload, group]"),
        ):
            text = json.dumps(payload, separators=(",", ":"))
            output, warnings = self.dry_run(f"a: {{type: t, payload: {text}, {options}}}\nx-note: uses $input")
            (step,) = json.loads(output)["task"]["workflow"]["steps"]
            self.assertEqual((step["task"]["payload"], warnings), (b64(text), ""))

    def test_failure_handling_that_can_run_is_accepted(self) -> None:
        for steps in (
            "b: {type: t, depends_on: [a, alert], when: always, input: $error}",
            "b: {type: t, depends_on: alert, input: $error}",
            "b: {type: t, input: a}\n  undo: {type: t, depends_on: b, when: failure, input: a}\n"
            "  mail: {type: t, depends_on: undo, input: a}",
            "nap: {sleep: 1h}\n  b: {type: t, depends_on: nap, when: failure}\nfail_fast: true",
        ):
            self.assertEqual(self.dry_run(f"{ALERT}  {steps}")[1], "")


class Limits(FileCase):
    def test_steps(self) -> None:
        steps = "".join(f"s{i}: {{type: t}}\n  " for i in range(1000))
        self.assertEqual(len(self.parse(HEAD + steps)["workflow"]["steps"]), 1000)
        self.assertRegex(self.error(HEAD + steps + "more: {type: t}"), "w.yaml:3:1: steps: .*1,?000")

    def test_depth(self) -> None:
        def nested(levels: int) -> str:
            return HEAD + "a: {workflow: {steps: {" * levels + "a: {type: t}" + "}}}" * levels

        self.assertIn("workflow", self.parse(nested(15)))
        for levels in (16, 40):
            self.assertRegex(self.error(nested(levels)), r"w.yaml:4:\d+: .*16")
        self.assertRegex(self.error(nested(5000)), r"w.yaml:4:\d+: .*nesting")

    def test_size(self) -> None:
        self.check_error("^" + HEAD + "#" * 2**20, "1 MiB")
        step = f"a: &a {{type: t, payload: {'x' * 600_000}}}\n  b: *a"
        self.assertRegex(self.error(HEAD + step), r"w.yaml:1:1: workflow: ")

    def test_alias_expansion(self) -> None:
        wide = "x-0: &a0 x\n" + "".join(f"x-{i + 1}: &a{i + 1} [*a{i}, *a{i}]\n" for i in range(40))
        self.assertRegex(self.error(wide), r"w.yaml:\d+:\d+: anchors and aliases expand")
        self.assertIn("aliases expand", self.error(f"x-a: &a {'x' * 100_000}\nx-b: [{'*a, ' * 100}]"))
        deep = "x-0: &a0 x\n" + "".join(f"x-{i + 1}: &a{i + 1} [*a{i}]\n" for i in range(200))
        self.assertIn("levels of nesting", self.error(deep))


class Meaning(FileCase):
    def test_encodings_and_line_endings(self) -> None:
        text = HEAD + "größe:\n    type: t\n    payload: |\n      €🙂\n      two\n"
        for encoding in ("utf-8", "utf-16-le", "utf-16-be"):
            for mark, ending in (("", "\n"), ("\ufeff", "\r\n"), ("", "\r")):
                with self.subTest(encoding, mark=mark, ending=ending):
                    (step,) = self.parse((mark + text).replace("\n", ending).encode(encoding))["workflow"]["steps"]
                    self.assertEqual((step["name"], step["task"]["payload"]), ("größe", b64("€🙂\ntwo\n")))

    def test_payloads(self) -> None:
        numbers = "[20200219,123456789012345678901234567890,1.10,2e-06,-0]"
        for value, payload, content_type in (
            (numbers, numbers, "application/json"),
            ("[no, True, ~, '1', 'null', 2027-01-31]", '["no",true,null,"1","null","2027-01-31"]', "application/json"),
            ("{1: 12:30, '<<': 1.2.3, e: {}}", '{"1":"12:30","<<":"1.2.3","e":{}}', "application/json"),
            ("'{\"a\": 1}'", '{"a": 1}', "application/json"),
            ("12", "12", "application/json"),
            ("'12'", "12", "text/plain"),
            ("hello", "hello", "text/plain"),
            ("'[x', content_type: text/csv", "[x", "text/csv"),
        ):
            task = self.step_task(f"payload: {value}")
            self.assertEqual((task["payload"], task["content_type"]), (b64(payload), content_type), value)
        self.assertEqual(self.step_task("payload_base64: AP8=")["payload"], "AP8=")

    def test_options_mean_what_the_flags_of_enqueue_mean(self) -> None:
        for options in (
            "priority: 0, run_timeout: 5m, life_timeout: 2d, max_attempts: 3, initial_backoff: 2s, multiplier: 1.5",
            "backoff: linear, max_backoff: 1m, jitter: 0, key: 007, group: no, cost: 2, retention: 0s, keep_input: yes",
            "delay: 1h, start_within: 1h, content_type: text/csv",
            "run_at: 2090-01-01T00:00:00Z, expire_at: 2091-01-01T00:00:00Z",
        ):
            flags = ["--" + option.replace("_", "-").replace(": ", "=") for option in options.split(", ")]
            task = self.cli("enqueue", "q", "t", *flags, "--tag=a", "--header=h=1", "--worker-label=gpu=yes")[0].strip()
            parsed = self.step_task(options + ", queue: q, tags: [a], headers: {h: 1}, worker_labels: {gpu: yes}")
            self.assertEqual(parsed, self.cli_json("task", "get", task, "--payload")["spec"])

    def test_top_level_options_and_overrides(self) -> None:
        text = HEAD + "a: {type: t}\nfail_fast: true\npayload: [1]\nunique_key: k\non_conflict: replace\n"
        task = self.parse(text + "unique_while_waiting: true", "words", "--unique-key", "mine", "-q", "other")
        self.assertEqual((task["queue"], task["payload"], task["content_type"]), ("other", b64("words"), "text/plain"))
        unique = {"key": "mine", "scope": "UNIQUE_SCOPE_WAITING", "conflict": "UNIQUE_CONFLICT_REPLACE"}
        self.assertEqual(task["unique_key"], unique)
        self.assertTrue(task["workflow"]["fail_fast"])
        unique = self.parse(text + "unique_while_waiting: false\nunique_window: 1m")["unique_key"]
        self.assertEqual((unique["scope"], unique["window"]), ("UNIQUE_SCOPE_UNSPECIFIED", "60s"))
        self.assertIn("invalid JSON", self.cli("workflow", "run", "-", "{a: 1}", stdin=text.encode(), code=2)[1])

    def test_merge_keys(self) -> None:
        anchors = "x-a: &a {type: t, cost: 2, group: a}\nx-b: &b {cost: 3, key: b}\n"
        merged = self.parse(anchors + HEAD + "s: {group: own, <<: [*a, *b]}")
        self.assertEqual(merged, self.parse(HEAD + "s: {type: t, cost: 2, group: own, key: b}"))


if __name__ == "__main__":
    main()
