#!/usr/bin/python3
"""GetQueue names the groups with the largest backlog and the longest wait."""

from harness.messages import Json, child
from harness.task_case import TaskCase
from harness.tiers import main


class Groups(TaskCase):
    def setUp(self) -> None:
        self.with_clock()

    def add(self, *tasks: Json) -> None:
        self.call("EnqueueMany", tasks=list(tasks))

    def groups(self) -> dict[str, Json]:
        listed = self.call("GetQueue", name="q", includeGroups=True).get("groups", [])
        return {one.get("group", ""): one for one in listed}

    def test_both_rankings_cover_thousands_of_groups(self) -> None:
        self.add(child(group="patient"))
        self.b.advance(600)
        self.add(*(child(group=f"small-{n}") for n in range(3000) for _ in range(2)))
        self.add(*[child(group="ü large")] * 40, *[child("other", group="ü large", priority=9)] * 10)
        groups = self.groups()
        self.assertEqual((next(iter(groups)), groups["ü large"]["available"]), ("ü large", "50"))
        self.assertEqual((list(groups)[-1], groups["patient"]["available"]), ("patient", "1"))
        self.assertGreaterEqual(float(groups["patient"]["oldestAge"].removesuffix("s")), 600)
        self.assertLess(float(groups["ü large"]["oldestAge"].removesuffix("s")), 600)
        self.assertLessEqual(len(groups), 20)

    def test_the_figures_stay_exact_beyond_the_groups_that_a_scan_holds(self) -> None:
        self.add(*(child(group=f"old-{n}") for n in range(10)))
        self.b.advance(600)
        for part in range(4):
            self.add(*(child(group=f"{part}-{n}") for n in range(4500) for _ in range(2)))
            self.b.advance(1)
            if part == 2:
                self.add(child(group="large"))  # too small and too young to be kept
        self.add(*[child("other", group="large")] * 5)
        groups = self.groups()
        self.assertEqual((next(iter(groups)), groups["large"]["available"]), ("large", "6"))
        self.assertLessEqual({f"old-{n}" for n in range(10)}, set(groups))

    def test_a_key_that_has_passed_to_another_group_does_not_rename_a_backlog(self) -> None:
        self.add(child("h", group="a", key="k"), child(group="b", key="k"), child(group="b"))
        self.take("h")
        listed = self.call("GetQueue", name="q", includeGroups=True)["groups"]
        self.assertEqual([one["group"] for one in listed].count("b"), 1)

    def test_only_available_tasks_count(self) -> None:
        self.add(child("h", group="running"), child(group="later", delay="60s"), child(group="a", key="k"), child())
        self.take("h")
        self.call("PauseQueue", name="q", group="a")
        self.assertEqual({name: one["available"] for name, one in self.groups().items()}, {"a": "1", "": "1"})
        self.b.advance(61)
        self.assertIn("later", self.groups())

    def test_a_list_without_a_queue_names_the_search(self) -> None:
        self.assertIn("SearchTasks", self.refused("invalid_argument", self.call, "ListTasks", filter={"group": "a"}))

    def test_groups_are_optional(self) -> None:
        self.add(child())
        self.assertEqual(self.groups(), {})
        self.add(child(group="a"))
        self.assertNotIn("groups", self.call("GetQueue", name="q"))


if __name__ == "__main__":
    main()
