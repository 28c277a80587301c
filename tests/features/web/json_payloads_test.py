#!/usr/bin/python3
"""The CLI, HTTP, graphs, filters and follow-up tasks accept the same JSON payloads, and keep their bytes."""

import base64
import json
import subprocess
from pathlib import Path

from harness.broker import b64, path_of
from harness.cli import CliCase
from harness.paths import BIN
from harness.tiers import main

JSON = "application/json"
MEDIA_TYPES = json.loads((Path(__file__).parents[2] / "languages/payloads/media_types.json").read_text())
VALID = (
    r'{"s":"\ud83d"}',
    r'{"\udc00":"\ud83d\u0041\u0000\/"}',
    '{"n":1e999}',
    '{"n":-' + "9" * 400 + "}",
    '{"b": 1.10, "a":-0,\n"a":18446744073709551617}',
    '{"d":' + "[" * 100_000 + "]" * 100_000 + "}",
)
INVALID = ('{"n":NaN}', '{"n":01}', r'{"s":"\ud83"}', '{"a":1,}', '{"a":1}\0')


class JsonPayloads(CliCase):
    def setUp(self):
        super().setUp()
        handlers = [
            {"type": "cat", "command": ["cat"]},
            {"type": "enqueue", "command": ["sh", "-c", 'cat > "$PENSTOCK_ENQUEUE_FILE"']},
        ]
        config = self.b.folder / f"{self.queue}.yaml"
        config.write_text(json.dumps({"queues": [self.queue], "handlers": handlers, "log": {"level": "error"}}))
        worker = subprocess.Popen([BIN / "penstock-worker", "--config", config], env=self.environment())
        self.enterContext(worker)
        self.addCleanup(worker.terminate)

    def spec(self, members):
        return f'{{"queue":"{self.queue}","type":"t",{members}}}'

    def post(self, members):
        response = self.b.http("POST", path_of("Enqueue"), f'{{"task":{self.spec(members)}}}', {"Content-Type": JSON})
        return response.status, json.loads(response.body)

    def enqueue(self, text, content_type=JSON, **fields):
        return self.b.enqueue(self.queue, payload=b64(text), contentType=content_type, **fields)

    def enqueue_with_cli(self, text, content_type=JSON, code=0):
        arguments = ("enqueue", self.queue, "t", "--file=-", "--content-type", content_type, "-o", "name")
        return self.cli(*arguments, stdin=text.encode(), code=code)[0].strip()

    def stored(self, task):
        spec = self.b.grpc("GetTask", {"taskId": task, "includePayload": True})["task"]["spec"]
        return base64.b64decode(spec["payload"]).decode()

    def shown(self, task):
        return self.b.http("GET", f"{path_of('GetTask')}?taskId={task}&includePayload=true&bytes=plain").body.decode()

    def result(self, task):
        """None if the task is dead."""
        ended = self.b.web("WaitTask", {"taskId": task})["task"]
        return None if ended["state"] == "TASK_STATE_DEAD" else base64.b64decode(ended.get("result", "")).decode()

    def run_graph(self, text, *steps, content_type=JSON):
        named = [{"name": f"s{i}", "task": {"type": "cat"}} | step for i, step in enumerate(steps)]
        return self.result(self.enqueue(text, content_type, type="", workflow={"name": "g", "steps": named}))

    def follow_up(self, members):
        return self.result(self.enqueue(self.spec(members), type="enqueue", retryPolicy={"maxAttempts": 1}))

    def find(self, **conditions):
        tasks = self.b.web("ListTasks", {"filter": {"queue": self.queue, **conditions}}).get("tasks", [])
        return [self.stored(task["taskId"]) for task in tasks]

    def test_cli_and_http_requests(self):
        for text in VALID:
            with self.subTest(text[:30]):
                self.assertEqual(self.stored(self.enqueue_with_cli(text)), text)
                for name in ("payloadJson", "payload_json"):
                    status, response = self.post(f'"{name}":{text}')
                    self.assertEqual(status, 200, response)
                    self.assertEqual(self.stored(response["result"]["taskId"]), text)

    def test_http_responses(self):
        for text in VALID:
            with self.subTest(text[:30]):
                self.assertIn(f'"payloadJson":{text}', self.shown(self.enqueue(text)))

    def test_graph_inputs_and_results(self):
        for text in VALID:
            with self.subTest(text[:30]):
                merge = {"task": {"type": "cat", "payload": b64(text)}, "inputs": {"x": "$input", "y": "s0"}}
                expected = f'{text[:-1]},"x":{text},"y":{text}}}'
                self.assertEqual(self.run_graph(text, {"input": "$input"}, merge), expected)

    def test_fan_out(self):
        items = f"[{','.join(VALID)}]"
        self.assertEqual(self.run_graph(items, {"forEach": "$input"}, {"forEach": "s0"}, {"input": "s1"}), items)

    def test_filters(self):
        for text in (*VALID, *INVALID[:-1]):
            self.enqueue(text)
        self.assertCountEqual(self.find(where="has(payload)"), VALID)
        self.assertEqual(self.find(where="payload.n > 1"), ['{"n":1e999}'])

    def test_follow_up_tasks(self):
        for text in VALID:
            self.assertEqual(self.follow_up(f'"json":{text}'), "", text[:30])
        self.assertCountEqual(self.find(type="t"), VALID)

    def test_a_follow_up_task_may_repeat_names(self):
        self.assertEqual(self.follow_up('"json":1,"json":2,"headers":{"a":"1","a":"2"}'), "")
        self.assertEqual(self.find(type="t"), ["2"])

    def test_invalid_json_is_invalid_everywhere(self):
        for text in INVALID:
            with self.subTest(text):
                self.enqueue_with_cli(text, code=2)
                self.assertEqual(self.post(f'"payloadJson":{text}')[0], 400)
                self.assertIn('"payloadText":', self.shown(self.enqueue(text)))
                self.assertIsNone(self.run_graph(text, {"inputs": {"x": "$input"}}))
                self.assertIsNone(self.follow_up(f'"json":{text}'))

    def test_other_fields_reject_unpaired_surrogates(self):
        for member in ('"key":X', '"tags":[X]', '"headers":{X:""}', '"payloadText":X', '"text":X', "X:1"):
            with self.subTest(member):
                text = member.replace("X", r'"\ud83d"')
                self.assertIsNone(self.follow_up(text))
                self.assertIn("unpaired surrogate", self.post(text)[1]["message"])

    def test_media_types(self):
        embed = {"inputs": {"x": "$input"}}
        for content_type in MEDIA_TYPES["json"]:
            with self.subTest(content_type):
                self.enqueue_with_cli("{", content_type, code=2)
                self.assertIn('"payloadJson":[1]', self.shown(self.enqueue("[1]", content_type)))
                self.assertEqual(self.run_graph("[1]", embed, content_type=content_type), '{"x":[1]}')
                self.assertIsNone(self.run_graph("{", embed, content_type=content_type))
        for content_type in MEDIA_TYPES["other"]:
            with self.subTest(content_type):
                self.enqueue_with_cli("{", content_type)
                self.assertEqual(self.run_graph("{\n", embed, content_type=content_type), r'{"x":"{\n"}')


if __name__ == "__main__":
    main()
