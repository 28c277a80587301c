"""A queue whose tasks leave every kind of task record on disk. Nothing reads them before inspect() or drain()."""

from combined.history import SECOND, task_number
from combined.producer import Request
from combined.worker import work
from harness.broker import b64

SEGMENT_RUNS = 256  # kSegmentRuns
REQUEST_WINDOW = 600 * SECOND


class Backlog:
    """Tasks of the type "early" run at once, those of the type "late" in drain()."""

    def __init__(self, api, history):
        self.api, self.history = api, history
        self.queue = f"backlog-{next(history.numbers)}"
        self.created = history.now()
        (self.completed,) = self.enqueue({"type": "early"})
        self.logged, *self.failed = self.enqueue(
            *({"type": "early", "payload": behavior} for behavior in ("log", "fail", "reject"))
        )
        # Large and mostly finished, so this block is compacted after a minute.
        self.enqueue({}, *[{"type": "early", "payload": "complete " + "x" * 1500}] * 3)
        self.enqueue(*({"expire_time": history.now() + seconds * SECOND} for seconds in (10, 36000)))
        tasks = [*[{}] * 10, *[{"key": "fifo"}] * 2, {"unique": "once"}, *({"delay": n * SECOND // 4} for n in (2, 3))]
        self.request = Request(history, self.queue, tasks)
        self.waiting = self.request.send(api)
        self.update(self.waiting[0])

        def early_tasks_ran():
            stats = api.stats(self.queue)
            return stats.get("completed_total") == "5" and int(stats.get("failed_total", 0)) >= len(self.failed)

        work(api, history, self.queue, ["early"], early_tasks_ran, may_fail=True)

    def enqueue(self, *tasks):
        return Request(self.history, self.queue, tasks).send(self.api)

    def update(self, task):
        payload = f"complete updated {self.queue}"
        call = self.history.ask(
            "update_task", task=task_number(task), q=self.queue, type="late", payload=payload, keep_start=True
        )
        self.api.call("UpdateTask", task_id=task, spec={"payload": b64(payload)}, update_mask="payload")
        self.history.write("told", call=call, phase="ok")

    def add_segment(self):
        """Each commit adds one run to the lane."""
        for _ in range(SEGMENT_RUNS + 2):
            self.enqueue({})

    def inspect(self):
        """Reads the records through the API. The checker reports missing tasks."""
        for task in (self.completed, self.logged, *self.failed, *self.waiting[:2]):
            self.api.call_unless("not_found", "GetTask", task_id=task, include_payload=True)
        self.api.call_unless("not_found", "ListTaskLogLines", task_id=self.logged)
        self.api.call_unless("not_found", "ListTasks", filter={"queue": self.queue, "states": ["TASK_STATE_COMPLETED"]})

    def drain(self, api):
        """Makes the core read the records. May be repeated."""
        if self.history.now() < self.created + REQUEST_WINDOW // 2:
            self.request.send(api)
        Request(self.history, self.queue, [{"unique": "once"}]).send(api)
        work(api, self.history, self.queue, ["late"], lambda: self.only_failed_tasks_remain(api))
        for task in self.failed:
            call = self.history.ask("retry", task=task_number(task))
            response = api.call_unless(("failed_precondition", "not_found"), "RetryTask", task_id=task)
            self.history.write("told", call=call, phase="unknown" if response is None else "ok")
        work(api, self.history, self.queue, ["early", "late"], lambda: api.is_drained(self.queue))

    def only_failed_tasks_remain(self, api):
        stats = api.stats(self.queue)
        waiting = sum(int(stats.get(state, 0)) for state in ("scheduled", "available", "retryable"))
        return "running" not in stats and waiting <= len(self.failed)
