#!/usr/bin/python3
"""SourceService and `penstock source`."""

from cursor_case import CURSOR, CursorCase
from harness.broker import b64
from harness.cli import CliCase
from harness.messages import Json, child, graph, step
from harness.tiers import main


class Api(CursorCase, CliCase):
    def test_a_rejected_call_stores_nothing(self) -> None:
        self.with_clock("--limits.cursors", "1")
        self.configure("q", maxWaiting=2)
        self.refused("aborted", self.advance, "1")
        self.refused("not_found", self.cursor)
        version = self.advance(value=b64("x" * 65536))
        before = self.cursor()
        self.assertEqual((before["version"], before["value"]), (version, b64("x" * 65536)))
        cases: list[tuple[str, str, Json]] = [
            ("aborted", "read it again", {"expectedVersion": "0"}),
            ("resource_exhausted", "is full", {"tasks": [child()] * 2}),
            ("resource_exhausted", "limits.cursors", {"name": "second", "expectedVersion": "0"}),
            ("invalid_argument", "tasks[1].type", {"tasks": [child(), child("a b")]}),
            ("invalid_argument", "value", {"value": b64("x" * 65537)}),
            ("invalid_argument", "description", {"description": "x" * 257}),
            ("invalid_argument", "name", {"name": "a,b"}),
        ]
        for code, text, fields in cases:
            self.assertIn(text, self.refused(code, self.advance, version, **fields))
            self.assertEqual((self.cursor(), self.count("available")), (before, 1))
        self.assertNotEqual(self.advance(version, tasks=[]), version)

    def test_teams_share_a_name_but_not_a_cursor(self) -> None:
        self.b = self.broker(
            access=[{"who": [team], "queues": [team], "rights": ["enqueue"]} for team in "qr"], dev=True
        )
        for team in "qr":
            self.token = team
            for name in "s-2", "s":
                version = self.advance(queue=team, name=name)
        self.assertEqual(self.cursor("r")["version"], version)
        self.assertEqual((self.listed(), self.listed(name="s")), (["s,r", "s-2,r"], ["s,r"]))
        self.refused("permission_denied", self.cursor, "q")
        self.refused("permission_denied", self.advance, tasks=[])
        for task in child(), child(queue="r", cache={"ttl": "9s"}), {"queue": "r", **graph(step("a", task=child()))}:
            self.refused("permission_denied", self.advance, version, "r", tasks=[task])

    def test_a_batch_from_before_a_reset_or_deletion_is_rejected(self) -> None:
        """After streamsx.kafka #117, where a consumer delivered one more batch from its old position."""
        self.with_clock()
        old = self.advance(value=b64("7"))
        reset = self.call("ResetCursor", **CURSOR)["version"]
        self.assertNotIn("value", self.cursor())
        self.refused("aborted", self.advance, old)
        self.call("DeleteCursor", **CURSOR)
        self.refused("aborted", self.advance, reset)
        self.assertNotIn(self.advance(), (old, reset))

    def test_the_cli(self) -> None:
        self.with_clock()
        self.advance(value=b64("7"), description="offset\x1b 7")
        self.assertRegex(self.cli("source", "list")[0], r"s +q +1 .* offset\\x1b 7")
        self.assertEqual(self.cli("source", "list", "-o", "name")[0], "s\n")
        self.assertIn("--yes", self.cli("source", "reset", "s", code=2)[1])
        self.assertRegex(self.cli("source", "get", "s")[0], r"value +7")
        reset = self.cli_json("source", "reset", "s", "--value", "3", "--yes")
        self.assertEqual(self.cli_json("source", "get", "s")["version"], reset["version"])
        self.assertEqual(self.cursor()["value"], b64("3"))
        self.advance(queue="r")
        self.assertIn("q, r", self.cli("source", "delete", "s", "--yes", code=2)[1])
        self.cli_json("source", "delete", "s", "--queue", "q", "--yes")
        self.assertEqual([one["queue"] for one in self.cli_json("source", "list")["items"]], ["r"])


if __name__ == "__main__":
    main()
