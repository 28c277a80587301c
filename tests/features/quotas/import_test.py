#!/usr/bin/python3
"""`enqueue --stdin-lines` stores a prefix of its input, and names the line to resume at."""

import re
import signal
import subprocess

from harness.broker import Refused
from harness.messages import decode
from harness.paths import BIN
from harness.tiers import main, slow
from harness.waiting import LIMIT, until
from quota_case import RULES, SLOW, QuotaCase

PARTIAL = 7
IMPATIENT = ("--timeout", "2s")
PATIENT = ("--timeout", f"{LIMIT}s")


def lines(first: int, last: int) -> bytes:
    """Each payload is its line's number."""
    return b"".join(b"%d\n" % number for number in range(first, last + 1))


class Import(QuotaCase):
    def serve(self, *options: str) -> None:
        self.on_disk("--grpc.address", f"127.0.0.1:{self.reserve_port()}", *options, access=RULES)

    def begin(self, *options: str, text: bytes | None = None) -> subprocess.Popen[bytes]:
        """Imports `text` from a file, or else what the test feeds to a pipe."""
        command = [str(BIN / "penstock"), "--endpoint", f"127.0.0.1:{self.b.grpc_port}", "enqueue", "q", "t"]
        file = self.b.folder / "input"
        file.write_bytes(text or b"")
        process = subprocess.Popen(
            [*command, "--stdin-lines", *options],
            stdin=subprocess.PIPE if text is None else self.enterContext(file.open("rb")),
            stderr=subprocess.PIPE,
            env={"PENSTOCK_TOKEN": "mail"},
        )
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def feed(self, process: subprocess.Popen[bytes], text: bytes) -> None:
        assert process.stdin is not None
        process.stdin.write(text)
        process.stdin.flush()

    def finish(self, process: subprocess.Popen[bytes], code: int) -> str:
        """Leaves a pipe open, so the command must end by itself."""
        assert process.stderr is not None
        process.wait(LIMIT)
        error = process.stderr.read().decode()
        self.assertEqual(process.returncode, code, error)
        return error

    def await_stored(self, count: int) -> None:
        def has_all() -> bool:
            try:
                return self.count("enqueuedTotal") >= count
            except Refused:  # the queue does not exist yet
                return False

        until(f"{count} tasks are stored", has_all)

    def assert_stored(self, count: int) -> None:
        """The queue has the lines 1 to `count` in order. A hole or a repetition would shift all later samples."""
        tasks, token = [], ""
        while True:
            page = self.call("ListTasks", filter={"queue": "q"}, pageSize=1_000, pageToken=token)
            tasks += [task["taskId"] for task in page.get("tasks", [])]
            if not (token := page.get("nextPageToken", "")):
                break
        self.assertEqual(len(tasks), count)
        for number, task in list(enumerate(sorted(tasks), 1))[::-50]:
            self.assertEqual(decode(self.get(task, includePayload=True)["spec"]["payload"]), number)

    def check_prefix(self, error: str) -> int:
        """Returns the line to resume at."""
        resume = re.search(r"; resume at line (\d+)\n$", error)
        assert resume is not None, error
        self.assert_stored(int(resume[1]) - 1)
        return int(resume[1])

    def test_a_full_queue(self) -> None:
        self.serve()
        self.configure("q", maxWaiting=1_500)
        error = self.finish(self.begin(*IMPATIENT, text=lines(1, 3_200)), PARTIAL)
        self.assertIn("line 1501 and later lines: queue q is full", error)
        self.assertEqual(self.check_prefix(error), 1_501)

    @slow
    def test_a_storage_quota(self) -> None:
        self.serve()
        self.limit(stored_bytes=200_000)
        error = self.finish(self.begin(*IMPATIENT, text=lines(1, 20_000)), PARTIAL)
        self.assertIn("quota mail is full", error)
        self.check_prefix(error)

    @slow
    def test_a_rate_quota_that_outlasts_the_timeout(self) -> None:
        self.serve()
        self.limit(enqueue_rate=SLOW)
        error = self.finish(self.begin(*IMPATIENT, text=lines(1, 3_200)), PARTIAL)
        self.assertIn("tasks per second", error)
        self.check_prefix(error)

    @slow
    def test_it_continues_at_the_rate_beyond_the_timeout(self) -> None:
        self.serve()
        self.limit(enqueue_rate=500)
        self.finish(self.begin(*IMPATIENT, text=lines(1, 5_000)), 0)
        self.assert_stored(5_000)

    def test_it_continues_while_a_worker_makes_room(self) -> None:
        self.serve()
        self.configure("q", maxWaiting=50)
        process = self.begin(*PATIENT, text=lines(1, 300))
        self.process("t", 300)
        self.finish(process, 0)
        self.assertEqual(self.count("enqueuedTotal"), 300)

    def test_an_invalid_line_among_blank_lines(self) -> None:
        self.serve("--limits.payload", "2KiB")
        before, after = lines(1, 700).replace(b"\n", b"\r\n\r\n"), lines(701, 2_000)
        for size in (3_000, 5_000_000):  # over limits.payload, and over limits.message
            with self.subTest(size):
                error = self.finish(self.begin(*PATIENT, text=before + b"x" * size + b"\r\n" + after), PARTIAL)
                self.assertRegex(error, r"line 1401 and later lines: .*\n.*; resume at line 1401\n$")
                self.assert_stored(700)
                self.call("DeleteQueue", name="q", force=True)

    def test_an_unreadable_line(self) -> None:
        self.serve()
        for invalid in (b"{", b"\0"):
            with self.subTest(invalid):
                process = self.begin(*PATIENT, "--content-type", "application/json", text=b"1\n\n%s\n4\n" % invalid)
                self.assertRegex(self.finish(process, PARTIAL), r"line 3\b.*\n.*; resume at line 3\n$")
        self.assertEqual(self.count("enqueuedTotal"), 2)

    def test_an_interrupt_within_a_line(self) -> None:
        self.serve()
        process = self.begin(*PATIENT)
        self.feed(process, lines(1, 10) + b"1")
        self.await_stored(10)
        process.send_signal(signal.SIGTERM)
        self.assertEqual(self.check_prefix(self.finish(process, -signal.SIGTERM)), 11)

    def test_an_interrupt_while_it_waits_for_room(self) -> None:
        self.serve()
        self.configure("q", maxWaiting=150)
        process = self.begin(*PATIENT, text=lines(1, 20_000))
        self.await_stored(150)
        process.send_signal(signal.SIGTERM)
        self.assertEqual(self.check_prefix(self.finish(process, -signal.SIGTERM)), 151)

    def test_a_crash_of_the_broker_repeats_no_line(self) -> None:
        self.serve()
        process = self.begin(*PATIENT)
        self.feed(process, lines(1, 10))
        self.await_stored(10)
        self.feed(process, lines(11, 5_000))
        self.crash()
        process.communicate(lines(5_001, 6_000), timeout=LIMIT)
        self.assertEqual(process.returncode, 0)
        self.assert_stored(6_000)

    @slow
    def test_a_batch_without_a_response_is_reported_as_unknown(self) -> None:
        self.serve()
        process = self.begin(*IMPATIENT)
        self.feed(process, lines(1, 10))
        self.await_stored(10)
        self.feed(process, lines(11, 11))  # it is sent only after the response for the earlier lines
        self.await_stored(11)
        self.b.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.b.process.send_signal, signal.SIGCONT)
        self.feed(process, lines(12, 12))
        self.assertRegex(self.finish(process, PARTIAL), r"either all or none of lines (11 to 11|12 to 12) are")

    @slow
    def test_a_full_disk(self) -> None:
        self.serve("--disk.watermark", "1000TiB")
        error = self.finish(self.begin(*IMPATIENT, text=lines(1, 3_200)), 1)
        self.assertRegex(error, r"line 1 and later lines: the disk .*\n.*; resume at line 1\n$")


if __name__ == "__main__":
    main()
