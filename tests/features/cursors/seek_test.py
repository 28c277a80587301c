#!/usr/bin/python3
"""`penstock source seek`, with the test as the producer."""

from concurrent.futures import ThreadPoolExecutor

from cursor_case import CURSOR, CursorCase
from harness.broker import b64
from harness.cli import CliCase
from harness.messages import Json
from harness.tiers import main
from harness.waiting import until


class Seek(CursorCase, CliCase):
    def seek(self, *arguments: str, code: int = 0) -> str:
        return "".join(self.cli("source", "seek", "s", "--yes", *arguments, code=code))

    def test_the_command_reports_what_the_producer_did(self) -> None:
        self.with_clock()
        version = self.advance(value=b64("7"))
        cases: list[tuple[Json, int, str]] = [
            ({"seekApplied": True, "description": "offset 3"}, 0, "seek applied: offset 3"),
            ({"seekError": "no such group"}, 6, "no such group"),
            ({}, 6, "too old"),
        ]
        for outcome, code, text in cases:
            with ThreadPoolExecutor() as pool:
                command = pool.submit(self.seek, "--group", "g", code=code)
                until(lambda: self.cursor().get("seek", {}).get("pending"))
                self.refused("aborted", self.advance, version)
                cursor = self.cursor()
                self.assertEqual((cursor["value"], cursor["seek"]["target"]), (b64("7"), {"group": "g"}))
                version = self.advance(cursor["version"], **outcome)
                version = self.advance(version, value=b64("7"), description="later")
                self.assertIn(text, command.result())
            self.assertNotIn("target", self.cursor()["seek"])

    def test_a_seek_before_the_first_start_survives_a_crash(self) -> None:
        self.on_disk()
        self.assertIn("--queue", self.seek("--latest", code=3))
        self.seek("--queue", "q", "--time", "2026-01-02T03:04:05Z", "--no-wait")
        self.crash()
        self.assertIn("seek pending", self.cli("source", "list")[0])
        self.assertRegex(self.cli("source", "get", "s")[0], "pending.*2026-01-02T03:04:05Z")
        self.call("ResetCursor", **CURSOR)
        self.assertNotIn("seek", self.cursor())

    def test_a_cancelled_seek_cannot_be_applied(self) -> None:
        self.with_clock()
        self.advance(value=b64("7"))
        self.seek("--position", "3", "--no-wait")
        version = self.cursor()["version"]
        self.seek("--cancel")
        self.refused("aborted", self.advance, version, seekApplied=True)
        self.assertEqual(self.cursor()["value"], b64("7"))
        self.seek("--cancel", code=6)
        self.seek("--earliest", "--timeout", "200ms", code=5)

    def test_invalid_seeks_store_nothing(self) -> None:
        self.with_clock()
        self.report(kind="amqp")
        self.assertIn("cannot seek", self.seek("--latest", code=6))
        self.seek(code=2)
        self.seek("--latest", "--earliest", code=2)
        for target in {}, {"latest": False}, {"position": "x" * 16385}:
            self.refused("invalid_argument", self.call, "SeekCursor", **CURSOR, target=target)
        self.assertEqual(self.listed(), [])


if __name__ == "__main__":
    main()
