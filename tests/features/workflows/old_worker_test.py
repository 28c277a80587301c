#!/usr/bin/python3
"""Workflows with the workers of the previous release."""

from harness.messages import graph, step
from harness.old_release import OldWorkerCase
from harness.tiers import main


class OldWorker(OldWorkerCase):
    def test_an_old_worker_runs_graph_steps(self) -> None:
        self.on_disk()
        self.start_old_worker()
        first = step("h", forEach="$input", inputs={"number": "$item"})
        second = step("again", forEach="h", inputs={"number": "$item"}, task={"type": "h"})
        self.assertEqual(self.result(self.start(graph(first, second, output="again"), payloadJson=[1, 2])), [4, 8])


if __name__ == "__main__":
    main()
