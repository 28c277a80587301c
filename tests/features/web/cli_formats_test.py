#!/usr/bin/python3
"""The CLI validates payloads that are declared as JSON, and its YAML output means the same as its JSON output."""

import json
import random

import yaml

from harness.broker import b64
from harness.cli import CliCase
from harness.tiers import main

JSON = ("--content-type", "application/json")


class JsonPayloads(CliCase):
    def enqueue(self, *args: str, code: int = 0, stdin: bytes = b"") -> tuple[str, str]:
        return self.cli("enqueue", self.queue, "t", *args, "-o", "name", code=code, stdin=stdin)

    def payloads(self, ids: str) -> list[str]:
        requests = [{"taskId": task, "includePayload": True} for task in ids.split()]
        return [self.b.grpc("GetTask", request)["task"]["spec"]["payload"] for request in requests]

    def test_every_source_of_a_payload_is_validated(self) -> None:
        bad = '{"a": 1,\n "é": }'
        (self.b.folder / "bad.json").write_text(bad)
        json_task = self.b.enqueue(self.queue, payload=b64("{}"), contentType="application/json")
        text_task = self.b.enqueue(self.queue, payload=b64(bad))
        self.cli("schedule", "create", "json", "q", "t", "{}", "--every", "1d", *JSON)
        self.cli("schedule", "create", "text", "q", "t", bad, "--every", "1d")
        commands = []
        for create in (("enqueue",), ("schedule", "create", "--every", "1d", "new")):
            commands += [(*create, "q", "t", source, *JSON) for source in (bad, "--file=bad.json", "--file=-")]
        for kind, declared, undeclared in (("task", json_task, text_task), ("schedule", "json", "text")):
            commands += [
                (kind, "update", declared, "--payload", bad),
                (kind, "update", declared, "--file", "bad.json"),
                (kind, "update", undeclared, "--payload", bad, *JSON),
                (kind, "update", undeclared, *JSON),
            ]
        for command in commands:
            with self.subTest(command):
                error = self.cli(*command, code=2, stdin=bad.encode())[1]
                self.assertIn("invalid JSON at line 2, column 7: expected a value", error)
        self.assertEqual(self.payloads(json_task), [b64("{}")])
        self.cli("task", "update", json_task, "--payload", bad, "--content-type", "text/plain")

    def test_content_types_that_declare_json(self) -> None:
        for declared in ("Application/JSON ; charset=UTF-8", "application/cloudevents+json;v=1", "text/json"):
            self.enqueue("{", "--content-type", declared, code=2)
        for other in ("application/x-ndjson", "application/json-seq", "text/plain; was=application/json"):
            self.enqueue("{", "--content-type", other)

    def test_a_payload_may_be_omitted_but_not_empty(self) -> None:
        self.enqueue(*JSON)
        self.enqueue("", *JSON, code=2)
        self.enqueue("--file", "-", *JSON, code=2)

    def test_encodings(self) -> None:
        ids = self.enqueue("--file", "-", *JSON, stdin='"é"\r\n'.encode("utf-8-sig"))[0]
        self.assertEqual(self.payloads(ids), [b64('"é"\r\n')])
        for encoding in ("utf-16", "latin-1"):
            self.assertIn("UTF-8", self.enqueue("--file", "-", *JSON, stdin='"é"'.encode(encoding), code=2)[1])

    def test_lines_stop_at_the_first_invalid_one(self) -> None:
        ids, error = self.enqueue("--stdin-lines", *JSON, stdin=b'[\n{"a": 1},\n{"a": 2}\n]\n', code=2)
        self.assertEqual(ids, "")
        self.assertIn("invalid JSON at line 1", error)
        for options, code, enqueued in (((), 7, [b64("1")]), (("--all-or-none",), 2, [])):
            ids, error = self.enqueue("--stdin-lines", *JSON, *options, stdin=b"1\r\n \r\n{\r\n2\r\n", code=code)
            self.assertEqual(self.payloads(ids), enqueued)
            self.assertIn("invalid JSON at line 3", error)

    def test_validation_agrees_with_pythons_parser(self) -> None:
        rng = random.Random(1)
        valid = ["1e999", "9" * 400, '"\\ud83d"', "[" * 100_000 + "]" * 100_000]
        invalid = ["NaN", "01", "1.", "[1,]", '{"a":1,}', "[}", "{}{}", "{}\0", '"\t"', '"\\u12"']
        sample = '{"a": [-1.5e+3, 0, {}, [], true], "\\u00e9\\n": null}'
        for _ in range(300):
            at = rng.randrange(len(sample))
            text = sample[:at] + rng.choice(["", *'[]{}",:\\ 01e.-']) + sample[at + rng.randrange(2) :]
            try:
                json.loads(text)
                valid.append(text)
            except ValueError:
                invalid.append(text)
        ids = self.enqueue("--stdin-lines", "--all-or-none", *JSON, stdin="\n".join(valid).encode())[0]
        self.assertEqual(self.payloads(ids), [b64(text) for text in valid])
        for text in invalid[:40]:
            with self.subTest(text):
                self.assertIn("invalid JSON", self.enqueue("--file", "-", *JSON, stdin=text.encode(), code=2)[1])


class YamlOutput(CliCase):
    PIECES = (
        *map(chr, range(0xA1)),
        *"\u2028\u2029\ufeff\ufffd\ufffe\uffff\ufdd0\u200e\ud7ff\ue000\U0001f600\U0001fffe\U000e0001\U0010ffff",
        *("null", "No", "TRUE", "off", "1e3", "0x1F", "1_000", "12:30", "2027-01-01", ".inf", ".NaN", "<<"),
        *("---", "...", "- ", ": ", " #", "? ", "\r\n", "\n---\n", " \x85 ", " \u2028 ", "\\n"),
    )

    def assert_same(self, *args: str) -> None:
        text = self.cli(*args, "-o", "yaml")[0]
        expected = self.cli_json(*args)
        for loader in (yaml.SafeLoader, yaml.CSafeLoader):
            self.assertEqual(yaml.load(text, loader), expected)

    def test_any_text_reads_back_as_key_value_and_list_item(self) -> None:
        rng = random.Random(1)
        texts = [*self.PIECES, *("".join(rng.choices(self.PIECES, k=rng.randint(2, 8))) for _ in range(170))]
        expected = {}
        for start in range(0, len(texts), 16):
            some = texts[start : start + 16]
            # The last key is too long for YAML's usual key syntax once it is escaped.
            headers = {text: text for text in [*some, "\x01" * 250]}
            spec = {"queue": self.queue, "type": "t", "headers": headers, "tags": some}
            expected[self.b.grpc("Enqueue", {"task": spec})["result"]["taskId"]] = headers
        as_yaml, as_json = (self.cli("task", "get", *expected, "--payload", "-o", o)[0] for o in ("yaml", "jsonl"))
        for loader in (yaml.SafeLoader, yaml.CSafeLoader):
            tasks = list(yaml.load_all(as_yaml, loader))
            self.assertEqual(tasks, [json.loads(line) for line in as_json.strip().split("\n")])
            self.assertEqual({task["task_id"]: task["spec"]["headers"] for task in tasks}, expected)
        self.assert_same("task", "list", "--queue", self.queue, "--limit", "15")

    def test_numbers_and_empty_lists(self) -> None:
        self.assert_same("task", "get", self.b.enqueue(self.queue, retryPolicy={"jitter": 1e-05, "multiplier": 1.5}))
        self.assert_same("schedule", "list")

    def test_stats(self) -> None:
        self.assertEqual(yaml.safe_load(self.cli("stats", "-o", "yaml")[0]).keys(), self.cli_json("stats").keys())


if __name__ == "__main__":
    main()
