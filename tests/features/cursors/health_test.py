#!/usr/bin/python3
"""Source health in the broker and the CLI, with reports sent by the test."""

from cursor_case import CURSOR, CursorCase
from harness.cli import CliCase
from harness.messages import Json
from harness.scrape import scrape
from harness.tiers import main, slow
from harness.waiting import until


def rule(who: str, queue: str, right: str = "enqueue") -> Json:
    return {"who": [who], "queues": [queue], "rights": [right]}


class Health(CursorCase, CliCase):
    def gaps(self) -> list[str]:
        return [gap["message"] for source in self.sources() for gap in source.get("gaps", [])]

    def test_every_failure_shows_in_the_status_the_cli_and_the_metrics(self) -> None:
        self.with_clock()
        for state in "down", "blind", "contested":
            self.report(state, "why\x1b")
            self.assertIn(f"source s: it is {state}: why\\x1b", self.cli("status", code=1)[0])
            self.assertRegex(self.cli("source", "list")[0], f"s +q .* {state}")
            self.assertIn(f"{state}: why\\x1b", self.cli("source", "get", "s")[0])
            metrics = scrape(self.b)
            self.assertEqual((metrics.values("source_up"), metrics.values("source_state", state=state)), ([0], [1]))
        self.report("up", "a warning")
        self.assertIn("a warning", self.cli("status")[0])
        self.assertEqual(scrape(self.b).values("source_up"), [1])

    def test_the_worst_relay_counts_until_its_report_expires(self) -> None:
        self.with_clock()
        self.report("down", "hangs", "a")
        self.report(instance="b")
        self.assertIn("hangs (on a; 1 of 2 relays up)", self.problems())
        self.b.advance(31)
        self.assertIn("no relay is reporting", self.problems())
        self.report(instance="b")
        self.report("starting", instance="c")
        self.assertEqual(self.sources()[0]["state"], "SOURCE_STATE_UP")
        for instance in "bc":
            self.assertEqual(self.problems(), "")
            self.report(instance=instance, stopping=True)
        self.assertIn("no relay is reporting", self.problems())

    def test_gaps_and_the_owner_survive_a_crash(self) -> None:
        self.on_disk()
        owner = self.report(gaps=["first", "second"])
        self.crash()
        self.assertNotEqual(self.sources()[0]["state"], "SOURCE_STATE_UP")
        self.assertEqual(self.report(instance="b", gaps=["second"]), owner)
        self.assertEqual((self.gaps(), scrape(self.b).values("source_gap")), (["first", "second"], [1]))
        self.call("AcknowledgeGaps", **CURSOR, lastNumber=1)
        self.assertIn("has a gap: second", self.problems())
        self.assertEqual(self.cli("source", "ack", "s")[0], "gap acknowledged: second\n")
        self.crash()
        self.assertEqual(self.gaps(), [])
        owners = {owner, self.report(name="t"), self.report(queue="r")}
        self.with_clock()
        self.assertEqual(len(owners | {self.report()}), 4)

    @slow
    def test_an_in_memory_broker_keeps_its_owner_at_the_same_address(self) -> None:
        self.with_clock("--web.address", f"127.0.0.1:{self.reserve_port()}")
        owner = self.report()
        self.crash()
        self.assertEqual(self.report(), owner)
        self.with_clock()
        self.assertNotEqual(self.report(), owner)

    def test_a_removed_source_is_deleted_with_or_without_cursors(self) -> None:
        self.with_clock()
        for queue, cursors, left in ("q", "", 0), ("q", "q", 0), ("", "", 0), ("", "q", 0), ("", "qr", 2):
            self.report("down", queue=queue)
            for name in cursors:
                self.advance(queue=name, tasks=[])
            states = [item["health"]["state"] for item in self.cli_json("source", "list")["items"]]
            self.assertEqual(states, ["SOURCE_STATE_DOWN"] * max(len(cursors), 1))
            self.assertIn("down", self.cli("source", "get", "s")[0])
            self.cli("source", "delete", "s", "--yes")
            self.assertEqual((self.problems(), len(self.listed())), ("", left))

    def test_pages_show_each_source_once(self) -> None:
        self.with_clock()
        for name in "abc":
            self.report(name=name)
        for name in "ac":
            self.advance(name=name)
        first = self.cli_json("source", "list", "--limit", "1")
        rest = self.cli_json("source", "list", "--page-token", first["next_page_token"])
        self.assertEqual([item["name"] for item in first["items"] + rest["items"]], ["a", "c", "b"])
        token = self.call("ListSources", pageSize=2)["nextPageToken"]
        self.assertEqual([one["name"] for one in self.call("ListSources", pageToken=token)["sources"]], ["c"])

    def test_teams_see_only_their_own_outbox(self) -> None:
        others = [rule("r", "r*"), rule("admin", "q*", "administer")]
        self.b = self.broker(access=[rule("q", "q*"), *others], dev=True)
        for team in "rq":
            self.token = team
            owner = self.report(queue="", gaps=[f"of {team}"])
            self.assertEqual(self.gaps(), [f"of {team}"])
        self.b.write_access([rule("q", "q.mail"), *others])
        until(lambda: self.call("GetCaller")["rules"][0]["queues"] == ["q.mail"])
        self.assertEqual(self.report(queue=""), owner)
        self.token = "admin"
        self.assertEqual(([one["queue"] for one in self.sources()], self.gaps()), (["q.mail"], ["of q"]))
        self.assertNotIn("of r", self.problems())
        self.refused("permission_denied", self.call, "DeleteSource", queue="r*", name="s")

    def test_limits(self) -> None:
        self.with_clock("--limits.cursors", "12")
        cases: list[Json] = [
            {"kind": ""},
            {"queue": "*"},
            {"relay": {"instance": "a"}},
            {"message": "x" * 1025},
            {"gaps": ["x"] * 11},
        ]
        for fields in cases:
            self.refused("invalid_argument", self.report, **fields)
        for number in range(40):
            self.report(instance=str(number), gaps=[str(number)])
        self.assertEqual(self.gaps(), [str(number) for number in range(30, 40)])
        self.assertLessEqual(len(self.sources()[0]["relays"]), 32)
        for number in range(11):
            self.report("down", name=str(number))
        self.assertEqual(self.problems().count(": it is down"), 11)
        self.refused("resource_exhausted", self.report, name="more")


if __name__ == "__main__":
    main()
