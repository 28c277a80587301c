#!/usr/bin/python3
"""The data of 7bab2374, which did not count stored bytes."""

from harness.old_build import FORMAT_5_RELEASE, old_programs
from harness.tiers import main
from harness.waiting import until
from usage_case import UNIT, UsageCase


class Upgrade(UsageCase):
    def test_existing_tasks_are_counted(self) -> None:
        self.on_disk(programs=old_programs(FORMAT_5_RELEASE))
        tasks = [task for _ in range(8) for task in self.store_ten_values()]
        self.crash()

        until(lambda: not self.count("storedBytesIncomplete"))
        self.assertEqual(self.stored() // UNIT, 80)
        for task in tasks:
            self.call("DeleteTask", taskId=task)
        self.await_empty()


if __name__ == "__main__":
    main()
