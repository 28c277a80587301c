#!/usr/bin/python3
"""Typed values from each library arrive unchanged in each library's handlers, or fail with the name of their field.

Each language has a peer in payloads/: a producer, and a worker on the queue with the language's name. For the request
{"id", "queue", "kind", "notation"}, it builds a native value and enqueues it as the field `specimen`. It responds with
{"id", "ok": TASK_ID} or {"id", "error": MESSAGE}. Handlers return the notation of the value that they received.
PENSTOCK_SEED selects other random values.
"""

import base64
import collections
import itertools
import json
import os
import subprocess
import tempfile
import unittest
from collections.abc import Iterable
from pathlib import Path
from typing import ClassVar

from kit.broker import Broker
from kit.driver import Driver, Json
from kit.messages import Api
from kit.problem import Problem
from payloads.samples import LANGUAGES, Sample, portable, unportable

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
BIN = Path(os.environ.get("PENSTOCK_BIN", ROOT / "build/dev/bin"))
SEED = int(os.environ.get("PENSTOCK_SEED", "1"))
FIELD = "specimen"


class PayloadsTest(unittest.TestCase):
    broker: ClassVar[Broker]
    peers: ClassVar[dict[str, Driver]] = {}
    log: ClassVar[collections.deque[str]] = collections.deque(maxlen=30)

    @classmethod
    def setUpClass(cls) -> None:
        built = cls.enterClassContext(tempfile.TemporaryDirectory())
        subprocess.run([HERE / "payloads/build_peers", built], check=True)
        commands = {
            "python": [f"{ROOT}/client/python/build/env/bin/python", f"{HERE}/payloads/peer.py"],
            "typescript": ["node", f"{built}/peer.cjs"],
            "go": [f"{built}/peer"],
            "cpp": [f"{BIN}/payload_peer"],
        }
        cls.broker = Broker(BIN / "penstock-broker", Api(ROOT / "proto"), [])
        cls.addClassCleanup(cls.broker.close)
        variables = {"PENSTOCK_ENDPOINT": cls.broker.endpoint, "TZ": "Asia/Tokyo"}
        for language in LANGUAGES:
            settings = {"retry_policy": {"max_attempts": 1}}
            cls.broker.call("AdminService.CreateQueue", {"queue": {"name": language, "settings": settings}})
            cls.peers[language] = Driver(commands[language], cls.note, variables)
            cls.addClassCleanup(cls.peers[language].close)

    @classmethod
    def note(cls, source: str, line: str) -> None:
        if source == "#":
            cls.log.append(line)

    def test_portable_values_arrive_unchanged(self) -> None:
        self.check(portable(SEED), may_fail=False)

    def test_other_values_arrive_unchanged_or_fail_with_the_field(self) -> None:
        self.check(unportable(), may_fail=True)

    def test_a_value_of_another_type_fails_with_the_field(self) -> None:
        mismatches = (
            ("integer", "42"),
            ("integer", 1.5),
            ("string", 42),
            ("list", ["1"]),
            ("bytes", "?"),
            ("time", "soon"),
        )
        for (kind, value), consumer in itertools.product(mismatches, ("python", "go")):
            with self.subTest(kind=kind, value=value, consumer=consumer):
                self.assertIn(FIELD, self.deliver(consumer, kind, value).get("error", "it was accepted"))

    def test_every_json_media_type_is_decoded(self) -> None:
        media_types = json.loads((HERE / "payloads/media_types.json").read_text())
        for content_type, consumer in itertools.product(media_types["json"], LANGUAGES):
            with self.subTest(content_type=content_type, consumer=consumer):
                self.assertEqual(self.deliver(consumer, "integer", 42, content_type), {"ok": "42"})

    def test_a_time_without_an_offset_is_local_in_typescript_and_fails_in_go(self) -> None:
        self.assertEqual(self.deliver("typescript", "time", "1970-01-01T09:00:00"), {"ok": "0"})
        self.assertIn(FIELD, self.deliver("go", "time", "1970-01-01T09:00:00")["error"])

    def test_a_duration_in_the_unit_of_another_language_fails_with_the_field(self) -> None:
        request = {"do": "enqueue", "kind": "duration", "notation": "5000"}
        to_go = self.peers["python"].ask({**request, "queue": "go"})["ok"]
        to_python = self.peers["go"].ask({**request, "queue": "python"})["ok"]
        self.assertIn(FIELD, self.outcome(to_go)["error"])
        self.assertIn(f"{FIELD}: is more than 20 years", self.outcome(to_python)["error"])

    def check(self, samples: Iterable[Sample], may_fail: bool) -> None:
        sent = []
        failures = []
        try:
            for sample in samples:
                request = {"do": "enqueue", "kind": sample.kind, "notation": sample.notation}
                for producer, consumer in itertools.product(sample.producers, LANGUAGES):
                    sent.append((sample, producer, consumer, self.peers[producer].send({**request, "queue": consumer})))
            for sample, producer, consumer, number in sent:
                response = self.peers[producer].answer(number, f"an enqueue in {producer}")
                outcome = response if "error" in response else self.outcome(response["ok"])
                if outcome.get("ok") != sample.expected and not (may_fail and FIELD in outcome.get("error", "")):
                    failures.append(f"{producer} -> {consumer}: {sample.kind} {sample.notation!r}: {outcome}")
        except Problem as problem:
            failures += [str(problem), *self.log.copy()]
        if failures:
            self.fail("\n".join([f"with PENSTOCK_SEED={SEED}:", *failures]))

    def deliver(self, consumer: str, kind: str, value: object, content_type: str = "application/json") -> Json:
        payload = base64.b64encode(json.dumps({FIELD: value}).encode())
        task = {"queue": consumer, "type": kind, "payload": payload, "content_type": content_type}
        return self.outcome(self.broker.call("TaskService.EnqueueMany", {"tasks": [task]})["results"][0]["task_id"])

    def outcome(self, task_id: str) -> Json:
        *_, task = self.broker.watch(task_id)
        if task["state"] == "completed":
            return {"ok": json.loads(base64.b64decode(task["result"]))}
        return {"error": task["attempts"][-1]["error"]["message"]}


if __name__ == "__main__":
    unittest.main()
