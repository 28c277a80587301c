#!/usr/bin/python3
"""The fault suite of the producer spool. Tests a library's driver, or the CLI if no driver is given."""

import argparse
import base64
import os
import shutil
import socket
import sys
import tempfile
import threading
import time
import unittest
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))

from harness.ports import reserved_port

from kit.access import Access
from kit.broker import Broker
from kit.caller import Refused
from kit.cluster import Cluster
from kit.driver import Json
from kit.messages import Api, to_plain
from kit.problem import LIMIT, Problem
from kit.relay import Relay
from kit.spool import ENQUEUE_MANY, CliProducer, DiskBroker, Gate, LibraryProducer, encode_request, seal, write_file
from kit.values import Names

Producer = LibraryProducer | CliProducer
KILLED = "exit code -9"
DENIED = "^(UNAUTHENTICATED|PERMISSION_DENIED)"  # the CLI has one exit code for both


def failing(code: str) -> Callable[[], None]:
    def hook() -> None:
        raise Refused(code, "injected failure")

    return hook


def set_age(path: Path, seconds: float) -> None:
    path.touch()
    os.utime(path, (time.time() - seconds,) * 2)


def inject(syscalls: str, fault: str, path: Path | None = None) -> list[str]:
    """A command prefix that injects the fault into matching system calls, before they take effect."""
    only = ["-P", str(path)] if path else []
    no_leak_check = "--env=LSAN_OPTIONS=detect_leaks=0"  # LeakSanitizer fails under ptrace
    return ["strace", "-D", "-f", "-qq", no_leak_check, *only, f"--trace={syscalls}", f"--inject={syscalls}:{fault}"]


class SpoolCase(unittest.TestCase):
    api: Api
    broker: Broker | DiskBroker | Cluster
    programs: Path
    driver: list[str]

    def setUp(self) -> None:
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.lock = self.dir / "drain.lock"
        for name in ("tmp", "failed"):
            (self.dir / name).mkdir()
        self.queue = self.dir.name
        self.broker.call("AdminService.CreateQueue", {"queue": {"name": self.queue}})
        self.sequence = 0

    def start(self, prefix: Sequence[str] = (), **options: Any) -> Producer:
        options = {"endpoint": self.broker.endpoint, "spool_dir": str(self.dir), "spool_timeout": 10, **options}
        kind = LibraryProducer if self.driver else CliProducer
        producer: Producer = kind([*prefix, *(self.driver or [str(self.programs / "penstock")])], options)
        self.addCleanup(producer.kill)
        return producer

    def start_offline(self, prefix: Sequence[str] = (), **options: Any) -> Producer:
        closed = self.enterContext(reserved_port())
        return self.start(prefix, endpoint=f"127.0.0.1:{closed}", spool_timeout=0.02, **options)

    def scratch(self) -> Path:
        return Path(self.enterContext(tempfile.TemporaryDirectory()))

    def disk_broker(self, data_dir: Path, *arguments: str) -> DiskBroker:
        broker = DiskBroker(self.programs / "penstock-broker", self.api, data_dir, *arguments)
        self.addCleanup(broker.close)
        return broker

    def gate(self) -> Gate:
        gate = Gate(self.broker.endpoint)
        self.addCleanup(gate.close)
        return gate

    def task(self, payload: str, **fields: Any) -> Json:
        return {"queue": self.queue, "type": "t", "payload": base64.b64encode(payload.encode()).decode(), **fields}

    def enqueue(self, producer: Producer, payload: str, **fields: Any) -> Json:
        return producer.call("enqueue_or_spool", task=self.task(payload, **fields))

    def spool(self, producer: Producer, *payloads: str) -> None:
        for payload in payloads:
            self.assertTrue(self.enqueue(producer, payload).get("spooled"))

    def plant(self, *payloads: str, encode: Callable[[bytes], bytes] = seal, **fields: Any) -> Path:
        """Writes one file, as another language would."""
        self.sequence += 1
        tasks = [self.task(payload, **fields) for payload in payloads]
        return write_file(self.dir, self.sequence, lambda key: encode(encode_request(self.api, key, tasks)))

    def plant_many(self, count: int) -> list[str]:
        """Writes one file per task, and returns the payloads."""
        payloads = [str(self.sequence + i) for i in range(count)]
        for payload in payloads:
            self.plant(payload)
        return payloads

    def pending(self) -> list[Path]:
        return sorted(self.dir.glob("*.task"))

    def flush(self, producer: Producer, failed: int = 0) -> None:
        status = producer.call("spool.flush", timeout=LIMIT - 2)
        self.assertEqual((status.get("pending", 0), status.get("failed", 0), self.pending()), (0, failed, []))

    def stop(self, producer: Producer) -> None:
        producer.kill()
        self.lock.unlink(missing_ok=True)

    def recover(self, *crashed: Producer, failed: int = 0) -> None:
        """Kills the producers, lets their lock expire, and delivers the spool from a new process."""
        for producer in crashed:
            producer.kill()
        if self.lock.exists():
            set_age(self.lock, 16)
        successor = self.start()
        self.flush(successor, failed)
        successor.kill()

    def stored(self) -> list[str]:
        """The payloads in the queue, in enqueue order."""
        page = self.broker.call("TaskService.ListTasks", {"filter": {"queue": self.queue}, "page_size": 1000})
        ids = sorted(task["task_id"] for task in page.get("tasks", []))
        tasks = (self.broker.call("TaskService.GetTask", {"task_id": key, "include_payload": True}) for key in ids)
        return [base64.b64decode(task["task"]["spec"]["payload"]).decode() for task in tasks]

    def reason(self, file: Path) -> str:
        return (self.dir / "failed" / f"{file.name}.error").read_text()


class Smoke(SpoolCase):
    def test_spooled_tasks_survive_a_kill_and_arrive_in_order(self) -> None:
        producer = self.start_offline()
        self.spool(producer, "a", "b")
        self.sequence = int(self.pending()[-1].name[:20])
        self.plant("c", "d")
        self.recover(producer)
        self.assertEqual(self.stored(), list("abcd"))


class TestBrokers(SpoolCase):
    def use_test_broker(self) -> None:
        self.broker = Broker(self.programs / "penstock-broker", self.api, [])
        self.addCleanup(self.broker.close)

    def test_a_file_for_another_endpoint_stays(self) -> None:
        old_files = self.plant_many(2)
        producer = self.start_offline()
        self.spool(producer, "real")
        self.stop(producer)
        self.use_test_broker()
        with self.assertRaisesRegex(Refused, "was spooled for 127.0.0.1"):
            self.flush(self.start())
        self.assertEqual((self.stored(), len(self.pending())), (old_files, 1))

    def test_the_spool_of_a_persistent_broker_stays(self) -> None:
        producer = self.start()
        self.enqueue(producer, "direct")
        self.stop(producer)
        self.plant("a")
        self.use_test_broker()
        producer = self.start()
        with self.assertRaisesRegex(Refused, "a persistent broker uses"):
            self.flush(producer)
        (self.dir / "installation").unlink()
        self.recover(producer)
        self.assertEqual(self.stored(), ["a"])


class BrokerStates(SpoolCase):
    def test_files_stay_while_their_queue_is_draining(self) -> None:
        self.broker.call("AdminService.DrainQueue", {"name": self.queue})
        self.plant("a")
        producer = self.start()
        with self.assertRaisesRegex(Refused, "^DEADLINE_EXCEEDED"):
            producer.call("spool.flush", timeout=0.5)
        self.broker.call("AdminService.ResumeQueue", {"name": self.queue})
        self.flush(producer)
        self.assertEqual(self.stored(), ["a"])

    def test_files_for_another_installation_stay(self) -> None:
        self.plant("a")
        self.recover()
        file = self.plant("b")
        self.broker = self.disk_broker(self.scratch())
        self.broker.call("AdminService.CreateQueue", {"queue": {"name": self.queue}})
        producer = self.start()
        with self.assertRaisesRegex(Refused, DENIED + ".*another installation.*`installation`"):
            self.flush(producer)
        self.assertEqual((self.stored(), self.pending()), ([], [file]))
        (self.dir / "installation").unlink()
        self.recover(producer)
        self.assertEqual(self.stored(), ["b"])

    def test_an_empty_spool_can_change_its_installation(self) -> None:
        self.plant("a")
        self.recover()
        self.broker = self.disk_broker(self.scratch())
        producer = self.start()
        self.assertTrue(self.enqueue(producer, "b")["task_id"])
        self.plant("c")
        self.flush(producer)
        self.assertEqual(self.stored(), ["b", "c"])

    def test_files_wait_during_an_inspection_and_the_id_survives_it(self) -> None:
        data = self.scratch()
        self.broker = self.disk_broker(data)
        self.plant("a")
        self.recover()
        installation = (self.dir / "installation").read_text()
        self.broker.close()
        self.broker = self.disk_broker(data, "--paused-fork")
        self.plant("b")
        producer = self.start()
        with self.assertRaisesRegex(Refused, "^DEADLINE_EXCEEDED"):
            producer.call("spool.flush", timeout=0.5)
        self.stop(producer)
        self.broker.close()
        self.broker = self.disk_broker(data)
        self.recover()
        self.assertEqual((self.stored(), (self.dir / "installation").read_text()), (["a", "b"], installation))


class Protocol(SpoolCase):
    def test_a_responding_broker_bypasses_the_spool(self) -> None:
        producer = self.start()
        self.assertTrue(self.enqueue(producer, "a")["task_id"])
        self.broker.call("AdminService.DrainQueue", {"name": self.queue})
        with self.assertRaisesRegex(Refused, "^FAILED_PRECONDITION"):
            self.enqueue(producer, "b")
        self.assertEqual((self.stored(), list(self.dir.rglob("*.task"))), (["a"], []))

    def test_file_format(self) -> None:
        self.dir /= "new/spool"
        producer = self.start_offline(token="pst_secret")
        began = time.time()
        self.enqueue(producer, "a", delay=3600)
        (file,) = self.pending()
        data = file.read_bytes()
        self.assertEqual(data, seal(data[40:]))
        self.assertNotIn(b"pst_secret", data)
        request = to_plain(self.api.method(ENQUEUE_MANY)[1].FromString(data[40:]))
        self.assertRegex(file.name, rf"^\d{{20}}-{request['request_id']}-{len(data)}\.task$")
        self.assertEqual([path.stat().st_mode & 0o777 for path in (self.dir, file)], [0o700, 0o600])
        called = datetime.fromisoformat(request["tasks"][0]["run_time"]).timestamp() - 3600
        self.assertTrue(began - 1 <= called <= time.time())
        status = producer.call("spool.status")
        self.assertEqual((status["pending"], int(status["pending_bytes"])), (1, 4096))

    def test_invalid_settings_are_rejected(self) -> None:
        with self.assertRaisesRegex(Refused, "(?i)^INVALID_ARGUMENT.*max.?bytes"):
            self.enqueue(self.start(spool_max_bytes=1), "a")
        (self.dir / "occupied").touch()
        with self.assertRaisesRegex(Refused, "occupied"):
            self.enqueue(self.start(spool_dir=str(self.dir / "occupied")), "a")

    def test_an_invalid_task_is_not_spooled(self) -> None:
        producer = self.start_offline()
        for field, value in (("queue", "no spaces"), ("type", "")):
            with self.subTest(field), self.assertRaisesRegex(Refused, f"(?i)^INVALID_ARGUMENT.*{field}"):
                self.enqueue(producer, "a", **{field: value})
        self.assertEqual(self.pending(), [])

    def test_a_task_that_expired_in_the_spool_is_not_dropped_silently(self) -> None:
        self.plant("a", expire_time="2020-01-01T00:00:00Z")
        self.flush(self.start())
        self.assertEqual(self.stored(), ["a"])

    def test_a_new_task_follows_pending_ones_after_the_clock_went_back(self) -> None:
        self.sequence = int((time.time() + 86400) * 1e6)
        self.plant("a")
        gate = self.gate()
        gate.before = failing("PERMISSION_DENIED")
        producer = self.start(endpoint=gate.endpoint)
        self.spool(producer, "b", "c")
        self.recover(producer)
        self.assertEqual(self.stored(), list("abc"))

    def test_a_lost_response_causes_no_duplicate(self) -> None:
        gate = self.gate()
        gate.after = failing("DEADLINE_EXCEEDED")
        producer = self.start(endpoint=gate.endpoint)
        self.assertTrue(self.enqueue(producer, "a", delay=3600)["spooled"])
        self.assertEqual(self.stored(), ["a"])
        self.recover(producer)
        self.assertEqual(self.stored(), ["a"])

    def test_a_silent_broker_counts_as_down(self) -> None:
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.spool(self.start(endpoint=f"127.0.0.1:{silent.getsockname()[1]}", spool_timeout=0.05), "a")

    def test_unknown_fields_are_preserved(self) -> None:
        field_1000 = b"\xc2\x3e\x05newer"
        self.plant("a", encode=lambda body: seal(body + field_1000))
        gate = self.gate()
        self.flush(self.start(endpoint=gate.endpoint))
        self.assertIn(field_1000, gate.requests[0])

    def test_rejected_files_are_set_aside_and_can_be_returned(self) -> None:
        files = [self.plant("a", priority=99), self.plant("x" * (5 << 20)), self.plant("b" * (2 << 20))]
        self.plant("c")
        self.recover(failed=3)
        self.assertRegex(self.reason(files[0]), "^INVALID_ARGUMENT")
        self.assertEqual(self.stored(), ["c"])
        self.broker = self.disk_broker(self.scratch(), "--limits.payload", "2MiB")
        (self.dir / "installation").unlink()
        (self.dir / "failed" / files[2].name).rename(files[2])
        self.recover(failed=2)
        self.assertEqual([len(payload) for payload in self.stored()], [2 << 20])

    def test_files_stay_after_authentication_errors(self) -> None:
        files = [self.plant("a"), self.plant("b")]
        gate = self.gate()
        gate.before = failing("UNAUTHENTICATED")
        with self.assertRaisesRegex(Refused, "^UNAUTHENTICATED"):
            self.flush(self.start(endpoint=gate.endpoint))
        self.assertEqual((self.pending(), len(set(gate.requests))), (files, 1))

    def test_files_stay_while_their_queue_is_full(self) -> None:
        self.queue += "-small"
        self.broker.call("AdminService.CreateQueue", {"queue": {"name": self.queue, "settings": {"max_waiting": 1}}})
        self.broker.call("TaskService.Enqueue", {"task": self.task("a")})
        self.plant("b")
        producer = self.start()
        with self.assertRaisesRegex(Refused, "^DEADLINE_EXCEEDED"):
            producer.call("spool.flush", timeout=0.5)
        self.broker.call("AdminService.PurgeQueue", {"name": self.queue})
        self.flush(producer)
        self.assertEqual(self.stored(), ["b"])


class BatchProtocol(SpoolCase):
    """These cases also pass with a broker that accepts one file per call."""

    def test_each_file_keeps_its_request_id(self) -> None:
        payloads = self.plant_many(20)
        request = self.api.method(ENQUEUE_MANY)[1].FromString(self.pending()[5].read_bytes()[40:])
        self.broker.call(ENQUEUE_MANY, to_plain(request))
        copies = {file: file.read_bytes() for file in self.pending()[2::3]}
        self.recover()
        for file, data in copies.items():
            file.write_bytes(data)
        self.recover()
        self.assertEqual(self.stored(), [payloads[5], *payloads[:5], *payloads[6:]])

    def test_a_lost_response_and_a_kill_cause_no_duplicate(self) -> None:
        payloads = self.plant_many(30)
        gate = self.gate()
        producer = self.start(endpoint=gate.endpoint)
        faults = {2: failing("DEADLINE_EXCEEDED"), 5: producer.kill}
        gate.after = lambda: faults.get(len(gate.requests), lambda: None)()
        with self.assertRaisesRegex(Problem, KILLED):
            self.flush(producer)
        self.recover()
        self.assertEqual(self.stored(), payloads)

    def test_only_the_rejected_files_are_set_aside(self) -> None:
        payloads, files = self.plant_many(3), []
        faults: list[tuple[str, Json]] = [
            ("x", {"priority": 99}),
            ("xy", {"queue": "not a name"}),
            ("x", {"encode": bytes}),
            ("", {}),
        ]
        for tasks, fields in faults:
            files.append(self.plant(*tasks, **fields))
            self.plant("a", "b" * 200)
            payloads += ["a", "b" * 200, *self.plant_many(2)]
        self.recover(failed=4)
        codes = [self.reason(file).partition(":")[0] for file in files]
        self.assertEqual(codes, ["INVALID_ARGUMENT", "INVALID_ARGUMENT", "DATA_LOSS", "INVALID_ARGUMENT"])
        self.assertEqual(self.stored(), payloads)

    def test_no_file_overtakes_one_whose_queue_is_full(self) -> None:
        small = self.queue + "-small"
        self.broker.call("AdminService.CreateQueue", {"queue": {"name": small, "settings": {"max_waiting": 1}}})
        before = self.plant_many(2)
        self.plant("fits", queue=small)
        blocked = self.plant("blocked", queue=small).read_bytes()[40:]
        after = self.plant_many(3)
        gate = self.gate()
        stop = failing("UNAUTHENTICATED")
        gate.before = lambda: stop() if sum(sent.startswith(blocked) for sent in gate.requests) > 1 else None
        producer = self.start(endpoint=gate.endpoint)
        with self.assertRaisesRegex(Refused, "^UNAUTHENTICATED"):
            self.flush(producer)
        self.assertEqual((self.stored(), len(self.pending())), (before, 4))
        self.broker.call("AdminService.PurgeQueue", {"name": small})
        self.recover(producer)
        self.assertEqual(self.stored(), before + after)

    def test_a_call_that_is_too_large_costs_no_file(self) -> None:
        payloads = self.plant_many(5)
        gate = self.gate()
        limit = self.pending()[0].stat().st_size + 20  # one request with its SpoolContext, but not two
        gate.before = lambda: failing("RESOURCE_EXHAUSTED")() if len(gate.requests[-1]) > limit else None
        self.flush(self.start(endpoint=gate.endpoint))
        self.assertEqual(self.stored(), payloads)


class Backlog(SpoolCase):
    def test_hundreds_of_files_take_a_few_round_trips(self) -> None:
        payloads = self.plant_many(200)
        gate = self.gate()
        self.flush(self.start(endpoint=gate.endpoint))
        self.assertLessEqual(len(gate.requests), 10)
        self.assertEqual(self.stored(), payloads)


class Handover(SpoolCase):
    def test_a_spool_empties_although_a_file_arrives_in_every_round_trip(self) -> None:
        payloads = self.plant_many(1)
        marker = self.dir / "drain.handover"
        gate = self.gate()
        gate.after = lambda: payloads.extend(self.plant_many(0 if marker.exists() else 1))
        self.flush(self.start(endpoint=gate.endpoint))
        self.assertEqual(self.stored(), payloads)

    def test_a_producer_waits_until_an_abandoned_marker_expires(self) -> None:
        producer = self.start()
        self.enqueue(producer, "a")
        began = time.monotonic()
        set_age(self.dir / "drain.handover", 0)
        self.assertTrue(self.enqueue(producer, "b")["task_id"])
        self.assertGreater(time.monotonic() - began, 0.9)


class Corruption(SpoolCase):
    def test_corrupt_files_are_reported_and_block_nothing(self) -> None:
        """After vectordotdev/vector#18336 and fluent/fluentd#1638."""
        corruptions: list[Callable[[bytes], bytes]] = [
            lambda body: b"",
            lambda body: seal(body)[:20],
            lambda body: seal(body)[:-1],
            lambda body: seal(body).replace(b"payload", b"paylaod"),
            lambda body: bytes(len(seal(body))),
            lambda body: b"PSTKSPL2" + seal(body)[8:],
            lambda body: seal(b"\xff"),
        ]
        self.plant("a")
        files = [self.plant("payload", encode=corrupt) for corrupt in corruptions]
        contents = [file.read_bytes() for file in files]
        self.plant("b")
        producer = self.start()
        self.flush(producer, failed=len(files))
        producer.await_log(files[0].name)
        self.assertEqual(self.stored(), ["a", "b"])
        self.assertEqual([(self.dir / "failed" / file.name).read_bytes() for file in files], contents)
        for file in files:
            self.assertRegex(self.reason(file), "^DATA_LOSS: .")

    def test_only_abandoned_temporary_files_are_removed(self) -> None:
        old, recent = (file.rename(self.dir / "tmp" / file.name) for file in (self.plant("x"), self.plant("y")))
        foreign = self.dir / "tmp/notes.txt"
        set_age(old, 4000)
        set_age(foreign, 4000)
        self.plant("a")
        self.recover()
        self.assertEqual([path.exists() for path in (old, recent, foreign)], [False, True, True])
        self.assertEqual(self.stored(), ["a"])

    def test_a_cleanup_job_may_remove_empty_directories(self) -> None:
        self.dir /= "spool"
        self.lock = self.dir / self.lock.name
        producer = self.start_offline()
        if self.driver:
            producer.call("spool.status")
            shutil.rmtree(self.dir)
        self.spool(producer, "a")
        for directory in [path for path in self.dir.iterdir() if path.is_dir()]:
            directory.rmdir()
        self.assertEqual(producer.call("spool.status")["pending"], 1)
        self.recover(producer)
        self.assertEqual(self.stored(), ["a"])


class FullDisk(SpoolCase):
    def test_the_size_limit_rejects_new_tasks_and_can_change(self) -> None:
        """After syslog-ng/syslog-ng#4069."""
        small, large = (self.start_offline(spool_max_bytes=files * 4096) for files in (2, 3))
        self.spool(small, "a", "b")
        with self.assertRaisesRegex(Refused, "^RESOURCE_EXHAUSTED"):
            self.enqueue(small, "x")
        self.spool(large, "c")
        self.recover(small, large)
        self.assertEqual(self.stored(), list("abc"))

    def test_a_delivered_spool_has_room_for_the_next_outage(self) -> None:
        """After matomo-org/matomo-sdk-android#271."""
        gate = self.gate()
        producer = self.start(endpoint=gate.endpoint, spool_max_bytes=4096)
        for payload in "ab":
            gate.before = failing("DEADLINE_EXCEEDED")
            self.spool(producer, payload)
            gate.before = lambda: None
            self.flush(producer)
        self.assertEqual(self.stored(), ["a", "b"])

    def test_the_size_limit_is_exact_with_a_reused_listing(self) -> None:
        files = [self.plant("old") for _ in range(500)]
        producer = self.start_offline(spool_max_bytes=502 * 4096)
        self.spool(producer, "a", "b")
        files[1].unlink()
        self.spool(producer, "c")
        with self.assertRaisesRegex(Refused, "^RESOURCE_EXHAUSTED"):
            self.enqueue(producer, "x")

    def test_a_short_write_fails_the_call_and_leaves_no_file(self) -> None:
        """After Velocidex/velociraptor#2885."""
        producer = self.start_offline(["env", "--ignore-signal=XFSZ", "prlimit", "--fsize=5000"])
        self.spool(producer, "a")
        with self.assertRaisesRegex(Refused, "^RESOURCE_EXHAUSTED"):
            self.enqueue(producer, "x" * 6000)
        self.assertEqual(list((self.dir / "tmp").iterdir()), [])
        self.spool(producer, "b")
        self.recover(producer)
        self.assertEqual(self.stored(), ["a", "b"])

    def test_file_errors_fail_the_call(self) -> None:
        for syscalls, error, code in (
            ("fsync", "ENOSPC", "RESOURCE_EXHAUSTED"),
            ("/^rename", "ENOSPC", "RESOURCE_EXHAUSTED"),
            ("fsync", "EIO", "FAILED_PRECONDITION"),
        ):
            with self.subTest(syscalls=syscalls, error=error):
                with self.assertRaisesRegex(Refused, f"^{code}"):
                    self.enqueue(self.start_offline(inject(syscalls, f"error={error}")), "a")
                self.assertEqual(list(self.dir.rglob("*.task")), [])

    def test_delivery_needs_no_free_space(self) -> None:
        corrupt = self.plant("x", encode=lambda body: b"")
        self.plant("a")
        reason = f"{self.dir}/failed/{corrupt.name}.error"
        self.flush(self.start([*inject("/^open", "error=ENOSPC", self.lock), "-P", reason]), failed=1)
        self.assertEqual(self.stored(), ["a"])


class Kill(SpoolCase):
    def test_at_each_step_of_a_write(self) -> None:
        for syscalls, of_directory in (("fsync", False), ("/^rename", False), ("fsync", True)):
            with self.subTest(syscalls=syscalls, of_directory=of_directory):
                self.setUp()
                self.plant("a")
                producer = self.start_offline(inject(syscalls, "signal=KILL", self.dir if of_directory else None))
                with self.assertRaisesRegex(Problem, KILLED):
                    self.enqueue(producer, "b")
                self.recover()
                self.assertEqual(self.stored(), ["a", "b"] if of_directory else ["a"])

    def test_at_each_step_of_a_delivery(self) -> None:
        for syscalls, target in (
            ("/^open", "lock"),
            ("/^open", "first"),
            ("/^unlink", "first"),
            ("fsync", "directory"),
            ("/^rename", "corrupt"),
            ("/^open", "reason"),
            ("/^unlink", "last"),
        ):
            with self.subTest(syscalls=syscalls, target=target):
                self.setUp()
                paths = {"first": self.plant("a"), "corrupt": self.plant("x", encode=bytes), "last": self.plant("b")}
                paths["reason"] = self.dir / "failed" / f"{paths['corrupt'].name}.error"
                paths |= {"lock": self.lock, "directory": self.dir}
                with self.assertRaisesRegex(Problem, KILLED):
                    self.flush(self.start(inject(syscalls, "signal=KILL", paths[target])))
                self.recover(failed=1)
                self.assertEqual(self.stored(), ["a", "b"])

    def test_with_a_request_in_flight(self) -> None:
        self.plant("a")
        self.plant("b")
        gate = self.gate()
        producer = self.start(endpoint=gate.endpoint)
        gate.after = producer.kill
        with self.assertRaisesRegex(Problem, KILLED):
            self.flush(producer)
        self.recover()
        self.assertEqual(self.stored(), ["a", "b"])


class SeveralProcesses(SpoolCase):
    def test_each_keeps_its_order_while_all_write_and_deliver(self) -> None:
        gate = self.gate()
        gate.before = failing("DEADLINE_EXCEEDED")
        halfway = threading.Barrier(3, action=lambda: setattr(gate, "before", lambda: None))

        def produce(name: str) -> None:
            producer = self.start(endpoint=gate.endpoint)
            self.spool(producer, *(f"{name}{i}" for i in range(10)))
            halfway.wait(5 * LIMIT)
            if name == "a":
                producer.call("spool.flush", timeout=LIMIT)
            for i in range(10, 30):
                self.enqueue(producer, f"{name}{i}")
            producer.call("spool.flush", timeout=LIMIT)

        with ThreadPoolExecutor(3) as pool:
            list(pool.map(produce, "abc"))
        by_producer = sorted(self.stored(), key=lambda payload: payload[0])
        self.assertEqual(by_producer, [f"{name}{i}" for name in "abc" for i in range(30)])

    def test_a_lock_is_respected_until_it_is_stale(self) -> None:
        producer = self.start()
        producer.call("spool.status")
        set_age(self.lock, -14)
        self.plant("a")
        with self.assertRaisesRegex(Refused, "^DEADLINE_EXCEEDED"):
            producer.call("spool.flush", timeout=0.2)
        self.assertEqual(self.stored(), [])
        set_age(self.lock, -3600)  # the clock went back
        self.flush(producer)

    def test_a_stalled_process_continues_after_losing_its_lock(self) -> None:
        self.plant("a")
        self.plant("b")
        gate = self.gate()
        gate.before = self.recover
        self.flush(self.start(endpoint=gate.endpoint))
        self.assertEqual((self.stored(), len(set(gate.requests))), (["a", "b"], 1))


class AccessControl(SpoolCase):
    def setUp(self) -> None:
        names = Names({})
        self.access = Access(Path(self.enterContext(tempfile.TemporaryDirectory())), names)
        rules = [{"who": [right], "queues": ["*"], "rights": [right]} for right in ("enqueue", "read")]
        tokens = {"old": {"who": "enqueue"}, "new": {"who": "enqueue"}, "reader": {"who": "read"}}
        rules.append({"who": ["team"], "queues": ["team"], "rights": ["enqueue"]})
        tokens["team"] = {"who": "team"}
        token = self.access.write({"rules": rules, "tokens": tokens})
        self.token_file = names.fill("$token_file")
        self.broker = self.disk_broker(self.scratch(), "--access.file", str(self.access.file))
        self.broker.use_token(token)
        super().setUp()

    def start_as(self, token: str) -> Producer:
        self.access.write_token_file(token)
        return self.start(token_file=self.token_file)

    def test_a_denied_call_is_not_spooled(self) -> None:
        with self.assertRaisesRegex(Refused, DENIED):
            self.enqueue(self.start_as("$reader"), "a")
        self.assertEqual(self.pending(), [])

    def test_files_wait_for_a_token_that_may_enqueue(self) -> None:
        files = [self.plant("a"), self.plant("b")]
        for token in ("$unknown_token", "$reader"):
            producer = self.start_as(token)
            with self.assertRaisesRegex(Refused, DENIED):
                self.flush(producer)
            self.stop(producer)
            self.assertEqual(self.pending(), files)
        self.flush(self.start_as("$new"))
        self.assertEqual(self.stored(), ["a", "b"])

    def test_delivery_stops_at_a_file_for_a_forbidden_queue(self) -> None:
        files = [self.plant("a", queue=queue) for queue in ("team", "team", "team", self.queue, "team")]
        with self.assertRaisesRegex(Refused, DENIED):
            self.flush(self.start_as("$team"))
        self.assertEqual((self.pending(), self.stored()), (files[3:], []))

    def test_request_ids_in_a_batch_belong_to_the_principal(self) -> None:
        self.queue = "team"
        payloads = self.plant_many(4)
        copies = {file: file.read_bytes() for file in self.pending()}
        for token in ("$old", "$new", "$team"):
            for file, data in copies.items():
                file.write_bytes(data)
            producer = self.start_as(token)
            self.flush(producer)
            self.stop(producer)
        self.assertEqual(self.stored(), payloads * 2)

    def test_a_rotated_token_causes_no_duplicate(self) -> None:
        file = self.plant("a")
        data = file.read_bytes()
        for token in ("$old", "$new"):
            file.write_bytes(data)
            producer = self.start_as(token)
            self.flush(producer)
            self.stop(producer)
        self.assertEqual(self.stored(), ["a"])


class Failover(SpoolCase):
    def setUp(self) -> None:
        self.broker = self.cluster = Cluster(self.programs, self.api, ["apart*"], None)
        self.addCleanup(self.cluster.close)
        self.cluster.heal()
        super().setUp()

    def test_files_of_two_partitions_arrive_once_and_in_order(self) -> None:
        for fault in ("kill", "pause"):
            with self.subTest(fault):
                brokers = self.cluster.heal()
                self.queue = fault
                # The old leader stores the first task, and its file remains, as after a lost response.
                request = self.api.method(ENQUEUE_MANY)[1].FromString(self.plant("a").read_bytes()[40:])
                self.cluster.call(ENQUEUE_MANY, to_plain(request))
                self.plant("x", queue=f"apart-{fault}")
                self.cluster.do(f"{fault} the leader")
                endpoint = ",".join(brokers[role] for role in ("leader", "follower", "other_follower"))
                producer = self.start(endpoint=endpoint, spool_timeout=0.1)
                for payload in "bc":
                    self.enqueue(producer, payload)
                self.cluster.call("AdminService.GetQueue", {"name": self.queue})  # waits for the election
                self.flush(producer)
                self.stop(producer)
                self.assertEqual(self.stored(), list("abc"))
                self.queue = f"apart-{fault}"
                self.assertEqual(self.stored(), ["x"])

    def test_a_batch_ends_where_the_partition_changes(self) -> None:
        payloads = self.plant_many(3)
        self.plant("x", queue="apart")
        payloads += self.plant_many(3)
        self.flush(self.start(endpoint=self.cluster.heal()["leader"]))
        self.assertEqual(self.stored(), payloads)
        self.queue = "apart"
        self.assertEqual(self.stored(), ["x"])


class Library(SpoolCase):
    def test_delivery_resumes_without_a_call(self) -> None:
        gate = self.gate()
        delivered = threading.Event()
        gate.after = delivered.set
        network = Relay(gate.endpoint)
        self.addCleanup(network.close)
        network.do("refuse")
        self.spool(self.start(endpoint=network.endpoint, spool_timeout=0.02), "a")
        network.do("accept")
        self.assertTrue(delivered.wait(LIMIT))
        self.assertEqual(self.stored(), ["a"])

    def test_closing_keeps_the_files_and_releases_the_lock(self) -> None:
        file = self.plant("a")
        gate = self.gate()
        attempted = threading.Event()
        gate.before, gate.after = attempted.set, failing("UNAVAILABLE")
        producer = self.start(endpoint=gate.endpoint, spool_timeout=0.1)
        producer.call("spool.status")
        self.assertTrue(attempted.wait(LIMIT))
        producer.call("close")
        self.assertEqual((self.pending(), self.lock.exists()), ([file], False))

    def test_closing_flushes(self) -> None:
        producer = self.start()
        self.enqueue(producer, "a")
        self.plant("b")
        producer.call("close")
        self.assertEqual((self.stored(), self.pending()), (["a", "b"], []))

    def test_a_keyed_enqueue_does_not_overtake_own_files(self) -> None:
        set_age(self.lock, -14)
        self.plant("a")
        producer = self.start(spool_timeout=0.02)
        self.spool(producer, "b")
        with self.assertRaisesRegex(Refused, "^DEADLINE_EXCEEDED"):
            producer.call("enqueue", task=self.task("refused", key="k"), timeout=0.2)
        producer.call("enqueue", task=self.task("no key"))
        self.lock.unlink()
        producer.call("enqueue", task=self.task("c", key="k"))
        self.assertEqual(self.stored(), ["no key", "a", "b", "c"])

    def test_leaving_own_files_causes_a_warning(self) -> None:
        set_age(self.lock, -14)
        self.plant("a")
        producer = self.start(spool_timeout=0.02)
        self.spool(producer, "b")
        producer.call("close")
        producer.await_log("[warning unflushed-spool]")

    def test_the_spool_is_opt_in(self) -> None:
        producer = LibraryProducer(self.driver, {"endpoint": self.broker.endpoint})
        self.addCleanup(producer.kill)
        with self.assertRaisesRegex(Refused, "^FAILED_PRECONDITION"):
            self.enqueue(producer, "a")


class Cli(SpoolCase):
    def run_offline(self, *flags: str) -> Json:
        cli = self.start_offline()
        assert isinstance(cli, CliProducer)
        return cli.run("enqueue", self.queue, "t", f"--spool={self.dir}", *flags, stdin=b"a\nb\n")

    def test_the_next_enqueue_delivers_a_spooled_batch(self) -> None:
        self.assertEqual(self.run_offline("--stdin-lines", "--all-or-none"), {"spooled": True})
        self.assertIn("task_id", self.enqueue(self.start(), "c"))
        self.assertEqual(self.stored(), list("abc"))

    def test_expiry_counts_from_the_call(self) -> None:
        self.run_offline("--expire-in=1h")
        request = self.api.method(ENQUEUE_MANY)[1].FromString(self.pending()[0].read_bytes()[40:])
        self.assertIn("expire_time", to_plain(request)["tasks"][0])

    def test_delay_and_expiry_count_from_the_same_time(self) -> None:
        self.plant("a")
        self.run_offline("--delay=1h", "--expire-in=2h")
        (task,) = to_plain(self.api.method(ENQUEUE_MANY)[1].FromString(self.pending()[1].read_bytes()[40:]))["tasks"]
        window = datetime.fromisoformat(task["expire_time"]) - datetime.fromisoformat(task["run_time"])
        self.assertEqual(window.total_seconds(), 3600)

    def test_conflicting_flags_are_rejected(self) -> None:
        for flag in ("--wait", "--request-id=r", "--stdin-lines"):
            with self.subTest(flag), self.assertRaisesRegex(Refused, "^INVALID_ARGUMENT.*--spool"):
                self.run_offline(flag)

    def test_a_misspelled_directory_is_not_an_empty_spool(self) -> None:
        with self.assertRaisesRegex(Refused, "^INVALID_ARGUMENT.*not a spool"):
            self.flush(self.start(spool_dir=str(self.dir / "typo")))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, default=Path("build/dev/bin"), help="the directory of the programs")
    parser.add_argument("--slow", action="store_true", help="run all cases, which needs strace and etcd")
    parser.add_argument("-k", action="append", default=[], metavar="TEXT", help="run only cases with TEXT in the name")
    parser.add_argument("driver", nargs="*", help="the command that starts the driver, after --")
    options = parser.parse_args()
    classes: list[type[SpoolCase]] = [Smoke, Backlog, TestBrokers]
    if options.slow:
        classes += [Protocol, BatchProtocol, Handover, Corruption, FullDisk, Kill, SeveralProcesses, AccessControl]
        classes += [BrokerStates, Failover, Library if options.driver else Cli]
    loader = unittest.TestLoader()
    loader.testNamePatterns = [f"*{text}*" for text in options.k] or None
    SpoolCase.programs, SpoolCase.driver = options.bin, options.driver
    SpoolCase.api = Api(Path(__file__).resolve().parents[2] / "proto")
    data = tempfile.TemporaryDirectory()
    SpoolCase.broker = DiskBroker(options.bin / "penstock-broker", SpoolCase.api, Path(data.name))
    try:
        suite = unittest.TestSuite(map(loader.loadTestsFromTestCase, classes))
        result = unittest.TextTestRunner(warnings="ignore").run(suite)
    finally:
        SpoolCase.broker.close()
        data.cleanup()
    return 0 if result.wasSuccessful() and result.testsRun else 1


if __name__ == "__main__":
    sys.exit(main())
