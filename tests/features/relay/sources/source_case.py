"""The behavior that all message sources share. Each test has its own topic, key or queue, named `self.name`."""

import hashlib
import json
import re
import signal
import uuid
from abc import ABC, abstractmethod
from importlib import import_module
from pathlib import Path
from typing import Any
from urllib.parse import quote

from harness.broker import b64
from harness.messages import Json
from harness.tiers import slow
from harness.waiting import until
from relay_case import Relay, RelayCase, payload_of
from server import PASSWORD, Server

GUIDE = Path(__file__).resolve().parents[4] / "docs/guides/sources.md"


def numbers(*bounds: int) -> list[bytes]:
    return [b"%d" % number for number in range(*bounds)]


class SourceStatusCase(RelayCase):
    """The health and seeks of the source `s` of queue `q`."""

    def health(self) -> Json:
        return dict(self.call("ListSources", name="s").get("sources", [{}])[0])

    def await_state(self, state: str, message: str = "") -> None:
        def reached() -> bool:
            health = self.health()
            return health.get("state") == f"SOURCE_STATE_{state}" and message in health.get("message", "")

        until(reached)

    def await_gap(self, message: str) -> None:
        until(lambda: message in str(self.health().get("gaps")))

    def seek(self, **target: Any) -> str:
        """Returns the reason if the seek is rejected."""
        self.call("SeekCursor", queue="q", name="s", target=target)

        def outcome() -> Any:
            return self.call("GetCursor", queue="q", name="s")["cursor"]["seek"]

        until(lambda: not outcome().get("pending"))
        return str(outcome().get("error", ""))

    def check_handler_rejects_files(self, handler: Json, carrier: str) -> None:
        """Only the task with a file is rejected, although it shares its batch."""
        self.on_disk()
        upload = {"queue": "q", "name": "a.txt", "data": b64("text"), "sha256": hashlib.sha256(b"text").hexdigest()}
        file = self.b.grpc("UploadFile", upload)["file"]
        first, rejected, last = (self.start({"type": "t", "files": files}) for files in ([], [file], []))
        self.relay(queues=["q"], handlers=[{"type": "t"} | handler])
        (attempt,) = self.ends(rejected, "dead")["attempts"]
        self.assertIn(f"input files, which {carrier} cannot deliver", attempt["error"]["message"])
        self.ends(first, "completed")
        self.ends(last, "completed")


class SourceCase(SourceStatusCase, ABC):
    server: Server
    kind: str
    exactly_once = True

    def setUp(self) -> None:
        self.name = uuid.uuid4().hex
        self.server.start()

    @abstractmethod
    def location(self) -> Json:
        """The options below the key `kind`."""

    @abstractmethod
    def send(self, *bodies: bytes) -> None: ...

    def source(self, options: Json | None = None, **mapping: Any) -> Json:
        return {"name": "s", "queue": "q", "type": "t", self.kind: self.location() | (options or {})} | mapping

    def expect(self, *bodies: bytes, queue: str = "q") -> list[Json]:
        specs = self.consume(len(bodies), queue)
        self.assertEqual([payload_of(spec) for spec in specs], list(bodies))
        return specs

    def expect_nothing_else(self) -> None:
        self.send(b"last")
        self.expect(b"last")
        self.assert_empty()

    def reports(self, count: int) -> list[Json]:
        reports = [json.loads(payload_of(spec)) for spec in self.consume(count, "q.rejects")]
        self.assert_empty("q.rejects")
        return reports

    def await_failure(self, task: str, problem: str) -> None:
        until(lambda: problem in str(self.get(task).get("attempts")))

    def assert_down(self, source: Json, problem: str) -> None:
        relay = self.relay(source, log={"level": "debug"})
        relay.await_log(f"source is down .*{problem}")
        self.assertEqual(relay.probe("/readyz"), 503)
        relay.stop()
        self.assertNotIn("hunter2", relay.log)

    def run_example(self, heading: str, replacements: dict[str, str]) -> Relay:
        """Starts a relay with the guide's first example below the heading."""
        text = GUIDE.read_text().split(f"# {heading}\n")[1].split("```yaml\n")[1].split("```")[0]
        for old, new in replacements.items():
            self.assertIn(old, text)
            text = text.replace(old, new)
        self.assertNotIn(".example", text)
        config = import_module("yaml").safe_load(text)
        return self.relay(*config.pop("sources", []), **config)

    def emit_event(self) -> str:
        self.configure("mail.events")
        self.configure("mail", events={"queue": "mail.events"})
        return self.handler(queue="mail").reject()

    def publish_events_through_crashes(self, options: Json) -> set[str]:
        """Kills the server, the relay and the broker while events are published. Returns the ids of their tasks."""
        self.on_disk()
        self.configure("mail.events", retryPolicy={"maxAttempts": 1000, "maxBackoff": "2s"})
        self.configure("mail", events={"queue": "mail.events", "states": ["TASK_STATE_COMPLETED"]})
        relay = self.relay(queues=["mail.events"], handlers=[{"type": "penstock.task.completed", self.kind: options}])
        tasks: set[str] = set()
        for fault in (self.crash, relay.crash, self.server.kill, self.server.start):
            results = self.call("EnqueueMany", tasks=[{"queue": "mail", "type": "t"}] * 500)["results"]
            tasks |= {result["taskId"] for result in results}
            self.consume(500, "mail")
            fault()
        until(lambda: self.count("completedTotal", "mail.events") == len(tasks))
        return tasks

    def check_url_security(self, denied: str) -> None:
        self.on_disk()
        url = f"{self.kind}s://relay@127.0.0.1:{self.server.tls_port}"
        tls = self.server.client_tls
        valid: Json = {"url": url, "password_file": self.file(PASSWORD), "tls": tls}
        self.assert_down(self.source(valid | {"tls": tls | {"ca": ""}}), "certificate verify failed")
        self.assert_down(self.source(valid | {"url": url.replace(".0.1:", ".0.2:")}), "certificate verify failed")
        self.assert_down(self.source(valid | {"password_file": self.file("hunter2")}), denied)

        secret = Path(self.file(url.replace("@", ":hunter2@")))
        self.relay(self.source({"url": "", "url_file": str(secret), "tls": tls})).await_log(denied)
        secret.write_text(url.replace("@", f":{quote(PASSWORD, safe='')}@"))
        self.expect_nothing_else()

    def test_bodies_arrive_unchanged_and_in_order(self) -> None:
        self.on_disk()
        bodies = [b"", bytes(range(256)), b"x" * 900_000, *numbers(5000)]
        self.send(*bodies)
        relay = self.relay(self.source(group="g"))
        specs = self.expect(*bodies)
        self.assertEqual(len({spec["headers"]["penstock-origin"] for spec in specs}), len(bodies))
        self.assertEqual({(s["type"], s["group"], s["contentType"]) for s in specs}, {("t", "g", "application/json")})
        relay.await_metric("lag_messages", 0)
        relay.stop()
        relay.start()
        self.expect_nothing_else()

    @slow
    def test_relays_broker_and_server_are_killed(self) -> None:
        self.on_disk()
        self.configure("q", maxWaiting=300)  # keeps batches in flight
        self.send(*numbers(6000))
        relays = [self.relay(self.source()) for _ in range(2)]
        received: list[bytes] = []
        for turn in range(8):
            received += map(payload_of, self.consume(500))
            relays[turn % 2].crash()
            if turn % 3 == 0:
                self.crash()
            if turn == 4:
                self.server.kill()
                self.server.start()
        while missing := 6000 - len(set(received)):
            received += map(payload_of, self.consume(missing))
        self.assertEqual(set(received), set(numbers(6000)))
        if self.exactly_once:
            self.assertEqual(received, numbers(6000))
            self.expect_nothing_else()

    @slow
    def test_a_full_queue_pauses_the_source_with_bounded_memory(self) -> None:
        self.on_disk()
        self.configure("q", maxWaiting=100)
        bodies = [number.ljust(100_000) for number in numbers(1500)]
        self.send(*bodies)
        relay = self.relay(self.source())
        relay.await_metric("paused", 1)
        relay.await_log("waiting for the broker source=s .*queue q is full")
        until(lambda: 900 <= (relay.metric("lag_messages") or 0) <= 1400)
        relay.await_ready()
        self.expect(*bodies)
        relay.await_metric("paused", 0)
        self.assertLess(relay.peak_mib(), 100)

    def test_messages_over_any_limit_are_reported_and_block_nothing(self) -> None:
        self.on_disk(
            "--limits.payload",
            "8KiB",
            "--limits.result",
            "8KiB",
            "--limits.message",
            "256KiB",
            "--limits.tasks-per-call",
            "7",
        )
        self.configure("q", maxWaitingBytes=4000)
        large = [b"x" * size for size in (5000, 9000, 400_000, 2_000_000)]
        self.send(*numbers(20), *large, *numbers(20, 40))
        relay = self.relay(self.source())
        self.expect(*numbers(40))
        reports = sorted(self.reports(4), key=lambda report: report["size"])
        for report, limit in zip(
            reports, ("max_waiting_bytes", "limits.payload", "262,?144", "max_message_size"), strict=True
        ):
            self.assertRegex(report["reason"], limit)
            self.assertIn(self.name, report["origin"])
        self.assertEqual(reports[0]["body_base64"], b64(large[0]))
        relay.await_metric("rejected_total", 4)
        self.assertNotIn("xxxx", relay.log)

    def test_a_report_omits_a_body_that_exceeds_the_rejects_queue(self) -> None:
        self.on_disk()
        for queue in ("q", "q.rejects"):
            self.configure(queue, maxWaitingBytes=4000)
        self.send(b"x" * 5000)
        self.relay(self.source())
        self.expect_nothing_else()
        self.assertNotIn("body_base64", self.reports(1)[0])

    def test_nothing_is_skipped_while_a_permission_is_missing(self) -> None:
        root = {"who": ["root"], "queues": ["*"], "rights": ["all"]}
        producer = {"who": ["relay"], "queues": ["q"], "rights": ["enqueue"]}
        self.on_disk(access=[root, producer])
        self.token = "root"
        self.send(b"x" * 200, b"valid")
        relay = self.relay(self.source(max_message_size="100B"), token_file=self.file("relay"))
        relay.await_log(re.escape("cannot report a rejected message in queue q.rejects"))
        self.assert_empty()
        self.b.write_access([root, producer | {"queues": ["q", "q.rejects"]}])
        self.expect(b"valid")
        self.reports(1)

    def test_an_idle_source_notices_an_outage(self) -> None:
        self.on_disk()
        relay = self.relay(self.source())
        relay.await_ready()
        self.server.kill()
        relay.await_ready(False)
        self.server.start()
        self.expect_nothing_else()

    @slow
    def test_a_frozen_server_is_noticed_and_does_not_prevent_a_shutdown(self) -> None:
        self.on_disk()
        relays = [self.relay(self.source()) for _ in range(2)]
        for relay in relays:
            relay.await_ready()
        with self.server.frozen():
            relays[0].stop()
            relays[1].await_ready(False)
        self.expect_nothing_else()


class CursorSourceCase(SourceCase, ABC):
    def reset(self) -> None:
        self.call("ResetCursor", queue="q", name="s")

    def test_a_stalled_relay_cannot_repeat_its_batch(self) -> None:
        self.on_disk()
        self.configure("q", maxWaiting=10)
        self.send(*numbers(50))
        stalled = self.relay(self.source())
        stalled.await_metric("paused", 1)
        stalled.process.send_signal(signal.SIGSTOP)
        other = self.relay(self.source())
        self.expect(*numbers(50))
        other.stop()
        stalled.process.send_signal(signal.SIGCONT)
        self.expect_nothing_else()

    def test_the_cursor_of_another_source_is_not_used(self) -> None:
        self.on_disk()
        relay = self.relay(self.source())
        self.expect_nothing_else()
        relay.stop()
        self.setUp()
        self.relay(self.source()).await_log("belongs to another source.*penstock source reset s --queue q")
        self.reset()
        self.expect_nothing_else()
