#!/usr/bin/python3
"""Graphs that 7bab2374 stored keep working, although the broker rejects new ones with the same mistakes."""

from harness.messages import decode, encode, graph, step
from harness.old_build import FORMAT_5_RELEASE, old_programs
from harness.tiers import main
from workflow_case import WorkflowCase

FLAWED = {"queue": "q", "keepInput": True, **graph(step("a", task={"key": "k-$input"}), step("tidy", when="always"))}


class StoredGraphs(WorkflowCase):
    def finish(self, workflow):
        self.take("tidy").complete()
        self.take("a").complete("done")
        self.assertEqual(self.result(workflow), "done")

    def start_release(self):
        self.on_disk(programs=old_programs(FORMAT_5_RELEASE))

    def test_older_workflows_can_be_read(self):
        self.start_release()
        finished = self.start(FLAWED)
        self.finish(finished)
        run = self.handler()
        run.apply("large", run={"result": {"data": encode("x" * 1000)}})
        run.apply("wait", signal={"name": "go"})
        run.suspend("wait")
        self.crash()
        for task, result in [(finished, "done"), (run.id, "x" * 1000)]:
            first = self.call("GetWorkflow", taskId=task, includeValues=True)["steps"][0]
            self.assertEqual(decode(first["value"]["data"]), result)
        self.assertIn("workflowStartTime", self.get(finished))
        self.assertEqual(self.get(run.id)["currentStep"], "wait")

    def test_workflows_and_schedules_survive_the_upgrade(self):
        self.start_release()
        running, waiting = self.blocked(self.start(FLAWED)), self.start(FLAWED, delay="24h")
        self.call("CreateSchedule", schedule={"name": "s", "times": {"interval": "24h"}, "task": FLAWED})
        self.crash()

        self.refused("invalid_argument", self.start, FLAWED)
        self.finish(running)
        self.finish(self.call("RerunTask", taskId=running)["taskId"])
        self.call("UpdateTask", taskId=waiting, spec={"priority": 1})
        self.call("RetryTask", taskId=waiting)
        self.finish(waiting)

        self.call("PauseSchedule", name="s")
        updated = self.call("UpdateSchedule", name="s", times={"interval": "48h"}, task=FLAWED | {"priority": 7})
        self.assertEqual(updated["schedule"]["task"]["priority"], 7)
        self.refused("invalid_argument", self.call, "UpdateSchedule", name="s", task=FLAWED | {"key": "$input"})
        self.call("ResumeSchedule", name="s")
        self.finish(self.call("RunScheduleNow", name="s")["taskId"])


if __name__ == "__main__":
    main()
