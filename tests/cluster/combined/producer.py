"""Recorded enqueue requests."""

from combined.history import SECOND, task_number, to_timestamp
from harness.broker import b64

# How far the broker's wall clock may be adjusted during a delay, in microseconds.
CLOCK_SLACK = 5000


def to_spec(task):
    """From the fields of an event to a TaskSpec."""
    spec = {"queue": task["q"], "type": task["type"], "payload": b64(task["payload"])}
    if "delay" in task:
        spec["delay"] = f"{(task['delay'] + CLOCK_SLACK) / SECOND}s"
    if "expire_time" in task:
        spec["expire_time"] = to_timestamp(task["expire_time"])
    if "unique" in task:
        spec["unique_key"] = {"key": task["unique"]}
    if "key" in task:
        spec["key"] = task["key"]
    return spec


class Request:
    """Sending it again must return the same task ids."""

    def __init__(self, history, queue, tasks):
        self.history, self.call, self.specs = history, next(history.numbers), []
        for i, task in enumerate(tasks):
            event = {"q": queue, "type": "late", **task}
            event["payload"] = f"{task.get('payload', 'complete')} {self.call}.{i}"
            history.write("enqueue", call=self.call, i=i, **event)
            self.specs.append(to_spec(event))

    def send(self, api):
        results = api.call("EnqueueMany", request_id=f"request-{self.call}", tasks=self.specs)["results"]
        for i, result in enumerate(results):
            task = task_number(result["task_id"])
            self.history.write("enqueued", call=self.call, i=i, phase="ok", task=task, dup="duplicate" in result)
        return [result["task_id"] for result in results]
