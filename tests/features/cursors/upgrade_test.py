#!/usr/bin/python3
"""Source cursors during a rolling upgrade from ded253e, which has none."""

from cursor_case import CURSOR, CursorCase
from harness.messages import child
from harness.old_release import MixedCluster
from harness.tiers import main


class Upgrade(CursorCase, MixedCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_an_old_leader_stores_nothing_and_old_followers_replicate_cursors(self) -> None:
        self.begin_mixed()
        for name in "ac":
            self.use(name)
            self.refused("unimplemented", self.b.grpc, "AdvanceCursor", CURSOR | {"tasks": [child()]})
            self.refused("unimplemented", self.b.grpc, "GetCursor", CURSOR)

        self.lead("c", "b")
        self.use("c")
        version = self.advance()
        # A list without the old leader's partition would look complete.
        self.refused("unimplemented", self.b.grpc, "ListCursors", {})
        for name in "ab":
            self.upgrade(name)
        self.lead("a", "b")
        self.use("a")
        self.assertEqual((self.cursor()["version"], self.count("enqueuedTotal")), (version, 1))
        self.verify()


if __name__ == "__main__":
    main()
