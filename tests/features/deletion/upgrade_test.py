#!/usr/bin/python3
"""The data of 7bab2374, which stored no relations and kept the history of deleted queues."""

from deletion_case import BY_KEY, CACHED, KEY, DeletionCase
from harness.messages import child, graph, step
from harness.old_build import FORMAT_5_RELEASE, old_programs
from harness.tiers import main


class Upgrade(DeletionCase):
    def setUp(self) -> None:
        self.on_disk(programs=old_programs(FORMAT_5_RELEASE))

    def test_the_result_of_an_old_child_needs_the_permission_for_all_queues(self) -> None:
        run = self.handler()
        run.apply("own", run={})
        run.apply("call", call=child())
        run.apply("wait", sleep="3600s")
        run.suspend("wait")
        self.take("c").complete("secret")
        self.crash()
        own, call, _ = self.call("GetWorkflow", taskId=run.id, includeValues=True)["steps"]
        self.assertEqual([own["value"]["queues"], call["value"]["queues"]], [["q"], ["q", "*"]])

    def test_old_tasks_go_with_their_children_cache_entries_and_windows(self) -> None:
        of_queue = self.handler(queue="doomed").complete()
        self.call("DeleteQueue", name="doomed")
        self.assertTrue(self.exists(of_queue))
        self.start(CACHED)
        cached = self.take("c").complete()
        windowed = self.handler(uniqueKey=KEY | {"window": "24h"}).complete()
        fan_out = self.complete_fan_out(2)
        chain = self.start(graph(step("a")))
        self.take("a").complete()
        unfinished = self.start(graph(step("a", forEach="$input"), step("b", "a")), payloadJson=[1, 2])
        self.take("a").complete()
        self.crash()

        self.take("a").complete()
        self.assertEqual(self.delete(taskId=unfinished)["related"], {"deleted": "3"})
        self.assertEqual(self.delete(taskId=chain)["related"], {"deleted": "1"})
        self.assertIn("cannot be found", self.delete(taskId=fan_out)["warnings"][0])
        self.delete(taskId=cached)
        self.assertNotEqual(self.start(CACHED), cached)
        self.delete(**BY_KEY)
        self.assertNotEqual(self.start(child(uniqueKey=KEY)), windowed)
        self.assert_gone(of_queue, windowed)


if __name__ == "__main__":
    main()
