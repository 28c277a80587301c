#!/usr/bin/python3
"""A workflow shows the progress of its fan-outs."""

from harness.messages import graph, lease_of, step
from harness.tiers import main
from workflow_case import WorkflowCase, page


class MapProgress(WorkflowCase):
    def setUp(self) -> None:
        self.on_disk()

    def shown(self, task: str) -> tuple[float, str]:
        progress = self.get(task).get("progress", {})
        return progress.get("percent", 0), progress.get("text", "")

    def test_a_watcher_follows_the_children(self) -> None:
        run = self.handler()
        run.apply("mail", map=page(range(4)))
        task = self.blocked(run.suspend("mail"))
        with self.b.web_stream("WatchTask", {"taskId": task}) as stream:
            self.assertEqual(next(stream)["task"]["progress"]["text"], "mail: 0 of 4 tasks")
            self.process("c", 1)
            self.assertEqual(next(stream)["task"]["progress"]["percent"], 25)
        self.crash()
        self.assertEqual(self.shown(task), (25, "mail: 1 of 4 tasks"))
        self.process("c", 3)
        self.take("h")
        self.assertEqual(self.shown(task), (0, ""))

    def test_a_growing_fan_out_of_a_long_workflow_has_no_percentage(self) -> None:
        run = self.handler()
        for number in range(100):
            run.apply(f"step-{number}", run={"result": {}})
        run.apply("mail", map=page(range(4), end=2))
        self.process("c", 1)
        self.assertEqual(self.shown(run.id), (0, "mail: 1 of 2+ tasks"))

    def test_the_handler_keeps_its_own_percentage(self) -> None:
        run = self.handler()
        run.apply("mail", map=page(range(2)))
        run.stream.say({"progressReports": [lease_of(run.delivery) | {"percent": 10, "text": "sending"}]})
        task = self.blocked(run.suspend("mail"))
        self.process("c", 1)
        self.assertEqual(self.shown(task), (10, "sending (mail: 1 of 2 tasks)"))

    def test_a_graph(self) -> None:
        task = self.start(graph(step("load", forEach="$input")), payloadJson=[1, 2])
        self.process("load", 1)
        self.assertEqual(self.shown(task), (50, "load: 1 of 2 tasks"))


if __name__ == "__main__":
    main()
